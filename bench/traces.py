"""Measures how often a stack trace gets the right root exception and culprit.

    traces.py build/bench/grouping TRACES

Each line of TRACES is a JSON object with a trace's `text`, its `url`, and two regular expressions: `title` must match the cause's title
from the exception's unqualified name, and `culprit` must occur in its culprit."""
import json
import pathlib
import re
import subprocess
import sys


def is_right(program: str, trace: dict[str, str]) -> bool:
    output = subprocess.run([program], input=f"\0\0{trace['text']}\0", capture_output=True, check=True, encoding="utf-8").stdout
    _, culprit, title = output.rstrip("\n").split("\t")
    if re.match(rf"(\S*[.:\\$])?({trace['title']})", title) and re.search(trace["culprit"], culprit):
        return True
    print(f"{trace['url']}\n  expected {trace['title']} in {trace['culprit']}\n  got      {title} in {culprit}")
    return False


if __name__ == "__main__":
    results = [is_right(sys.argv[1], json.loads(line)) for line in pathlib.Path(sys.argv[2]).read_text().splitlines()]
    print(f"{sum(results)} of {len(results)} are right")
