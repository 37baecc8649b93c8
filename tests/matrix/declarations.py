"""Each limit and retry that a client can declare, with a worker that uses it. A row's other queues end in -dlq, -wait and -in."""
import dataclasses
import json
from collections.abc import Callable

from lib.atom import Atom
from matrix import adapters, workers
from matrix import failure_styles as styles

TTL = 60
LENGTH = 2  # as many messages as arrive together


@dataclasses.dataclass
class Row:
    sender: type
    declare: Callable
    worker: type
    options: dict = dataclasses.field(default_factory=dict)  # of each message
    runs_max: int | None = None  # by the client's limit or its final verdict
    is_ordered: bool = False
    is_bounded: bool = False  # by a time to live or a length limit, at which a message leaves the queue for good
    jitter_max: int = 0  # by which two runs of a failing message may differ, in seconds
    entrance: str = ""  # the suffix of the queue to which the producer sends


def http(worker=workers.HttpProcess, policy=None, **row):
    return Row(adapters.Http, lambda node, queue: node.call("PUT", f"/queues/{queue}", policy or {}), worker, **row)


def amqp(worker, arguments=None, route=None, pattern_policy=None, flags=None, **row):
    """`route` is "dlq" for a dead-letter queue, or "wait" for a delay queue that leads back."""
    def to(target):
        return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": target}

    def declare(node, queue):
        channel = node.adapter(adapters.Amqp).channel
        if route == "dlq":
            channel.queue_declare(f"{queue}-dlq", durable=True)
        if route == "wait" or worker is styles.Republishing:
            channel.queue_declare(f"{queue}-wait", durable=True, arguments={"x-message-ttl": 10_000, **to(queue)})
        if pattern_policy:
            node.call("PUT", f"/policies/{queue}", {"pattern": f"^{queue}$", "definition": pattern_policy})
        own = {f"x-{name}": value for name, value in (arguments or {}).items()}
        channel.queue_declare(queue, durable=True, arguments=own | (to(f"{queue}-{route}") if route else {}), **(flags or {}))
    return Row(adapters.Amqp, declare, worker, **row)


def sqs(worker=workers.Sqs, limit=None, attributes=None, **row):
    def declare(node, queue):
        call = node.adapter(adapters.Sqs).call
        suffix, fifo = (".fifo", {"FifoQueue": "true"}) if queue.endswith(".fifo") else ("", {})
        own = {"VisibilityTimeout": "10"} | fifo | {name: str(value) for name, value in (attributes or {}).items()}
        if limit:
            call("CreateQueue", QueueName=(dlq := f"{queue.removesuffix(suffix)}-dlq{suffix}"), Attributes=fifo)
            own["RedrivePolicy"] = json.dumps({"deadLetterTargetArn": f"arn:aws:sqs:us-east-1:000000000000:{dlq}", "maxReceiveCount": limit})
        call("CreateQueue", QueueName=queue, Attributes=own | ({"ContentBasedDeduplication": "true"} if fifo else {}))
    return Row(adapters.Sqs, declare, worker, runs_max=limit, **row)


def pubsub(worker=workers.Pull, limit=None, **fields):
    def declare(node, queue):
        adapter, project = node.adapter(adapters.PubSub), "projects/default"
        policy = {"dead_letter_policy": {"dead_letter_topic": f"{project}/topics/{queue}-dlq", "max_delivery_attempts": limit}}
        for name, own in [(f"{queue}-dlq", {}), (queue, policy | fields)] if limit else [(queue, fields)]:
            adapter.client.call("CreateTopic", name=f"{project}/topics/{name}")
            adapter.client.call("CreateSubscription", name=f"{project}/subscriptions/{name}", topic=f"{project}/topics/{name}", **own)
        adapter.topics.add(queue)
    return Row(adapters.PubSub, declare, worker, runs_max=limit, is_ordered="enable_message_ordering" in fields)


def servicebus(worker=styles.Abandoning, settings=None, **row):
    def declare(node, queue):
        admin = Atom(node.server)
        own = {"LockDuration": "PT10S"} | {name: str(value).format(queue) for name, value in (settings or {}).items()}
        if "ForwardDeadLetteredMessagesTo" in own:
            admin.create(f"{queue}-dlq", "Queue")
        admin.create(queue, "Queue", **own)
        if "entrance" in row:
            admin.create(f"{queue}-in", "Queue", ForwardTo=queue)
        admin.client.close()
    return Row(adapters.ServiceBus, declare, worker, **{"runs_max": (settings or {}).get("MaxDeliveryCount", 10)} | row)


