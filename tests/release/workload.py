"""Fills a release's server with every feature that it has."""
import json

import pika

from lib.observe import eventually
from lib.pubsub_broker import PubSubBroker
from lib.sqs import Raw

from .protocol_data import fill_over_pubsub, fill_over_servicebus, fill_tokens
from .sqs_data import SOURCES, fill_over_sqs
from .storage import ERROR, fill_over_amqp, fill_over_http
from .stored_data import (NOW, SINCE_0_2, SINCE_0_3, SINCE_0_4, SINCE_0_5, SINCE_0_6, SINCE_0_7, SINCE_0_8, SINCE_0_9, SINCE_0_10,
                          SINCE_0_11, UIDS)


def fan_out(client, topic, window_seconds):
    """Stores a shared payload and a topic key. Returns the queues with the copies."""
    queues = [f"{topic}.a", f"{topic}.b"]
    client.ask("PUT", f"/topics/{topic}", {"idempotency_window_seconds": window_seconds})
    for queue in queues:
        client.ask("PUT", f"/queues/{queue}", {})
        client.ask("PUT", f"/topics/{topic}/subscriptions/{queue}", {})
    client.ask("POST", f"/topics/{topic}/messages", {"payload": topic * 1000, "idempotency_key": "once"})
    return queues


def fill_and_compact(commit, server, client):
    """Makes compaction rewrite a dead letter with its history, and drop a shared payload."""
    client.kill("compacted", "from the first segment")
    if commit in SINCE_0_3:
        for queue in fan_out(client, "dropped", window_seconds=1):
            client.ask("DELETE", f"/queues/{queue}?discard=true")

    def churn():
        client.enqueue("churn", "x" * 19000)
        client.ask("DELETE", "/queues/churn?discard=true")
        return not (server.data / "segment-0000000000000001").exists()
    eventually(churn, 120)
    for _ in range(60):  # enough live data to keep compaction away from the records that follow
        client.enqueue("ballast", "x" * 19000)


def fill_with_removals(server, client):
    client.ask("PUT", "/policies/removed", {"pattern": "^removed", "definition": {"max-length": 1}})
    client.ask("DELETE", "/policies/removed")
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", server.amqp_port)) as connection:
        channel = connection.channel()
        channel.exchange_declare("removed", durable=True)
        channel.queue_declare("removed", durable=True)
        channel.queue_bind("removed", "removed")
        channel.queue_unbind("removed", "removed")
        channel.exchange_delete("removed")
        channel.basic_publish("", "removed", b"purged")
        channel.queue_purge("removed")
        channel.queue_delete("removed")


def fill_with_repairs(client):
    """An edit, a discard job, and a redrive that patches one letter and skips another."""
    client.ask("POST", f"/queues/edits/messages/{client.kill('edits', 'wrong')}/edit", {"payload": "right"})
    client.kill("obsolete", "x")
    client.ask("POST", "/discards", {"queue": "obsolete", "all": True, "why": "obsolete"})
    for payload in ("{}", "not JSON"):
        client.kill("patches", payload)
    patch = [{"op": "set", "path": "payload.fixed", "value": True}]
    client.ask("POST", "/redrives", {"queue": "patches", "all": True, "sample": 0, "patch": patch})


def fill_with_batches(client):
    client.ask("POST", "/queues/batches/messages", [{"payload": str(number)} for number in range(8)])
    claimed = client.ask("POST", "/queues/batches/claim", {"count": 6, "lease_seconds": 3600})["messages"]
    client.ask("POST", "/queues/batches/settle", {"items": [{"id": message["id"], "action": "succeed"} for message in claimed[:4]]})


