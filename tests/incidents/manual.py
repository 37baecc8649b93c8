"""Generates RESULTS.md from the drills. To update it, run `python3 -m incidents.manual` in tests/."""
from incidents import stability
from incidents.cells import BROKER_ROWS, CELLS, CONSUMERS, FAILING, PAGES
from incidents.scenarios import INCIDENTS
from lib.markdown import table
from lib.server import ROOT

PAGE = ROOT / "tests/incidents/RESULTS.md"

TITLES = {
    "python": "[Python library](../../docs/workers/python.md)",
    "typescript": "[TypeScript library](../../docs/workers/typescript.md)",
    "go": "[Go library](../../docs/workers/go.md)",
    "java": "[Java library](../../docs/workers/java.md)",
    "celery": "[Celery](../../docs/workers/celery.md)",
    "pika": "[pika](../../docs/workers/hooks.md#pika) with delay queues",
    "boto3": "[boto3](../../docs/workers/hooks.md#boto3)",
    "pubsub": "[Pub/Sub SDK](../../docs/workers/hooks.md#pubsub-sdk)",
    "servicebus": "[Service Bus SDK](../../docs/workers/hooks.md#service-bus-sdk)",
    "kafka": "Spring on [Kafka](../../docs/sources/kafka.md)",
    "rabbitmq": "[Celery](../../docs/workers/celery.md) on [RabbitMQ](../../docs/sources/rabbitmq.md)",
    "elasticmq": "[sqs-consumer](../../docs/workers/hooks.md#sqs-consumer) on ElasticMQ ([SQS](../../docs/sources/cloud.md))",
}

# The settings that scenarios.py applies for every consumer.
PROTECT = "[`protect`](../../docs/guides/protect.md)"
NO_DEAD_LETTERS = "the objective `dead_share: 0`"
INCIDENT_SETUP = {
    1: f"A supervisor that restarts the worker; for the warning, {NO_DEAD_LETTERS}",
    2: "A time limit; see [below](#setup-by-consumer)",
    3: f"{PROTECT}, as `nixie doctor` advises",
    4: "The [alert](../../docs/guides/alerts.md) `new_group`",
    6: f"For the second warning, {NO_DEAD_LETTERS}",
    8: "[`--when-deployed`](../../docs/guides/redrive.md#redrive-when-the-fix-is-deployed), and `NIXIE_WORKER_VERSION` in the worker",
    9: f"[`order: park`](../../docs/guides/ordering.md), and a key on each event; for the warning, {NO_DEAD_LETTERS}",
    10: f"The alert `soonest_expiry`; `expire_moved` if the queue's retention should apply in its DLQ; for the warning, {NO_DEAD_LETTERS}",
    11: PROTECT,
    12: f"{PROTECT}, and the alert `breaker_opened`",
    13: f"{PROTECT}, and the tenant as each message's key; over three deliveries if it fails for a minute or more",
    15: PROTECT,
    16: "The alert `unhealthy`",
    17: f"{PROTECT}, and a [delivery limit](../../docs/reference/delivery.md#attempt-limits)",
}
PROTECTED = [number for number, setup in INCIDENT_SETUP.items() if PROTECT in setup]

# The settings of each adapter: for all incidents, and for single ones.
TIME_LIMIT = "[`max_attempt_seconds`](../../docs/guides/retries.md#time-limit)"
CONSUMER_SETUP = {
    "python": ("None", {2: TIME_LIMIT}),
    "typescript": ("None", {2: TIME_LIMIT}),
    "go": ("None", {2: TIME_LIMIT, 4: "A panic, or an error with a [stack](../../docs/workers/go.md#causes), to name the function"}),
    "java": ("None", {2: TIME_LIMIT}),
    "celery": ("The hook", {2: "Celery's `--time-limit`, and the prefork pool", 17: "`x-delivery-limit`; Celery's own retries are new messages"}),
    "pika": ("The hook, `x-delivery-limit`, and with `protect` also `retry_rejected`", {2: "`consumer-timeout`, reconnecting, and spare threads"}),
    "boto3": ("The hook, and a redrive policy", {2: "`VisibilityTimeout`, and spare threads"}),
    "pubsub": ("The hook, and a dead-letter policy", {2: f"{TIME_LIMIT}, and spare threads"}),
    "servicebus": ("The hook, and `MaxDeliveryCount`", {2: "`LockDuration` without lock renewal, and spare threads"}),
    "kafka": ("A dead-letter topic", {1: "`--watch`, and [`nixie guard`](../../docs/sources/kafka.md)"}),
    "rabbitmq": ("The hook, a dead-letter exchange, and the source's `management-url`", {}),
    "elasticmq": ("The hook, and a redrive policy", {}),
}

