"""Measures the speed and the accuracy of cause grouping.

    grouping.py build/bench/grouping [LOGHUB]

LOGHUB is a checkout of github.com/logpai/loghub, whose 2k sets have labelled log messages."""
import collections
import csv
import json
import pathlib
import statistics
import subprocess
import sys

Failure = tuple[str, str, str]  # error class, message, detail
CORPUS = pathlib.Path(__file__).parent.parent / "tests/api/bugs/errors.jsonl"


def run(failures: list[Failure]) -> tuple[list[str], float]:
    """Returns the group of each failure, and the microseconds for one."""
    done = subprocess.run([sys.argv[1]], input="".join(f"{part}\0" for failure in failures for part in failure).encode(),
                          capture_output=True, check=True)
    return [line.partition(b"\t")[0].decode() for line in done.stdout.splitlines()], float(done.stderr)


def score(labels: list[str], groups: list[str]) -> tuple[float, float]:
    """Returns the share of messages whose group is exactly their kind, and the share in a group where another kind is the largest."""
    sizes = collections.Counter(labels)
    members: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)
    for label, group in zip(labels, groups, strict=True):
        members[group][label] += 1
    largest = [(*kinds.most_common(1)[0], kinds.total()) for kinds in members.values()]
    exact = sum(total for label, count, total in largest if count == total == sizes[label])
    return exact / len(labels), sum(total - count for _, count, total in largest) / len(labels)


def measure_speed() -> None:
    java = "\tat org.springframework.kafka.listener.KafkaMessageListenerContainer.invoke(KafkaMessageListenerContainer.java:2701)\n"
    python = '  File "/usr/lib/python3/dist-packages/celery/app/trace.py", line 451, in trace_task\n    R = retval = fun(*args, **kwargs)\n'
    traces = {"JVM": f"java.lang.RuntimeException: failed\n{java * 43}Caused by: java.lang.IllegalStateException: order 7 has no currency\n"
                     f"\tat com.shop.Billing.charge(Billing.java:41)\n{java * 43}",
              "Python": f'Traceback (most recent call last):\n{python * 83}  File "/app/shop.py", line 4, in charge\nKeyError: \'currency\'\n'}
    for name, trace in traces.items():
        print(f"{name} trace of {len(trace)} bytes: {run([('Error', 'failed', trace)] * 100)[1]} us")


def measure_corpus() -> None:
    crashes = [json.loads(line) for line in CORPUS.read_text().splitlines()]
    exact, wrong = score([c["bug"] for c in crashes], run([(f"exit {c['status']}", "", c["output"]) for c in crashes])[0])
    print(f"corpus: {exact:.3f} exact, {wrong:.3f} in a group of another kind")


def measure_loghub(folder: pathlib.Path) -> None:
    scores = []
    for path in sorted(folder.rglob("*_2k.log_structured.csv")):
        rows = list(csv.DictReader(path.read_text().splitlines()))
        groups, us = run([("", row["Content"], "") for row in rows])
        scores.append(score([row["EventId"] for row in rows], groups))
        print(f"{path.name.partition('_')[0]:12} {scores[-1][0]:.3f} {scores[-1][1]:.3f} {us} us")
    print(f"Loghub: {statistics.mean(s[0] for s in scores):.3f} exact, {statistics.mean(s[1] for s in scores):.3f} in a group of another kind")


if __name__ == "__main__":
    measure_speed()
    measure_corpus()
    if len(sys.argv) > 2:
        measure_loghub(pathlib.Path(sys.argv[2]))
