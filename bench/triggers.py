"""Measures how often the first difference of a cause is the field that triggers its bug, and the cost of a comparison.

    triggers.py BUILD-DIRECTORY DATA-DIRECTORY tuning|held-out|later|later-without-lines|cost

npm downloads the public JSON into DATA-DIRECTORY on first use. A hash of each case's text assigns it to the tuning or the held-out half.
Without source lines, a trace tells as little as those of other languages."""
import collections
import contextlib
import datetime
import hashlib
import json
import linecache
import math
import pathlib
import random
import re
import sqlite3
import struct
import subprocess
import sys
import tarfile
import time
import traceback
import types
from collections.abc import Iterator
from typing import Any, NamedTuple

from harness import Nixie

MESSAGES, BATCH, LETTERS_MIN, CHANGED_SHARE = 1000, 50, 5, 0.06
Record = tuple[str, Any]  # the kind of message, and its content
OUTAGES = [
    'if 500 <= n < 620: raise ConnectionRefusedError(111, "Connection refused")',
    'if n >= 850: raise RuntimeError("the ledger is closed")',
    'if 300 <= n < 500 and chance < 0.7: raise TimeoutError("timed out")',
    'if chance < 0.1: raise RuntimeError("could not serialize access")',
]
PARTIAL_OUTAGE = 'if kind in ("movies", "issues") and 300 <= n < 800: raise OSError("503 Service Unavailable")'


class Case(NamedTuple):
    data: str
    triggers: str  # empty for an outage
    handler: str
    change: str = ""
    has_lines: bool = True


def load_data(directory: pathlib.Path) -> dict[str, list[Record]]:
    def read(package: str, path: str) -> Any:
        archive = directory / (re.sub("[@/]", "-", package.lstrip("@")) + ".tgz")
        if not archive.exists():
            subprocess.run(["npm", "pack", "--silent", "--ignore-scripts", package], cwd=directory, check=True)
        with tarfile.open(archive) as tar:
            return json.load(tar.extractfile(f"package/{path}") or sys.exit(f"{package} lacks {path}"))

    vega = "vega-datasets@2.11.0"
    tables = {"movies": read(vega, "data/movies.json"), "football": read(vega, "data/football.json"),
              "flights": read(vega, "data/flights-2k.json"), "quakes": read(vega, "data/earthquakes.json")["features"],
              "countries": read("world-countries@5.1.0", "countries.json"), "emoji": read("emojibase-data@15.3.2", "en/data.json"),
              "licenses": read("spdx-license-list@6.12.0", "spdx.json").values()}
    data = {name: [(name, row) for row in rows] for name, rows in tables.items()}
    data["tasks"] = [row for rows in zip(data["movies"], data["football"], data["flights"], data["licenses"], strict=False) for row in rows]
    events = read("@octokit/webhooks-examples@7.6.1", "api.github.com/index.json")
    data["webhooks"] = [(event["name"], example) for event in events for example in event["examples"]]
    return data


def column(text: str, width: int) -> None:
    if len(text) > width:
        raise ValueError(f"value too long for type character varying({width})")


def match(pattern: str, text: str) -> None:
    if not re.fullmatch(pattern, text):
        raise ValueError("validation failed")


def sql(text: str) -> None:
    with contextlib.closing(sqlite3.connect(":memory:")) as database:
        database.execute(f"select '{text}'")


def message_of(data: str, kind: str, content: Any) -> dict[str, Any]:
    if data == "tasks":  # as Celery sends them
        return {"payload": json.dumps([[], content, None]), "headers": {"task": f"app.{kind}", "kwargsrepr": repr(content)}}
    return {"payload": json.dumps(content), "headers": {"X-GitHub-Event": kind} if data == "webhooks" else {}}


def handle(case: Case, records: list[Record]) -> Iterator[tuple[dict[str, Any], dict[str, Any]]]:
    """Yields each message with its outcome. Outages keep the published order, in which many fields drift."""
    rng = random.Random(case.handler)
    indexes = rng.sample(range(len(records)), MESSAGES, counts=[math.ceil(MESSAGES / len(records))] * len(records))
    source, path = case.handler.replace(" ;; ", "\n"), "/app/handler.py"
    linecache.cache[path] = (len(source), None, source.splitlines(keepends=True) if case.has_lines else [], path)
    code = compile(source, path, "exec")
    for n, index in enumerate(indexes if case.triggers or case.data == "webhooks" else sorted(indexes)):
        kind, content = json.loads(json.dumps(records[index]))
        scope = {"m": content, "kind": kind, "n": n, "chance": rng.random(), "column": column, "match": match, "sql": sql,
                 "iso": datetime.datetime.fromisoformat, **{module.__name__: module for module in (datetime, json, math, struct, time)}}
        if rng.random() < CHANGED_SHARE:
            with contextlib.suppress(KeyError):
                exec(case.change, scope)
        outcome: dict[str, Any] = {"action": "succeed"}
        try:
            exec(code, scope)
        except Exception as error:
            frames = error.__traceback__ and error.__traceback__.tb_next
            outcome = {"action": "fail", "permanent": True, "error_class": type(error).__name__, "error": str(error),
                       "detail": "".join(traceback.format_exception(type(error), error, frames))}
        yield message_of(case.data, kind, content), outcome


