"""Rows for the features of SQS, Pub/Sub and Service Bus."""
import types
from typing import Any

from growth.row import Round, Row, names
from growth.server import Server
from growth.workload import new_key, payload, serial
from lib import servicebus


def sqs(s: Server, action: str, **members: Any) -> Any:
    return s.ask("POST", "/", members, {"X-Amz-Target": "AmazonSQS." + action, "Content-Type": "application/x-amz-json-1.0"})


def sqs_groups(s: Server) -> Round:
    url = sqs(s, "CreateQueue", QueueName="jobs.fifo", Attributes={"FifoQueue": "true", "VisibilityTimeout": "3600"})["QueueUrl"]

    def send(groups: list[str]) -> None:
        for start in range(0, len(groups), 10):
            entries = [{"Id": group, "MessageBody": payload(), "MessageGroupId": group, "MessageDeduplicationId": str(next(serial))}
                       for group in groups[start:start + 10]]
            assert not sqs(s, "SendMessageBatch", QueueUrl=url, Entries=entries).get("Failed")

    def measure() -> None:
        with s.measure("send", 50):
            send(names(s)[:50])
        with s.measure("receive and delete", 50):
            for _ in range(5):
                received = sqs(s, "ReceiveMessage", QueueUrl=url, MaxNumberOfMessages=10)["Messages"]
                entries = [{"Id": str(i), "ReceiptHandle": m["ReceiptHandle"]} for i, m in enumerate(received)]
                assert len(sqs(s, "DeleteMessageBatch", QueueUrl=url, Entries=entries)["Successful"]) == 10

    send(names(s))
    s.claim(s.size // 2, "jobs.fifo")
    send(names(s)[:s.size // 2])
    return measure


def pubsub_filters(s: Server) -> Round:
    topic = "projects/shop/topics/events"
    s.ask("PUT", f"/v1/{topic}", {})
    for name in names(s):
        s.ask("PUT", f"/v1/projects/shop/subscriptions/{name}",
              {"topic": topic, "filter": f'attributes.kind = "order" AND attributes.tenant = "{name}"'})

    def measure() -> None:
        batch = [{"data": "eA==", "attributes": {"kind": "order", "tenant": name}} for name in names(s)[:50]]
        with s.measure("publish to one filter", len(batch)):
            s.ask("POST", f"/v1/{topic}:publish", {"messages": batch})
        assert s.ask("POST", "/v1/projects/shop/subscriptions/tenant-0:pull", {"maxMessages": 1})["receivedMessages"]
    return measure


def connect_servicebus(s: Server) -> Any:
    return s.enter_context(servicebus.Connection(types.SimpleNamespace(host="127.0.0.1", amqp_port=s.ports["amqp"])))


def servicebus_rules(s: Server) -> Round:
    s.ask("PUT", "/topics/events", {})
    for name in names(s):
        rules = [{"name": "sql", "sql": f"tenant = '{name}' AND amount > 10"},
                 {"name": "correlation", "correlation": {"correlation_id": name}}]
        s.ask("PUT", f"/topics/events/subscriptions/{name}", {"rules": rules})
    sender = connect_servicebus(s).sender("events")

    def measure() -> None:
        with s.measure("publish to one rule", 50):
            sender.send(*(servicebus.message(properties={"tenant": name, "amount": 20}) for name in names(s)[:50]))
        assert len(s.claim(1, "tenant-0")) == 1
    return measure


def servicebus_sessions(s: Server) -> Round:
    s.policy("jobs", order="batch", lease_seconds=300, protocols={"servicebus": {"requires_session": True}})
    s.enqueue(s.size, "jobs", new_key)
    next_session = {"com.microsoft:session-filter": None}
    for _ in range(s.size // 200):
        connection = connect_servicebus(s)
        for _ in range(20):
            connection.receiver("jobs", filters=next_session)

    def measure() -> None:
        with s.measure("process a session", 10):
            for _ in range(10):
                receiver = connection.receiver("jobs", filters=next_session)
                receiver.receive().complete()
                receiver.close()
    return measure


ROWS = {
    "sqs-groups": Row(1000, "groups of an SQS FIFO queue, half of them blocked", sqs_groups),
    "pubsub-filters": Row(200, "Pub/Sub subscriptions with a filter each", pubsub_filters),
    "servicebus-rules": Row(200, "Service Bus subscriptions with two rules each", servicebus_rules),
    "servicebus-sessions": Row(1000, "Service Bus sessions, a tenth of them locked", servicebus_sessions),
}
