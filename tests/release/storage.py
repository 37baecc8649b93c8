"""Fills a server of any release over HTTP and AMQP, and compares its replies."""
# ruff: noqa: B905
import contextlib
import json
import re
import urllib.parse

import pika

from lib.client import Client, Reply, at

ERROR = {"error": "no answer from 10.0.0.7 within 5000 ms", "error_class": "Timeout", "detail": "Traceback:\n  File \"a.py\", line 3"}
AUDIT = "/audit?limit=1000"


class Plain(Client):
    """Replies of every release: their form is not looked at."""

    def ask(self, method, path, body=None, expect=(200, 201, 202, 204)):
        headers = {"X-Now": self.now, "Nixie-Actor": "ann", "Content-Type": "application/json"}
        reply: Reply = self.raw(method, path, None if body is None else json.dumps(body).encode(), headers)
        assert reply.status in expect, (method, path, reply)
        return json.loads(reply.body) if reply.type() == "application/json" else reply.body

    def enqueue(self, queue, payload, **fields):
        return self.ask("POST", f"/queues/{queue}/messages", {"payload": payload, **fields})["id"]

    def claim(self, queue, **fields):
        return self.ask("POST", f"/queues/{queue}/claim", {"worker": "w1", "worker_version": "1.4.2", **fields})["message"]

    def settle(self, message, verb, **fields):
        return self.ask("POST", f"/queues/{message['queue']}/messages/{message['id']}/{verb}", {"lease": message["lease"], **fields})

    def kill(self, queue, payload, **fields):
        self.enqueue(queue, payload)
        message = self.claim(queue)
        self.settle(message, "fail", permanent=True, **{**ERROR, **fields})
        return message["id"]


def fill_over_http(c):
    c.ask("PUT", "/queues/mail", {
        "max_retries": 2, "ttl_seconds": 86400, "owner": "team mail", "breaker": {"min_outcomes": 100},
        "rules": [{"error": "Http4*", "action": "dead"}], "dead_target": {"queue": "morgue", "reasons": ["expired"]},
        "alerts": [{"kind": "redrive_stopped", "url": "https://alerts.example/hook", "secret": "s"}]})
    c.ask("PUT", "/queues/ordered", {"order": "park"})
    c.ask("PUT", "/queues/morgue", {"allow_from": ["mail"]})
    c.enqueue("mail", "waits", priority=7, headers={"tenant": "a", "n": 1}, key="k", idempotency_key="once")
    c.enqueue("mail", "later", delay_seconds=3600)
    c.enqueue("mail", "short", ttl_seconds=5)
    c.ask("POST", "/queues/mail/messages", {"payload_base64": "AP+A"})
    c.settle(c.claim("mail"), "succeed")
    c.settle(c.claim("mail"), "fail", **ERROR)
    letters = [c.kill("jobs", json.dumps({"order": n, "sum": 0.1}), error=f"no answer for order {n} within 5 ms") for n in range(12)]
    c.kill("jobs", "no JSON", error_class="BadOrder", error="no currency")
    for n in range(3):
        c.enqueue("ordered", f"of a key {n}", key="customer 1")
    c.settle(c.claim("ordered"), "fail", permanent=True, **ERROR)
    group = c.ask("GET", "/groups?q=error:Timeout%20queue:jobs")["groups"][0]["key"]
    c.ask("PATCH", "/groups/" + group, {"state": "acknowledged", "owner": "ann", "note": "ticket 812"})
    c.ask("POST", f"/queues/jobs/messages/{letters[0]}/discard", {"why": "fixed"})
    c.ask("POST", f"/queues/jobs/messages/{letters[1]}/replay", {"reason": "a try"})
    c.settle(c.claim("jobs"), "succeed")
    c.ask("POST", "/redrives", {"queue": "jobs", "filter": "error:Timeout", "sample": 2, "reason": "fixed"})
    c.now = at(1)
    c.settle(c.claim("jobs"), "succeed")
    c.settle(c.claim("jobs"), "fail", permanent=True, **ERROR)
    c.ask("POST", "/queues/mail/pause", {"reason": "ticket 812"})
    c.ask("PUT", "/policies/limits", {"pattern": "^shop", "definition": {"max-length": 1000}, "priority": 1, "apply-to": "queues"})
    c.now = at(10)
    c.enqueue("jobs", "leased")
    c.claim("jobs", lease_seconds=3600)