REQUEUE, REJECT = workers.Amqp091, styles.Rejecting
QUORUM, EXPIRING = {"queue-type": "quorum"}, {"message-ttl": TTL * 1000}
DELAYED_RETRY = {"delayed-retry-type": "all", "delayed-retry-min": 30_000}
SB_TTL = {"DefaultMessageTimeToLive": f"PT{TTL}S"}
RETRY_POLICY = {"minimum_backoff": {"seconds": 10}, "maximum_backoff": {"seconds": 60}}

ROWS = {
    "http": http(),
    "http max_retries": http(policy={"max_retries": 20, "backoff": {"kind": "fixed", "base_seconds": 60}}),
    "http max_retries 1": http(policy={"max_retries": 1}, runs_max=1),
    "http max_deliveries": http(policy={"max_deliveries": 3}, runs_max=3),
    "http ttl": http(options={"ttl": TTL}, is_bounded=True),
    "http delay priority": http(options={"delay": 20, "priority": 5}),
    "http lease": http(styles.silent(workers.HttpProcess), {"lease_seconds": 10}),
    "http max_attempt_seconds": http(styles.silent(workers.HttpProcess), {"max_attempt_seconds": 8}),
    "http release": http(styles.Releasing),
    "http retry_after": http(styles.reporting(retry_after_seconds=30)),
    "http permanent": http(styles.reporting(permanent=True), runs_max=1),
    "http dead rule": http(styles.reporting(error_class="Invalid"), {"rules": [{"error": "Invalid", "action": "dead"}]}, runs_max=1),
    "http max_messages": http(policy={"max_messages": 8}, is_bounded=True),
    "http max_messages dead": http(policy={"max_messages": 8, "overflow": "dead"}, is_bounded=True),
    "http order block": http(policy={"order": "block"}, is_ordered=True),
    "http order park": http(policy={"order": "park"}, is_ordered=True),
    "http breaker": http(policy={"breaker": {"min_outcomes": 4}}),

    "amqp requeue": amqp(REQUEUE),
    "amqp reject": amqp(REJECT),
    "amqp reject dlx": amqp(REJECT, route="dlq"),
    "amqp requeue ttl": amqp(REQUEUE, EXPIRING, is_bounded=True),
    "amqp reject ttl": amqp(REJECT, EXPIRING, is_bounded=True),
    "amqp reject expiration": amqp(REJECT, options={"ttl": TTL}, is_bounded=True),
    "amqp reject ttl dlx": amqp(REJECT, EXPIRING, route="dlq", is_bounded=True),
    "amqp reject policy ttl": amqp(REJECT, pattern_policy=EXPIRING, is_bounded=True),
    "amqp retry loop": amqp(REJECT, route="wait"),
    "amqp retry loop ttl": amqp(REJECT, EXPIRING, route="wait"),
    "amqp retry loop drop-head": amqp(REJECT, {"max-length": LENGTH}, route="wait"),
    "amqp republish": amqp(styles.Republishing),
    "amqp republish ttl": amqp(styles.Republishing, EXPIRING, is_bounded=True),
    "amqp drop-head": amqp(styles.GettingRejecting, {"max-length": LENGTH}, is_bounded=True),
    "amqp drop-head requeue": amqp(styles.Getting, {"max-length": LENGTH}, is_bounded=True),
    "amqp drop-head bytes": amqp(styles.GettingRejecting, {"max-length-bytes": LENGTH * len("good-00")}, is_bounded=True),
    "amqp drop-head consumer": amqp(REJECT, {"max-length": LENGTH}, is_bounded=True),
    "amqp reject-publish": amqp(styles.GettingRejecting, {"max-length": LENGTH, "overflow": "reject-publish"}, is_bounded=True),
    "amqp reject-publish-dlx": amqp(styles.GettingRejecting, {"max-length": LENGTH, "overflow": "reject-publish-dlx"}, route="dlq", is_bounded=True),
    "amqp quorum": amqp(REQUEUE, QUORUM, runs_max=21),
    "amqp delivery-limit": amqp(REQUEUE, QUORUM | {"delivery-limit": 2}, route="dlq", runs_max=3),
    "amqp delivery-limit 0": amqp(REJECT, QUORUM | {"delivery-limit": 0}, runs_max=1),
    "amqp delivery-limit unlimited": amqp(REQUEUE, QUORUM | {"delivery-limit": -1}),
    "amqp delivery-limit unlimited reject": amqp(REJECT, QUORUM | {"delivery-limit": -1}, route="dlq"),
    "amqp policy delivery-limit": amqp(REQUEUE, QUORUM, pattern_policy={"delivery-limit": 2}, runs_max=3),
    "amqp delayed retry": amqp(REQUEUE, DELAYED_RETRY, runs_max=21),
    "amqp delayed retry quorum": amqp(REQUEUE, QUORUM | DELAYED_RETRY, runs_max=21),
    "amqp lost channel": amqp(styles.Closing, {"consumer-timeout": 600_000}),
    "amqp delayed retry length": amqp(styles.GettingRejecting, DELAYED_RETRY | {"max-length": LENGTH}, is_bounded=True),
    "amqp priority": amqp(REJECT, {"max-priority": 5}, options={"priority": 3}),
    "amqp single active": amqp(REJECT, {"single-active-consumer": True}, runs_max=1),
    "amqp single active requeue": amqp(REQUEUE, {"single-active-consumer": True}),
    "amqp expires": amqp(REJECT, {"expires": TTL * 1000}),
    "amqp auto-delete": amqp(REJECT, route="dlq", flags={"auto_delete": True}),
    "amqp1 delivery-failed": http(workers.PlainAmqp1),
    "amqp1 rejected ttl": amqp(styles.PlainRejecting, EXPIRING, is_bounded=True),
    "amqp1 undeliverable": http(styles.Undeliverable, runs_max=1),

    "sqs": sqs(),
    "sqs maxReceiveCount": sqs(limit=3),
    "sqs visibility timeout": sqs(styles.silent(workers.Sqs), limit=5),
    "sqs changed visibility": sqs(styles.Postponing),
    "sqs retention": sqs(styles.silent(workers.Sqs), attributes={"MessageRetentionPeriod": TTL}, is_bounded=True),
    "sqs delay": sqs(limit=3, attributes={"DelaySeconds": 20}),
    "sqs fifo visibility timeout": sqs(styles.silent(workers.Sqs), limit=5, is_ordered=True),
    "sqs fifo": sqs(limit=3, is_ordered=True),

    "pubsub": pubsub(),
    "pubsub retry policy": pubsub(retry_policy=RETRY_POLICY),
    "pubsub max attempts": pubsub(limit=5, retry_policy=RETRY_POLICY),
    "pubsub retention": pubsub(retry_policy=RETRY_POLICY, message_retention_duration={"seconds": 600}),
    "pubsub ack deadline": pubsub(styles.silent(workers.Pull), limit=5, ack_deadline_seconds=10),
    "pubsub ordering": pubsub(limit=5, enable_message_ordering=True),
    "pubsub streaming": pubsub(workers.StreamingPull, limit=5, ack_deadline_seconds=600),
    "pubsub exactly-once": pubsub(limit=5, enable_exactly_once_delivery=True),
    "pubsub expiration": pubsub(limit=5, expiration_policy={"ttl": {"seconds": 86400}}, message_retention_duration={"seconds": 3600}),
    "pubsub push": pubsub(styles.responding(500), limit=5, retry_policy=RETRY_POLICY),

    "servicebus": servicebus(),
    "servicebus MaxDeliveryCount": servicebus(settings={"MaxDeliveryCount": 3, "ForwardDeadLetteredMessagesTo": "{}-dlq"}),
    "servicebus ttl": servicebus(settings=SB_TTL, is_bounded=True),
    "servicebus message ttl": servicebus(options={"ttl": TTL}, is_bounded=True),
    "servicebus ttl dead-lettering": servicebus(settings=SB_TTL | {"DeadLetteringOnMessageExpiration": "true"}, is_bounded=True),
    "servicebus lock": servicebus(styles.silent(styles.Abandoning), {"MaxDeliveryCount": 3}),
    "servicebus defer": servicebus(styles.Deferring, runs_max=None),
    "servicebus dead-letter": servicebus(styles.DeadLettering, runs_max=1),
    "servicebus sessions": servicebus(styles.Sessions, {"RequiresSession": "true"}, is_ordered=True),
    "servicebus scheduled": servicebus(options={"delay": 20}),
    "servicebus forwarding": servicebus(entrance="-in"),
    "servicebus idle size": servicebus(settings={"AutoDeleteOnIdle": "PT5M", "MaxSizeInMegabytes": 1024}),

    "webhook": http(styles.responding(500), jitter_max=1200),
    "webhook backoff": http(styles.responding(500), {"backoff": {"kind": "fixed", "base_seconds": 60}}),
    "webhook max_deliveries ttl": http(styles.responding(500), {"max_deliveries": 3, "ttl_seconds": TTL}, runs_max=3, is_bounded=True),
    "webhook throttled": http(styles.responding(429), is_bounded=True),
    "webhook dead rule": http(styles.responding(410), {"rules": [{"error": "Http410", "action": "dead"}]}, runs_max=1),
}
