"""Generates the column "Drills passed" of EVIDENCE.md. `python3 -m incidents.manual` writes it."""
import itertools
import re
from collections.abc import Collection, Iterable

from incidents.cells import CELLS, CONSUMERS, FAILING
from lib.server import ROOT

PAGE = ROOT / "tests/incidents/EVIDENCE.md"
LIBRARIES = {"python": "Python", "typescript": "TypeScript", "go": "Go", "java": "Java"}

# A part is named by its row's first two cells, up to a comma. These are the consumers that use it, with their names on the page.
CONSUMERS_OF = {
    "Protocol | HTTP": LIBRARIES,
    "Protocol | AMQP 0-9-1": {"celery": "Celery", "pika": "pika"},
    "Protocol | SQS": {"boto3": "boto3"},
    "Protocol | Pub/Sub": {"pubsub": "Google's Python SDK"},
    "Protocol | Service Bus": {"servicebus": "Microsoft's Python SDK"},
    "Source | `kafka`": {"kafka": "Spring Kafka"},
    "Source | `rabbitmq`": {"rabbitmq": "Celery"},
    "Source | `sqs`": {"elasticmq": "sqs-consumer"},
    "Dialect | `spring-kafka`": {"kafka": "Spring Kafka", "rabbitmq": "Celery"},
    "Library | Python": {"python": "Python"},
    "Library | TypeScript": {name: LIBRARIES[name] for name in ("typescript", "go", "java")},
}

# The drills outside the table of cells. They cannot be listed as failing, so they pass whenever the suite does.
SEPARATE_DRILLS = {
    "Protocol | Webhook delivery": ("test_webhooks.py", "Its own, with a receiver that fails or hangs"),
    "Protocol | Other AMQP 1.0 clients": ("test_jms.py", "1 with Qpid JMS"),
    "Source | `pulsar`": ("test_own_retries_attached.py", "5 to 7"),
    "Feature | Circuit breaker": ("test_breaker.py", "3"),
    "Feature | `nixie init`": ("test_recommended.py", "1 to 5, 11 to 13 with Python, Celery, boto3"),
    "Feature | Continuous backup": ("test_lost_machine.py", "14, the loss of a machine"),
}


def ranges(numbers: Iterable[int]) -> str:
    runs = ([str(number) for _, number in run] for _, run in itertools.groupby(enumerate(sorted(numbers)), lambda pair: pair[1] - pair[0]))
    return ", ".join(f"{run[0]} to {run[-1]}" if len(run) > 2 else ", ".join(run) for run in runs) or "None"


def by_consumer(names: dict[str, str], passed: set[tuple[str, int]]) -> str:
    groups: dict[str, list[str]] = {}
    for consumer, name in names.items():
        groups.setdefault(ranges(number for other, number in passed if other == consumer), []).append(name)
    return "; ".join(f"{drills} with {', '.join(group)}" for drills, group in groups.items())


def by_incident(numbers: Iterable[int], passed: set[tuple[str, int]]) -> str:
    """An incident counts if every consumer that runs it passes."""
    return ranges(set(numbers) - {number for _, number in set(CELLS.values()) - passed})


def render(protected: Iterable[int], failing: Collection[str] = FAILING) -> str:
    """`protected` are the incidents that use `protect`."""
    assert {consumer for names in CONSUMERS_OF.values() for consumer in names} == set(CONSUMERS)
    passed = {pair for cell, pair in CELLS.items() if cell not in failing}
    drills = {part: by_consumer(names, passed) for part, names in CONSUMERS_OF.items()}
    drills["Feature | `protect`"] = by_incident(protected, passed)
    drills["Feature | Alerts"] = drills["Deployment | Single server"] = by_incident((number for _, number in CELLS.values()), passed)
    drills |= {part: text for part, (file, text) in SEPARATE_DRILLS.items() if (ROOT / "tests/incidents" / file).exists()}

    def replace(row: re.Match[str]) -> str:
        return f"| {row[1]} | {drills.pop(row[1].partition(',')[0], 'None')} "

    heading, separator, rows = PAGE.read_text().rpartition("--- |\n")
    page = heading + separator + re.sub(r"^\| ([^|]+ \| [^|]+) \|[^|]*", replace, rows, flags=re.MULTILINE)
    assert not drills, f"the page has no row for {list(drills)}"
    return page