def fill_over_amqp(port):
    parameters = pika.ConnectionParameters("127.0.0.1", port, client_properties={"connection_name": "billing"})
    with contextlib.closing(pika.BlockingConnection(parameters)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.exchange_declare("events", "topic", durable=True, arguments={"alternate-exchange": "rest"})
        channel.exchange_declare("rest", "fanout", durable=True)
        channel.exchange_declare("dlx", "headers", durable=True)
        channel.queue_declare("shop.orders", durable=True, arguments={
            "x-queue-type": "quorum", "x-dead-letter-exchange": "dlx", "x-dead-letter-routing-key": "died", "x-delivery-limit": 3})
        channel.queue_declare("shop.dead", durable=True, arguments={"x-max-priority": 5})
        channel.queue_bind("shop.orders", "events", "order.*")
        channel.queue_bind("shop.dead", "dlx", "", {"x-match": "all", "tenant": "a"})
        for n in range(4):
            channel.basic_publish("events", "order.created", b"%d" % n, pika.BasicProperties(
                headers={"tenant": "a" if n % 2 else "b", "n": n}, correlation_id=str(n), delivery_mode=2, priority=3, timestamp=1780315200))
        for _ in range(3):
            method, _, body = channel.basic_get("shop.orders")
            channel.basic_reject(method.delivery_tag, requeue=False)


def picture(c):
    """All that a release tells of what it holds."""
    queues = c.ask("GET", "/queues?limit=1000")["queues"]
    told = {"queues": {q["queue"]: q for q in queues}}
    for path in ("/dead?limit=1000&attempts=yes", "/groups?all=yes&limit=1000", "/redrives", "/discards", AUDIT, "/policies",
                 "/vhosts", "/definitions"):
        told[path] = c.ask("GET", path)
    for name in told["queues"]:
        path = f"/queues/{urllib.parse.quote(name, safe='')}/messages"
        told[path] = c.ask("GET", path + "?limit=1000")
        for m in told[path]["messages"]:
            for part in ("", "/attempts"):
                told[f"{path}/{m['id']}{part}"] = c.ask("GET", f"{path}/{m['id']}{part}")
    return told


# Seen since the start only, or told of the program itself.
NOT_STORED = {"consumers", "claiming", "looked_at", "warnings", "nixie_version", "product_version"}


def is_retired(name, old):
    """`final_rejections` is dropped from a policy, which changes its ETag."""
    return name == "final_rejections" or (name == "etag" and "final_rejections" in old.get("policy", {}))


def reworded(old, where):
    """A late incident ends with its own messages, and the sentence about its end says so. The URL of a stored alert is not shown. An
    acknowledged cause also pages for an outage, and its advice says so."""
    if where.startswith("./queues/nixie.alerts/") and where.endswith(".headers.url"):
        return "[masked]"
    if where.endswith(".next_step"):
        return old.replace("paged only for a surge ", "paged only for a surge or an outage ")
    return old.replace("no message has been due", "none of its messages has been due") if where.endswith(".ends_when") else old


def without_triage(value, where):
    """Queues without `triage_seconds` lacked two phrases in the advice of their incidents."""
    if not where.endswith((".ends_when", ".next_step")):
        return value
    return re.sub(r"; the page then stays open while its cause has unattended letters|(?<=redrive the letters) with `[^`]*`", "", value)


def counts_for_source(name, old, new):
    """Members that changed because moved dead letters now belong to their source queue (test_dlq_upgrade.py)."""
    if name == "queue":
        return "stored_in" not in old and new.get("stored_in") == old[name]
    return (name in ("groups", "oldest_death") and "dead_letters" in new.keys() - old.keys()
            and new["dead_letters"] > new["counts"]["dead"] + new["moved_letters"])


def differences(old, new, where=""):
    """What the old program said and the new one doesn't say alike. New members are none."""
    if isinstance(old, dict) and isinstance(new, dict):
        for name, value in old.items():
            if name in NOT_STORED or is_retired(name, old) or counts_for_source(name, old, new):
                continue
            if name not in new:
                yield f"{where}.{name}: gone, was {value!r}"
            elif name == AUDIT:  # a compaction's traffic, a restore and a start may append entries
                yield from differences(value["entries"], new[name]["entries"][:len(value["entries"])], f"{where}.{name}")
            else:
                yield from differences(value, new[name], f"{where}.{name}")
    elif isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        for i, (a, b) in enumerate(zip(old, new)):
            yield from differences(a, b, f"{where}[{i}]")
    elif reworded(old, where) not in (new, without_triage(new, where)) or type(old) is not type(new):
        yield f"{where}: {old!r} became {new!r}"


def kill(client, queue, error):
    client.ask("POST", f"/queues/{queue}/messages", {"payload": "x"})
    number = client.ask("POST", f"/queues/{queue}/claim", {})["message"]["id"]
    client.ask("POST", f"/queues/{queue}/messages/{number}/fail", {"error": error, "permanent": True})
    return number