def fill_with_format_4(client):
    """Error reports, the rules of causes, a snooze, and a redrive that waits for a deployment."""
    client.ask("PUT", "/queues/reports.dead", {})
    client.ask("PUT", "/queues/reports", {"dead_target": {"queue": "reports.dead"}})
    for payload in ("held", "returned"):  # a report waits while a consumer holds its letter
        client.enqueue("reports", payload)
        client.settle(client.claim("reports"), "fail", permanent=True)
        letter = client.claim("reports.dead", lease_seconds=3600)
        client.ask("POST", "/queues/reports/errors", {"message_id": str(letter["id"]), **ERROR}, expect=(202,))
    client.settle(letter, "release")
    number = client.enqueue("late", "x")  # its report removes the placeholder cause
    client.settle(client.claim("late"), "fail", permanent=True)
    client.ask("POST", "/queues/late/errors", {"message_id": str(number), **ERROR})

    for name in ("Merged", "Target", "Split"):
        for country in ("de", "fr"):
            client.kill("causes", json.dumps({"country": country}), error_class=name)
    keys = {group["error_class"]: group["key"] for group in client.ask("GET", "/groups?q=queue:causes")["groups"]}
    for name, rule in {"Merged": {"merged_into": keys["Target"]}, "Target": {"muted": True}, "Split": {"split_by": "payload.country"}}.items():
        client.ask("PATCH", f"/groups/{keys[name]}", rule)
    client.ask("POST", "/queues/mail/alerts/snooze", {"seconds": 3600})
    client.kill("deployments", "x")
    client.ask("POST", "/redrives", {"queue": "deployments", "all": True, "when_deployed": True})


def fill_with_retention(client):
    """The retention of dead letters on a queue and on a DLQ, beside the other optional parts of a queue's record."""
    retention = {"retention": {"dead_seconds": 86400}}
    client.ask("PUT", "/queues/retained.dead", retention | {"alerts": [{"kind": "new_group", "url": "https://alerts.example/hook"}]})
    client.ask("PUT", "/queues/retained", {"dead_target": {"queue": "retained.dead"}})
    client.kill("retained", "x")
    client.ask("POST", "/queues/retained.dead/alerts/snooze", {"seconds": 3600})
    client.enqueue("retained", "waits")
    client.ask("PATCH", "/queues/retained", retention | {"ttl_seconds": 86400})


def fill_with_temporary_queues(server):
    """Deleted queues that remain for their dead letters."""
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", server.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for queue, flags in {"transient": {}, "exclusive": {"exclusive": True}, "auto": {"durable": True, "auto_delete": True}}.items():
            channel.queue_declare(queue, **flags)
            channel.basic_publish("", queue, b"x")
            channel.basic_reject(channel.basic_get(queue)[0].delivery_tag, requeue=False)
            channel.queue_delete(queue)


def fill_with_outcomes(client):
    """Redrives, with and without a DLQ, whose letters meet each end that a worker or an operator can give them."""
    client.ask("PUT", "/queues/moved.dead", {})
    for queue, policy in {"kept": {}, "moved": {"dead_target": {"queue": "moved.dead"}}}.items():
        client.ask("PUT", f"/queues/{queue}", policy)
        for _ in range(6):
            client.kill(queue, "x")
        client.ask("POST", "/redrives", {"queue": queue, "all": True, "sample": 0})
        succeeded, dead, retried, released, held = (client.claim(queue, lease_seconds=3600) for _ in range(5))
        client.settle(succeeded, "succeed")
        client.settle(dead, "fail", permanent=True, **ERROR)
        client.settle(retried, "fail", retry_after_seconds=3600, **ERROR)
        client.settle(released, "release")
        client.settle(held, "extend", lease_seconds=7200)
    client.ask("DELETE", "/queues/moved?discard=true")


def fill_with_versions(client, queue, count):
    for version in range(count):
        client.enqueue(queue, "x")
        client.settle(client.claim(queue, worker_version=f"2.{version}"), "fail", permanent=True, **ERROR)


def fill_with_format_5(client):
    """The options of release 0.5, a cause that has dropped a version, a probing job, and a resent letter that fans out."""
    client.ask("PUT", "/queues/options", {"retry_rejected": True, "max_attempt_seconds": 600, "alerts": [
        {"kind": "new_group", "format": "pagerduty", "url": "https://alerts.example/hook", "routing_key": "k" * 32, "share_incidents": True}]})
    fill_with_versions(client, "releases", 18)
    client.ask("POST", "/redrives", {"queue": "releases", "all": True, "when_deployed": True})
    for _ in range(3):
        client.kill("adaptive", "x")
    client.ask("POST", "/redrives", {"queue": "adaptive", "all": True, "adaptive": True, "sample": 1})
    client.ask("PUT", "/topics/spread", {})
    for queue in ("spread.a", "spread.b"):
        client.ask("PUT", f"/queues/{queue}", {})
        client.ask("PUT", f"/topics/spread/subscriptions/{queue}", {})
    client.kill("fanned", "x")
    client.ask("PUT", "/queues/forwarder", {"forward_to": "spread"})
    client.ask("POST", "/redrives", {"queue": "fanned", "all": True, "sample": 0, "to": "forwarder"})


