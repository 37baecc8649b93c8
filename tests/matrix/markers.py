"""Plants marker values in masked fields through every protocol, and runs every operation that copies or derives data.

A value is a unique word followed by characters that most encodings escape. `Markers.found_in` looks only for the word, so it also finds
a value that was cut or escaped.
"""
import base64
import binascii
import contextlib
import gzip
import hashlib
import json
import re
import urllib.parse
import uuid
import zlib

import pika

from lib.observe import eventually
from lib.pubsub import Client as PubsubClient
from lib.pubsub_broker import PubSubBroker
from lib.servicebus import Connection, create_queue, message
from lib.sqs import Raw

MASK = ["payload.iban", "payload.kwargs.account", "header.secret*"]
PROJECT = "projects/default"


def b64(data):
    return base64.b64encode(data).decode()


def decodings(data, seen, depth=4):
    """The data, and everything that is encoded in it as base64 at any alignment, hexadecimal digits or gzip."""
    yield data
    inner = []
    for run in set(re.findall(rb"[A-Za-z0-9+/_-]{16,}", data)) - seen if depth else ():
        seen.add(run)
        run = run.translate(bytes.maketrans(b"-_", b"+/"))
        inner += [base64.b64decode(run[i:] + b"A" * (-len(run[i:]) % 4)) for i in range(4)]
        inner += [binascii.unhexlify(digits[i:len(digits) - (len(digits) - i) % 2])
                  for digits in re.findall(rb"[0-9a-fA-F]{16,}", run) for i in range(2)]
    for match in re.finditer(rb"\x1f\x8b\x08", data):
        with contextlib.suppress(zlib.error):
            inner.append(zlib.decompressobj(31).decompress(data[match.start():]))
    if inner and depth:
        yield from decodings(b"\0".join(inner), seen, depth - 1)


class Markers:
    def __init__(self):
        self.forms = {}

    def word(self, name):
        """Only letters, which the title of a cause does not fold."""
        word = "".join("bcdfghjklmnpqrst"[byte % 16] + "aeiou"[byte % 5] for byte in hashlib.sha256(name.encode()).digest()[:7])
        self.forms[name] = [word.encode()]
        return word

    def text(self, name):
        return f'{self.word(name)} "Müller"/+\\'

    def uuid(self, name):
        value = uuid.uuid5(uuid.NAMESPACE_OID, name)
        self.forms[name] = [form.lower() for form in (value.bytes, str(value).encode(), value.hex.encode())]
        return value

    def found_in(self, data):
        text = b"\0".join(decodings(data, set())).lower()
        return {name for name, forms in self.forms.items() if any(form in text for form in forms)}


def quoting(value, *others):
    """A failure that quotes the values as workers do."""
    quotes = [(v, repr(v), ascii(v), repr(v.encode()), json.dumps(v), json.dumps(json.dumps(v)), urllib.parse.quote(v),
               urllib.parse.quote_plus(v), v.encode().upper().decode(), b64(b"a" + v.encode()), v.encode().hex(), v[:10] + "...")
              for v in (value, *others)]
    return {"error_class": f"Invalid {value}", "error": f"no account {value}", "fingerprint": f"account {value}",
            "detail": "Traceback (most recent call last):\n" + "\n".join(quote for forms in quotes for quote in forms)}


