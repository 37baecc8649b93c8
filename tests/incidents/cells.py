"""The cells of the table. A cell is named CONSUMER-ROW, such as celery-03."""
import importlib
import pathlib

BROKER_ROWS, ATTACHED_ROWS = range(1, 14), range(4, 9)
ALL_ROWS = [*BROKER_ROWS, 15, 16, 17]

# Each module has an Adapter subclass named Consumer.
CONSUMERS = {
    "python": ("adapters.python_library", ALL_ROWS),
    "typescript": ("adapters.typescript_library", BROKER_ROWS),
    "go": ("adapters.go_library", BROKER_ROWS),
    "java": ("adapters.java_library", BROKER_ROWS),
    "celery": ("adapters.celery_hook", ALL_ROWS),
    "pika": ("adapters.pika_delays", BROKER_ROWS),
    "boto3": ("adapters.boto3_sqs", ALL_ROWS),
    "pubsub": ("adapters.pubsub_sdk", BROKER_ROWS),
    "servicebus": ("adapters.servicebus_sdk", ALL_ROWS),
    "kafka": ("attached.spring_kafka", [1, *ATTACHED_ROWS]),
    "rabbitmq": ("attached.celery_rabbitmq", ATTACHED_ROWS),
    "elasticmq": ("attached.sqs_consumer", ATTACHED_ROWS),
}
# The library of clients/ that each consumer uses, as a worker or as a hook.
LIBRARIES = dict.fromkeys(CONSUMERS, "python") | {"typescript": "typescript", "elasticmq": "typescript", "go": "go", "java": "java",
                                                  "kafka": "none"}
# Row by row, so that the longest cell, kafka-01, starts early, and few brokers run at once.
CELLS = {f"{consumer}-{row:02}": (consumer, row) for row in ALL_ROWS for consumer, (_, rows) in CONSUMERS.items() if row in rows}
QUICK = {"celery-01", "celery-02", "python-03", "python-04", "typescript-08", "boto3-09", "servicebus-10", "python-12"}
# These cost several times as much with real consumers. The simulators redrive as in 5 to 7, and tests/fleet and tests/matrix have the others.
SIMULATED_IN_GATE = {5, 6, 7, 11, 13, 15, 16, 17}
# What the pager of `nixie init` gets in each incident of test_recommended.py. In the first, the queue allows no dead letter.
PAGES = {1: 1, 2: 0, 3: 0, 4: 1, 5: 1, 11: 1, 12: 0, 13: 0}


def adapter_class(consumer):
    return importlib.import_module(f"incidents.{CONSUMERS[consumer][0]}").Consumer


def parse_failing(text):
    """Returns the expectation that each listed cell misses."""
    failing = {}
    for line in text.splitlines():
        if words := line.partition("#")[0].split():
            if len(words) != 2 or words[0] not in CELLS or words[0] in failing:
                raise ValueError(f"expected a cell that is not yet listed, and one expectation: {line}")
            failing[words[0]] = words[1]
    return failing


FAILING = parse_failing(pathlib.Path(__file__).with_name("failing.txt").read_text())