def fill_with_format_6(client):
    """The options of release 0.6, a free failure under `protect`, hurried retries, and a follower's backup."""
    alerts = [{"kind": "failing", "url": "https://alerts.example/hook"},
              {"kind": "waiting", "url": "https://alerts.example/hook", "after_seconds": 86400}]
    client.ask("PUT", "/queues/protected", {"protect": True, "max_retries": 1, "alerts": alerts})
    client.enqueue("protected", "keeps its last attempt")
    assert client.settle(client.claim("protected"), "fail", retry_after_seconds=3600, **ERROR)["status"] == "pending"
    for role in ("work", "delay", "dead_letters"):
        client.ask("PUT", f"/queues/role.{role}", {"role": role})
        client.enqueue(f"role.{role}", "x")
    for _ in range(3):
        client.enqueue("hurried", "x")
        client.settle(client.claim("hurried"), "fail", retry_after_seconds=3600, **ERROR)
    assert client.ask("POST", "/queues/hurried/hurry", {"filter": "error:Timeout", "rate": 0.002, "reason": "fixed"})["count"] == 3
    log = client.ask("GET", "/backup")
    client.ask("POST", "/backup", {"log_id": log["log_id"], "at_ms": log["at_ms"], "backup_id": "0123456789abcdef", "follow": True})


def fill_with_limits(server, client):
    """Suspects with one delivery left, an SQS queue without a redrive policy, and a redrive that awaits approval."""
    client.ask("PUT", "/queues/suspects", {"max_deliveries": 2, "backoff": {"kind": "fixed", "base_seconds": 0}})
    client.ask("POST", "/queues/suspects/messages", [{"payload": "x"}] * 2)
    client.ask("POST", "/queues/suspects/claim", {"count": 2, "worker": "w1", "lease_seconds": 1})
    sqs = Raw(server, "json")
    sqs("CreateQueue", QueueName="unlimited")
    sqs("SendMessage", QueueUrl="unlimited", MessageBody="x")
    sqs("ReceiveMessage", QueueUrl="unlimited", VisibilityTimeout=0)
    for _ in range(2):
        client.kill("approval", "x")
    client.ask("POST", "/redrives", {"queue": "approval", "all": True, "sample": 1, "hold": True})
    client.settle(client.claim("approval"), "succeed")


def fill_with_format_7(server, client):
    """The options of release 0.7, a named follower, and a message that awaits a delayed retry."""
    alerts = [{"kind": "unhealthy", "url": "https://alerts.example/hook", "values": True},
              {"kind": "redrive_stopped", "url": "https://alerts.example/hook", "awaiting_approval": True}]
    client.ask("PUT", "/queues/outages", {"protect": True, "outage_share": 0.2, "outage_seconds": 7200, "alerts": alerts})
    for _ in range(3):
        client.kill("once", "x")
    client.ask("POST", "/redrives", {"queue": "once", "all": True, "sample": 1, "once": True})
    log = client.ask("GET", "/backup")
    client.ask("POST", "/backup", {"log_id": log["log_id"], "at_ms": log["at_ms"], "backup_id": "fedcba9876543210", "follow": True,
                                   "follower": "offsite"})
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", server.amqp_port)) as connection:
        channel = connection.channel()
        channel.queue_declare("delayed.retry", durable=True, arguments={
            "x-queue-type": "quorum", "x-delayed-retry-type": "all", "x-delayed-retry-min": 3_600_000})
        channel.basic_publish("", "delayed.retry", b"x")
        channel.basic_reject(channel.basic_get("delayed.retry")[0].delivery_tag, requeue=True)