# Every incident that an attached consumer lacks needs a reason.
IMPOSSIBLE = {
    1: "The broker chooses the messages that a worker holds, so Nixie cannot deliver a suspect alone",
    2: "The broker holds the delivery, so only its timeout or the consumer's can end the attempt",
    3: "The broker and the consumer do the retries, so Nixie cannot suspend them. Redrive the letters afterwards",
    9: "The broker delivers the later events, so Nixie cannot hold them back",
    10: "The broker routes and expires its dead letters, so Nixie can protect only those that it has collected",
    11: "The broker and the consumer schedule the retries, so Nixie cannot put healthy messages first",
    12: "The broker chooses the worker for each message, so Nixie cannot slow one down",
    13: "The broker and the consumer count the attempts, so Nixie cannot spare a tenant's. Redrive the letters afterwards",
    15: "As in 3",
    16: "The broker delivers the messages, so Nixie sees no successes and cannot judge the queue's health",
    17: "The broker counts the deliveries, so Nixie cannot delay a last one",
}

TEMPLATE = """\
# Incidents by consumer

<!-- Generated by tests/incidents/manual.py. Do not edit. -->

The [incident drills](README.md) stage these incidents with real consumers, and check Nixie's counts against a ledger
outside the server. They use shortened leases, backoffs and observation periods. To run them:

    make drills

## Incidents

Nixie *warns* with the [alert](../../docs/guides/alerts.md) `unhealthy`, which every drill has. With the settings of `nixie init`, that
warning goes to the chat, and the pager gets a *page* only if an objective is missed.

The column "Pages" counts what the pager gets when Python, Celery and boto3 go through the incident with those settings. The staged outages
end long before a message is an hour late, so they page nobody. In incident 1, Celery meets the crash in two pools, and each pages once. In
incident 4, the second bug joins the page of the first.

{incidents}

## Results

*Yes* means that the consumer gets the result above. A consumer "on" another broker keeps that broker, and Nixie collects its dead letters
as a [source](../../docs/sources/overview.md). For the others, Nixie is the broker.

{results}

## Setup by consumer

{setup}

*Spare threads* are needed where Nixie cannot interrupt a handler: each attempt of a hung message occupies one thread for good.

## Impossible results

A source sees a message only after it has become a dead letter, so these cells have no drill. To get their results, let Nixie deliver the
messages, either as the broker or from a [live topic](../../docs/sources/overview.md#live-topics).

{impossible}
"""


def incident_row(number):
    incident, _, result = " ".join(INCIDENTS[number].__doc__.split()).partition(". ")
    return [str(number), incident, result.removesuffix("."), str(PAGES.get(number, "Untested")), INCIDENT_SETUP.get(number, "None")]


def setup_row(consumer):
    common, by_incident = CONSUMER_SETUP[consumer]
    return [TITLES[consumer], common, ". ".join(f"{number}: {text}" for number, text in by_incident.items()) or "None"]


def render(failing=FAILING):
    results = {pair: f"**Fails** `{failing[cell]}`" if cell in failing else "Yes" for cell, pair in CELLS.items()}
    lacking = [number for number in INCIDENTS if any((consumer, number) not in results for consumer in CONSUMERS)]

    def result_row(consumer):
        missing = "Untested" if CONSUMERS[consumer][1] == BROKER_ROWS else "[No](#impossible-results)"
        return [TITLES[consumer], *(results.get((consumer, number), missing) for number in INCIDENTS)]

    return TEMPLATE.format(
        incidents=table(["#", "Incident", "Result", "Pages", "Setup"], map(incident_row, INCIDENTS)),
        results=table(["Consumer", *map(str, INCIDENTS)], map(result_row, CONSUMERS)),
        setup=table(["Consumer", "For all incidents", "For single incidents"], map(setup_row, CONSUMERS)),
        impossible=table(["#", "Reason"], [[str(number), IMPOSSIBLE[number]] for number in lacking]))


if __name__ == "__main__":
    PAGE.write_text(render())
    stability.PAGE.write_text(stability.render(PROTECTED))