def compare(settings: Any, traffic: list[tuple[dict[str, Any], dict[str, Any]]]) -> tuple[dict[str, Any], str]:
    """Returns the comparison for the largest cause, and its cost."""
    with Nixie(settings) as server:
        for start in range(0, len(traffic), BATCH):
            messages, outcomes = zip(*traffic[start:start + BATCH], strict=True)
            server.request("POST", "/queues/q/messages", messages)
            claimed = json.loads(server.request("POST", "/queues/q/claim", {"count": BATCH}))["messages"]
            server.request("POST", "/queues/q/settle", {"items": [{"id": m["id"], **o} for m, o in zip(claimed, outcomes, strict=True)]})
        causes = json.loads(server.request("GET", "/groups"))["groups"]
        if not causes:
            return {"letters": 0}, ""
        memory, cpu, began = server.memory()["VmRSS"], server.cpu_seconds(), time.monotonic()
        reply = server.request("GET", f"/groups/{max(causes, key=lambda cause: int(cause['count']))['key']}/differences")
        return json.loads(reply), (f"{time.monotonic() - began:.2f} s, {server.cpu_seconds() - cpu:.2f} s of CPU, "
                                   f"{(server.memory()['VmHWM'] - memory) / 2**20:.0f} MiB")


def verdict_of(case: Case, comparison: dict[str, Any]) -> str:
    if comparison["letters"] < LETTERS_MIN:
        return "too few letters"
    if not comparison["differences"]:
        return "bug: no answer" if case.triggers else "outage: right"
    field = re.sub(r'^payload\.(kwargs\.)?|"|\.\*', "", comparison["differences"][0]["field"])
    return "outage: wrong" if not case.triggers else "bug: right" if field in case.triggers.split(",") else "bug: wrong"


def cases_of(name: str, data: dict[str, list[Record]]) -> list[Case]:
    def read(file: str) -> list[Case]:
        lines = pathlib.Path(__file__).with_name(file).read_text().splitlines()
        rows = [line.split(" | ") for line in lines if not line.startswith("#")]
        return [Case(row[0], row[1], row[2], "".join(row[3:]), name != "later-without-lines") for row in rows]

    if name.startswith("later"):
        return read("trigger_bugs_later.txt")
    cases = read("trigger_bugs.txt") + [Case(table, "", outage) for table in data for outage in OUTAGES]
    cases += [Case(table, "", PARTIAL_OUTAGE) for table in ("tasks", "webhooks")]
    return [case for case in cases if hashlib.sha256("".join(case[:4]).encode()).digest()[0] % 2 == (name == "held-out")]


def measure_accuracy(settings: Any, data: dict[str, list[Record]], cases: list[Case]) -> None:
    totals: collections.Counter[str] = collections.Counter()
    for case in cases:
        comparison, _ = compare(settings, list(handle(case, data[case.data])))
        verdict = verdict_of(case, comparison)
        totals[verdict] += 1
        rows = [f"{row['field']} {row['description']} ({row['letters']['matching']}:{row['succeeded']['matching']})"
                for row in comparison.get("differences", [])[:2]]
        print(verdict, case.data, case.triggers or case.handler, comparison["letters"], *rows, sep=" | ", file=sys.stderr)
    for verdict, count in sorted(totals.items()):
        print(f"{verdict}: {count}")


def measure_cost(settings: Any, data: dict[str, list[Record]]) -> None:
    """In the wide messages, each of 4,000 fields differs between letters and successes."""
    wide = [("wide", {f"o{i}": {f"f{k}": f"{n}-{k}" if n % 4 else f"Bad {n}: {k}!" for k in range(100)} for i in range(40)})
            for n in range(40)]
    for case, records in ((Case("webhooks", "installation", 'm["installation"]'), data["webhooks"]),
                          (Case("wide", "o0.f0", 'assert "!" not in m["o0"]["f0"]'), wide)):
        print(f"{case.data}: {compare(settings, list(handle(case, records)))[1]}")


def main() -> None:
    if len(sys.argv) != 4 or sys.argv[3] not in ("tuning", "held-out", "later", "later-without-lines", "cost"):
        sys.exit(__doc__)
    settings = types.SimpleNamespace(build=pathlib.Path(sys.argv[1]).resolve(), dir=pathlib.Path(sys.argv[2]).resolve())
    settings.dir.mkdir(parents=True, exist_ok=True)
    data = load_data(settings.dir)
    if sys.argv[3] == "cost":
        measure_cost(settings, data)
    else:
        measure_accuracy(settings, data, cases_of(sys.argv[3], data))


if __name__ == "__main__":
    main()