def fill_with_format_8(client):
    """Schedules with a dead and an unfinished run, objectives that are missed, and an error queue's mapping."""
    schedules = [{"name": "dead", "cron": "@daily", "time_zone": "Europe/Berlin", "payload": "report", "headers": {"h": 1}},
                 {"name": "minutely", "cron": "* * * * *", "skip_if_unfinished": True, "ttl_seconds": 86400},
                 {"name": "paused", "cron": "@hourly", "paused": True}]
    client.ask("PUT", "/queues/scheduled", {"schedules": schedules})
    client.ask("POST", "/queues/scheduled/schedules/dead/run", {})
    client.settle(client.claim("scheduled"), "fail", permanent=True, **ERROR)
    client.ask("PUT", "/queues/objectives", {"objectives": {"finish_seconds": 60, "dead_share": 0}})
    client.kill("objectives", "x")
    client.enqueue("objectives", "late")
    client.settle(client.claim("objectives"), "fail", retry_after_seconds=3600, **ERROR)
    client.ask("PUT", "/queues/poison", {"error_queue": True, "error_mapping": {"queues": {"billing": "objectives"}}})
    client.ask("POST", "/queues/poison/messages", {"payload": "x", "headers": {"handler_poisoned": "billing", "reason_poisoned": "boom"}})


def fill_with_format_9(client):
    """The alert `objective` with an open incident, and a schedule that a command has paused."""
    client.ask("PUT", "/queues/paged", {"objectives": {"dead_share": 0}, "alerts": [{"kind": "objective", "url": "https://alerts.example/hook"}]})
    client.kill("paged", "x")
    client.ask("PUT", "/queues/resting", {"schedules": [{"name": "hourly", "cron": "@hourly"}]})
    client.ask("POST", "/queues/resting/schedules/hourly/pause", {"reason": "maintenance"})


def fill_with_format_10(client):
    """A uid in each state, and a result. Returns the secret of a token with the role `track`."""
    for uid in UIDS:
        client.enqueue("tracked", "x", uid=uid)
    client.settle(client.claim("tracked"), "succeed", result="report.pdf")
    client.settle(client.claim("tracked"), "succeed")
    client.settle(client.claim("tracked"), "fail", permanent=True, **ERROR)
    client.ask("DELETE", "/queues/tracked/uids/cancelled")
    return client.ask("POST", "/tokens", {"name": "tracker", "roles": ["track"], "queues": ["tracked"]})["token"]


def fill_with_format_11(client):
    """An acknowledgement with a duration, a json alert that shares incidents, an external endpoint, and unattended letters."""
    client.kill("acknowledged", "x", error_class="Known")
    [group] = client.ask("GET", "/groups?q=queue:acknowledged")["groups"]
    client.ask("PATCH", f"/groups/{group['key']}", {"state": "acknowledged", "for_seconds": 7 * 86400})
    client.ask("PUT", "/queues/unattended", {"objectives": {"triage_seconds": 60}, "protect": True, "final_rejections": True, "alerts": [
        {"kind": "objective", "url": "https://alerts.example/hook", "share_incidents": True}]})
    client.kill("unattended", "x", error_class="Unknown")
    client.ask("PUT", "/queues/customer", {"push": {"url": "https://customer.example/hook", "external": True}})


def fill(commit, server, client):
    """Uses the features of a release, and no later ones. Returns what is needed to read the data."""
    answers = {"project": None}
    fill_and_compact(commit, server, client)
    fill_over_http(client)
    fill_over_amqp(server.amqp_port)
    fill_with_removals(server, client)
    fill_with_repairs(client)
    fill_with_batches(client)
    if commit in SINCE_0_2:
        client.ask("POST", "/queues/ordered/park", {"key": "customer 2", "reason": "audit"})
        for queue, kind in SOURCES.items():
            fill_over_sqs(Raw(server, "json"), queue, kind)
    if commit in SINCE_0_3:
        project = PubSubBroker(server)
        answers |= {"project": project.project, "tokens": fill_tokens(client)}
        fill_over_pubsub(project)
        fill_over_servicebus(server)
        fan_out(client, "shared", window_seconds=3600)
    if commit in SINCE_0_4:
        fill_with_format_4(client)
        fill_with_retention(client)
        fill_with_temporary_queues(server)
        fill_with_outcomes(client)
        fill_with_versions(client, "versions", 16)
    if commit in SINCE_0_5:
        fill_with_format_5(client)
    if commit in SINCE_0_6:
        fill_with_format_6(client)
        fill_with_limits(server, client)
    if commit in SINCE_0_7:
        fill_with_format_7(server, client)
    if commit in SINCE_0_8:
        fill_with_format_8(client)
    if commit in SINCE_0_9:
        fill_with_format_9(client)
    if commit in SINCE_0_10:
        answers["tokens"]["tracker"] = fill_with_format_10(client)
    if commit in SINCE_0_11:
        fill_with_format_11(client)
    client.now = NOW
    client.ask("GET", "/queues")
    return answers
