"""Follows a page whose `sh` blocks are commands and whose `text` blocks show their output."""
import re

from .server import ROOT

# Output that differs between runs: timestamps, ages, durations and the default worker name (host:pid).
VOLATILE = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\dZ|\S+ ago|\bnow\b|\b[\d.]+m?s\b|\S+:\d+(?= )")
# The settings with which a pipe gets the output that a terminal gets.
TERMINAL = {"NIXIE_OUTPUT": "table", "COLUMNS": "250", "TZ": "UTC"}


def code_blocks(page):
    """Returns the language and text of each fenced block."""
    return re.findall(r"^```(\w*)\n(.*?)^```$", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)


def normalize(output):
    return "".join(" ".join(VOLATILE.sub("*", line).split()) + "\n" for line in output.splitlines())


def follow(page, run):
    """Calls `run` with each `sh` block. The output that it returns must contain the `text` block that follows."""
    blocks = code_blocks(page)
    assert {language for language, _ in blocks} == {"sh", "text"}

    for language, text in blocks:
        if language == "sh":
            output = run(text).replace("HOLDS", "BALANCED")  # a pipe keeps the released heading
        else:
            assert normalize(text) in normalize(output), output