class Scenario:
    """Without a mask, it is the negative control. `broker` is a second server, `endpoint` receives pushes, and `pager` alerts."""

    def __init__(self, admin, broker, endpoint, pager, mask):
        self.admin, self.broker, self.endpoint, self.pager, self.mask = admin, broker, endpoint, pager, mask
        self.markers = Markers()
        self.pubsub = PubsubClient(admin.server, token=admin.token)
        self.user = admin.post("/tokens", {"name": "application", "roles": ["admin"]}).json["token"]

    def call(self, method, path, body=None):
        reply = self.admin.call(method, path, body or {})
        assert reply.status < 300, (path, reply)
        return reply.json if reply.body else None

    def queue(self, name, **policy):
        queue = self.admin.queue(name)
        queue.put(**{"mask": self.mask, **policy})
        return queue

    def plain_queue(self, name, **policy):
        return self.queue(name, mask=None, **policy)

    def content(self, name):
        """A payload and headers, with one header that quotes the payload."""
        iban = self.markers.text(f"{name} payload")
        return json.dumps({"iban": iban, "n": 1}), {"secret": self.markers.text(f"{name} header"), "x-exception-message": f"bad {iban!r}"}

    def send(self, name, path=None, **fields):
        payload, headers = self.content(name)
        return self.call("POST", f"{path or '/queues/' + name}/messages",
                         {"payload": payload, "headers": headers, "uid": "job", **fields})

    def fail_all(self, queue):
        """The worker receives the original values, and quotes them."""
        letters = []
        for m in queue.claim_many(100, worker="worker"):
            secrets = [v for k, v in m.get("headers", {}).items() if k.startswith("secret") and isinstance(v, str)]
            letters.append(queue.fail(m, permanent=True, **quoting(*secrets, json.loads(m["payload"])["iban"])))
        assert letters
        return letters

    def run_job(self, path, **body):
        job = self.call("POST", path, body)
        eventually(lambda: not (j := self.admin.get(f"{path}/{job['id']}").json)["selecting"] and j["remaining"] == 0)

    def run(self):
        with self.pubsub:
            for name in sorted(vars(Scenario)):
                if name.startswith(("plant_", "copy_", "derive_")):
                    getattr(self, name)()

    # -- protocols ----------------------------------------------------------------------------------------------------------------

    def plant_http(self):
        queue, identifier = self.queue("http"), self.markers.word("http key")
        self.send("http", idempotency_key="known")
        queue.enqueue(json.dumps({"iban": identifier}), key=identifier,
                      properties=dict.fromkeys(["message_id", "correlation_id", "content_type"], identifier))
        self.fail_all(queue)
        self.send("http pending", queue.path)

    def plant_wrapped(self):
        queue = self.queue("wrapped")

        def task(value):
            return json.dumps([[], {"account": value}, {"callbacks": None, "errbacks": None, "chain": None, "chord": None}])

        def summary(value):
            return {"task": "refund", "argsrepr": "()", "kwargsrepr": repr({"account": value})}

        for name, wrap in {
            "celery": lambda v: (task(v).encode(), summary(v)),
            "celery on sqs": lambda v: (base64.b64encode(json.dumps({
                "body": b64(task(v).encode()), "content-encoding": "utf-8", "content-type": "application/json", "headers": summary(v),
                "properties": {"body_encoding": "base64"}}).encode()), {}),
            "sns": lambda v: (json.dumps({"Type": "Notification", "MessageId": "1", "TopicArn": "arn:aws:sns:us-east-1:0:t",
                                          "Message": json.dumps({"iban": v})}).encode(), {}),
            "gzip": lambda v: (gzip.compress(json.dumps({"iban": v}).encode()), {}),
            "truncated": lambda v: (json.dumps({"iban": v, "n": 1})[:-3].encode(), {}),
            "large": lambda v: (json.dumps({"iban": v, "padding": " " * 300_000}).encode(), {}),
        }.items():
            value = self.markers.text(name)
            payload, headers = wrap(value)
            queue.enqueue(None, payload_base64=b64(payload), headers=headers)
            failure = quoting(value)
            queue.fail(queue.claim(), permanent=True, **failure | {"detail": f"{failure['detail']}\n{payload[:2000]!r}"})

    def plant_amqp(self):
        payload, headers = self.content("amqp")
        headers |= {"secret-table": {"a": [self.markers.text("amqp table")]},
                    "secret-bytes": b"\xff" + self.markers.word("amqp bytes").encode()}
        queue, quote = self.queue("amqp"), json.loads(payload)["iban"]
        parameters = pika.ConnectionParameters("127.0.0.1", self.admin.server.amqp_port,
                                               credentials=pika.PlainCredentials("application", self.user))
        with pika.BlockingConnection(parameters) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.exchange_declare("by-account", "fanout")
            channel.queue_bind("amqp", "by-account")
            for _ in range(3):
                channel.basic_publish("by-account", quote, payload, pika.BasicProperties(headers=headers, type=quote, reply_to=quote))
            channel.basic_reject(channel.basic_get("amqp")[0].delivery_tag, requeue=False)  # its error comes from the header
        queue.fail(queue.claim(), permanent=True, **quoting(quote))

    def plant_sqs(self):
        queue, (payload, headers) = self.queue("sqs"), self.content("sqs")
        with contextlib.closing(Raw(self.admin.server, "json", **{"X-Amz-Security-Token": self.user})) as sqs:
            sqs("SendMessage", QueueUrl="sqs", MessageBody=payload,
                MessageAttributes={name: {"DataType": "String", "StringValue": value} for name, value in headers.items()})
        self.fail_all(queue)

    def plant_servicebus(self):
        create_queue(self.admin, "servicebus", mask=self.mask)
        (payload, headers), m = self.content("servicebus"), self.markers
        customer, iban = m.uuid("servicebus uuid"), json.loads(payload)["iban"]
        headers |= {"secret-id": customer, "secret-list": [m.text("servicebus list")], "secret-map": {"a": m.text("servicebus map")},
                    "secret-bytes": b"\xff" + m.word("servicebus bytes").encode()}
        with Connection(self.admin.server, "application", self.user) as amqp:
            amqp.sender("servicebus").send(*[message(payload.encode(), properties=headers, subject=iban, correlation_id=customer)] * 2)
            amqp.receiver("servicebus").receive().dead_letter(f"Invalid {iban}", f"customer {customer.hex}: {headers['secret']}")

    def plant_source(self):
        broker, (payload, headers) = PubSubBroker(self.broker), self.content("source")
        headers |= {"secret-error": self.markers.text("source error")}
        broker.put(broker.dlq, [payload], attributes=headers)
        queue, mapping = self.queue("source"), {"header-error": "secret-error", "header-consumer": "secret"}
        self.call("PUT", "/sources/source", {"url": broker.url, "dead": [broker.dlq], "options": broker.options | mapping})
        eventually(queue.letters)

    # -- copies -------------------------------------------------------------------------------------------------------------------

    def copy_to_a_dead_letter_queue(self):
        """An administrator may send letters and patched copies to a queue without a mask."""
        dlq = self.plain_queue("dlq")
        queue = self.queue("target", dead_target={"queue": "dlq"})
        for name in ("target", "target again"):
            self.send(name, queue.path)
        self.fail_all(queue)
        dlq.fail(dlq.claim(), permanent=True)
        self.send("redriven", self.queue("redriven").path)
        self.fail_all(self.admin.queue("redriven"))
        self.run_job("/redrives", queue="redriven", all=True, to=self.plain_queue("redriven-to").name, sample=0)
        self.run_job("/redrives", queue="dlq", all=True, to=self.plain_queue("elsewhere").name, sample=0,
                     patch=[{"op": "set", "path": "payload.n", "value": 2}])

    def copy_through_a_dead_letter_topic(self):
        self.call("PUT", "/topics/failures")
        copies = [self.plain_queue(name) for name in ("copy-1", "copy-2")]
        for copy in copies:
            self.call("PUT", f"/topics/failures/subscriptions/{copy.name}")
        queue = self.queue("fan-out", dead_letter_topic="failures")
        self.send("fan-out")
        self.fail_all(queue)
        (letter,) = self.fail_all(copies[1])
        copies[1].edit(letter, patch=[{"op": "set", "path": "payload.n", "value": 2}])
        self.run_job("/discards", queue="copy-2", filter=f"payload.iban:{self.markers.word('filter of a copy')}", why="other")

    def copy_by_seeking(self):
        topic = self.pubsub.call("CreateTopic", name=f"{PROJECT}/topics/orders", message_retention_duration=86400)["name"]

        def subscribe(name):
            return self.pubsub.call("CreateSubscription", name=f"{PROJECT}/subscriptions/{name}", topic=topic)["name"]

        billing = subscribe("billing")
        self.call("PATCH", "/queues/billing", {"mask": self.mask})
        payload, headers = self.content("pubsub")
        self.pubsub.call("Publish", topic=topic, messages=[{"data": payload, "attributes": headers, "ordering_key": headers["secret"]}])
        snapshot = self.pubsub.call("CreateSnapshot", name=f"{PROJECT}/snapshots/before", subscription=billing)["name"]
        self.pubsub.call("Seek", subscription=subscribe("from-snapshot"), snapshot=snapshot)
        subscribe("from-archive")
        self.call("POST", "/queues/from-archive/seek", {"time": "2020-01-01 00:00:00"})
        self.pubsub.call("DeleteSnapshot", name=snapshot)
        self.pubsub.call("CreateSnapshot", name=f"{PROJECT}/snapshots/after", subscription=f"{PROJECT}/subscriptions/from-archive")
        self.fail_all(self.admin.queue("from-archive"))

    def copy_by_forwarding(self):
        last = self.plain_queue("forwarded")
        self.plain_queue("hop", forward_to="forwarded")
        first = self.queue("forwarder", forward_to="hop")
        self.send("forwarder")
        eventually(last.list)
        last.edit(self.fail_all(last)[0], patch=[{"op": "set", "path": "payload.n", "value": 2}])
        self.call("PATCH", first.path, {"forward_to": None})
        first.delete()

    def copy_through_bindings_and_rules(self):
        for name in ("upper", "middle", "lower"):
            self.call("PUT", f"/topics/{name}")
            self.plain_queue(f"archive-{name}", archive={})
            self.call("PUT", f"/topics/{name}/subscriptions/archive-{name}")
        self.queue("bound")
        self.call("PUT", "/topics/middle/subscriptions/bound", {"rules": [{"name": "r", "sql": "1 = 1", "action": "SET copied = secret"}]})
        for source, destination in (("upper", "middle"), ("middle", "lower")):
            self.call("POST", f"/api/bindings/%2F/e/{source}/e/{destination}", {"routing_key": "#"})
        self.send("bindings", "/topics/upper")

    def copy_by_export_and_import(self):
        source = self.plain_queue("exported")
        self.send("exported")
        self.fail_all(source)
        letters = source.letters(exact="yes", attempts="yes")
        source.delete(discard=True)
        self.admin.take_in(self.queue("imported").name, letters)

    def copy_by_push(self):
        url = f"{self.endpoint.url}/{self.markers.word('push url')}" if self.mask else self.endpoint.url
        queue = self.queue("push", push={"url": url}, max_retries=1)
        self.send("push")
        self.plain_queue("redirected", push={"url": url}, max_retries=1).enqueue()
        for _ in range(2):
            request = self.endpoint.take()
            request.respond(308, request.path.encode() + request.body, {"Location": request.path + "/"})
        eventually(lambda: queue.letters() and self.admin.queue("redirected").letters())

    # -- derived data -------------------------------------------------------------------------------------------------------------

    def derive_causes_and_alerts(self):
        alerts = [{"kind": kind, "url": self.pager.url} for kind in ("new_group", "breaker_opened")]
        queue = self.queue("breaker", alerts=alerts, rules=[{"error": "Invalid*", "action": "pause"}])
        for name in ("breaker cause", "alert"):
            self.send(name, queue.path)
        first, second = queue.claim_many(2)
        queue.fail(second, permanent=True, **quoting(second["headers"]["secret"]))
        queue.fail(first, **quoting(first["headers"]["secret"]))
        queue.pause()
        for name, field in (("by-payload", "payload.iban"), ("by-quotation", "header.x-exception-message")):
            grouped = self.queue(name, group_by=field)
            self.send(name)
            grouped.fail(grouped.claim(), permanent=True)

    def derive_differences(self):
        """The masked values are all that distinguishes the letters from the successes."""
        queue, (payload, headers) = self.queue("differences"), self.content("differences")
        queue.batch([{"payload": json.dumps({"iban": "other", "n": 1}), "headers": dict.fromkeys(headers, "other")}] * 12)
        queue.settle([{"id": m["id"], "action": "succeed"} for m in queue.claim_many(12)])
        queue.batch([{"payload": payload, "headers": headers}] * 8)
        self.fail_all(queue)

    def derive_jobs(self):
        queue, m = self.queue("jobs"), self.markers
        for name in ("replayed", "patched", "edited"):
            self.send(name, queue.path)
        replayed, patched, edited = self.fail_all(queue)
        queue.edit(edited, payload=json.dumps({"iban": m.text("edit")}))
        self.run_job("/redrives", queue="jobs", filter=f"id:{replayed['id']} OR payload.iban:{m.word('filter')}*", sample=0)
        self.run_job("/redrives", queue="jobs", filter=f"id:{patched['id']}", sample=0, patch=[
            {"op": "set", "path": "payload.iban", "value": m.text("patch")},
            {"op": "set", "path": "payload.kwargs", "value": {"account": m.text("nested patch")}},
            {"op": "set", "path": "header.secret", "value": m.text("header patch")}])
        self.run_job("/discards", filter=f"text:{m.word('text filter')} OR header.secret:{m.word('header filter')}", why="other")
        self.call("POST", "/queues/jobs/cancel", {"filter": f"payload.iban:{m.word('cancel filter')}", "why": "other"})

    def mask_existing_data(self):
        queue = self.plain_queue("late", rules=[{"error": "Invalid*", "action": "pause"}])
        for name in ("late letter", "late resolved", "late breaker"):
            self.send(name, queue.path)
        *fatal, last = queue.claim_many(3)
        for m in fatal:
            queue.fail(m, permanent=True, **quoting(m["headers"]["secret"]))
        queue.fail(last, **quoting(last["headers"]["secret"]))
        queue.replay(fatal[1])
        self.call("PATCH", queue.path, {"mask": self.mask})
