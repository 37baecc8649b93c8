"""Measures how often the first row is wrong for the letters of a source, which has no successes to compare them with.

    source_triggers.py BUILD-DIRECTORY DATA-DIRECTORY tuning|later

In each scenario, three work queues with one to three of the bugs of triggers.py share a dead-letter queue, and an outage hits one or all of
them. A second server is the AMQP broker. The scenarios take turns in how their consumers record a failure."""
import collections
import json
import pathlib
import random
import re
import subprocess
import sys
import time
import types
from typing import Any

from harness import Nixie
from triggers import LETTERS_MIN, Case, Record, cases_of, handle, load_data

SCENARIOS, QUEUES, LETTERS_MAX = 12, 3, 40
OUTAGES = {
    "tuning": ['if 500 <= n < 560: raise ConnectionRefusedError(111, "Connection refused")',
               'if n >= 940: raise RuntimeError("the ledger is closed")',
               'if 200 <= n < 260: raise OSError("401 Client Error: Unauthorized for url: https://ledger.example/v1")',
               'if chance < 0.05: raise RuntimeError("could not serialize access")'],
    "later": ['if 700 <= n < 760: raise RuntimeError("cannot execute INSERT in a read-only transaction")',
              'if 100 <= n < 400 and chance < 0.2: raise RuntimeError("the request failed with status code 502")',
              'if 400 <= n < 460: raise RuntimeError(f"cannot store this {kind} record: the index is being rebuilt")',
              'if chance < 0.05: raise RuntimeError("the row was changed by another transaction")'],
}
MAPPINGS: dict[str, list[str]] = {
    "spring": [],
    "headers": ["header-topic=failed-queue", "header-error=failure-text", "header-error-class=kind-of-failure", "header-stack-trace=trace"],
    "body": ["body-topic=queue", "body-error=problem.text", "body-error-class=problem.class", "body-stack-trace=problem.trace",
             "unwrap=event"],
}


def letter_of(style: str, queue: str, n: int, message: dict[str, Any], failure: dict[str, Any]) -> dict[str, Any]:
    """Besides the error, consumers record further facts about the failure."""
    error, name, trace = failure["error"], failure["error_class"], failure["detail"]
    if style == "body":
        problem = {"text": error, "class": name, "trace": trace, "retryable": name.endswith(("RuntimeError", "OSError"))}
        body = {"queue": queue, "problem": problem, "failedAt": n, "event": json.loads(message["payload"])}
        return {**message, "payload": json.dumps(body)}
    added = {"x-exception-message": error, "x-exception-stacktrace": trace, "x-original-exchange": "", "x-original-routingKey": queue}
    if style == "headers":
        added = {"failed-queue": queue, "failure-text": error, "kind-of-failure": name, "trace": trace, "failed-on": f"{queue}-{n // 300}"}
    return {**message, "headers": message["headers"] | added}


def letters_of(style: str, queues: list[tuple[str, list[Case]]], data: dict[str, list[Record]], cases: list[Case]) -> list[dict[str, Any]]:
    """The trace of each letter names its case's index as a file."""
    letters = []
    for queue, own in queues:
        for case in own:
            outcomes = handle(case._replace(data=queue), data[queue])
            failed = [(n, message, outcome) for n, (message, outcome) in enumerate(outcomes) if outcome["action"] == "fail"]
            for n, message, outcome in random.Random(1).sample(failed, min(len(failed), LETTERS_MAX)):
                outcome["detail"] = outcome["detail"].replace("handler.py", f"case{cases.index(case)}.py")
                letters.append((n, letter_of(style, queue, n, message, outcome)))
    return [letter for _, letter in sorted(letters, key=lambda item: item[0])]


class Broker(Nixie):
    def command(self) -> list[Any]:
        return ["127.0.0.1:0" if argument == "off" else argument for argument in super().command()]

    def read_amqp_address(self) -> str:
        assert self.process
        return str(self.process.stdout.readline().split()[2].decode())


def collect(settings: Any, style: str, letters: list[dict[str, Any]]) -> dict[int, dict[str, Any]]:
    """Returns the comparison for the largest cause of each case."""
    with Broker(settings) as broker, Nixie(settings) as server:
        for start in range(0, len(letters), 100):
            broker.request("POST", "/queues/failed/messages", letters[start:start + 100])
        subprocess.run([settings.build / "nixie", "--server", f"127.0.0.1:{server.port}", "source", "add", "shop",
                        f"amqp://{broker.read_amqp_address()}", "--dead", "failed", "--allow", "*", "--yes",
                        *(f"--option={option}" for option in MAPPINGS[style])], check=True, capture_output=True)
        while json.loads(server.request("GET", "/queues/shop"))["counts"]["dead"] < len(letters):
            time.sleep(0.1)
        causes = json.loads(server.request("GET", "/groups?limit=1000&sort=count"))["groups"]
        keys = {}
        for cause in (cause for cause in reversed(causes) if cause["count"] >= LETTERS_MIN):
            keys[int(re.findall(r"case(\d+)\.py", server.request("GET", f"/queues/shop/messages/{cause['newest_id']}"))[0])] = cause["key"]
        return {index: json.loads(server.request("GET", f"/groups/{key}/differences")) for index, key in keys.items()}


def verdict_of(case: Case, rows: list[dict[str, Any]]) -> str:
    if not case.triggers:
        return "outage: wrong" if rows else "outage: right"
    if not rows:
        return "bug: no answer"
    field = re.sub(r'^payload\.(event\.)?(kwargs\.|\*\.)?|"|\.\*', "", rows[0]["field"])
    return "bug: right" if field in case.triggers.split(",") else "bug: wrong"


def main() -> None:
    if len(sys.argv) != 4 or sys.argv[3] not in OUTAGES:
        sys.exit(__doc__)
    settings = types.SimpleNamespace(build=pathlib.Path(sys.argv[1]).resolve(), dir=pathlib.Path(sys.argv[2]).resolve())
    settings.dir.mkdir(parents=True, exist_ok=True)
    data, name = load_data(settings.dir), sys.argv[3]
    bugs = collections.defaultdict(list)
    for case in cases_of(name, data):
        if case.triggers:
            bugs[case.data].append(case)
    totals: collections.Counter[str] = collections.Counter()
    for number in range(SCENARIOS):
        rng, style = random.Random(number), list(MAPPINGS)[number % len(MAPPINGS)]
        outage = Case("", "", OUTAGES[name][number % len(OUTAGES[name])])
        queues = [(queue, rng.sample(bugs[queue], min(len(bugs[queue]), rng.randint(1, 3)))) for queue in rng.sample(sorted(bugs), QUEUES)]
        for _, own in queues[:rng.choice([1, QUEUES])]:
            own.append(outage)
        cases = [case for _, own in queues for case in own]
        for index, comparison in collect(settings, style, letters_of(style, queues, data, cases)).items():
            case, rows = cases[index], comparison["hints"]
            totals[verdict := verdict_of(case, rows)] += 1
            print(verdict, style, case.data, case.triggers or case.handler, comparison["baseline"],
                  *(f"{row['field']} {row['description'][:60]}{' (named)' * row.get('named', 0)}" for row in rows[:2]), sep=" | ", file=sys.stderr)
    for verdict, count in sorted(totals.items()):
        print(f"{verdict}: {count}")


if __name__ == "__main__":
    main()
