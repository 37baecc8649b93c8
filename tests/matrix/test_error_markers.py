"""With the mask entry `error`, no route shows the text of an error. No other entry is set, so no search for quotations can help."""
import json

import pika
import pytest

from lib.observe import eventually
from lib.pubsub_broker import PubSubBroker
from lib.servicebus import Connection, create_queue, message
from matrix import marker_search
from matrix.markers import Scenario


class ErrorScenario(Scenario):
    def error(self, name):
        word = self.markers.word(name)
        trace = f'Traceback (most recent call last):\n  File "/app/pay.py", line 3, in charge\n    pay("{word}")\nValueError: bad\n{word}\n'
        return {"error_class": "ValueError", "error": f"bad {word}", "detail": trace}

    def kill(self, queue, name, **more):
        queue.enqueue('{"n": 1}')
        return queue.fail(queue.claim(), permanent=True, **self.error(name) | more)

    def mask_existing_data(self):
        queue = self.plain_queue("late")
        self.kill(queue, "late letter")
        queue.replay(self.kill(queue, "late replayed", error_class="Other"))
        self.call("PATCH", queue.path, {"mask": self.mask})

    def run(self):
        with self.pubsub:
            for plant in (self.from_workers, self.from_frameworks, self.from_servicebus, self.from_sources):
                plant()

    def from_workers(self):
        word = self.markers.word
        alerts = [{"kind": "dead_letter", "after_seconds": 0, "url": self.pager.url}, {"kind": "new_group", "url": self.pager.url}]
        queue = self.queue("http", alerts=alerts)
        self.kill(queue, "plain")
        self.kill(queue, "odd", error_class=f"Bad {word('class')}", fingerprint=word("fingerprint"), detail=word("no trace"))
        queue.enqueue("{}", properties={"message_id": "reported"})
        queue.fail(queue.claim(), permanent=True)
        self.call("POST", queue.path + "/errors", {"message_id": "reported", **self.error("late report")})
        self.plain_queue("dlq")
        self.kill(self.queue("target", dead_target={"queue": "dlq"}), "moved")
        redriven = self.queue("redriven")
        self.kill(redriven, "first attempt")
        self.run_job("/redrives", queue="redriven", all=True, sample=0)
        redriven.fail(redriven.claim(), permanent=True, **self.error("second attempt"))

    def from_frameworks(self):
        word = self.markers.word
        self.queue("amqp")
        headers = {"x-exception-message": word("Spring"), "rascal": {"error": {"message": word("Rascal")}},
                   "dead-letter-cause": word("SmallRye"),
                   "NServiceBus.AmazonSQS.Headers": json.dumps({"NServiceBus.ExceptionInfo.Message": word("JSON header")})}
        bodies = [{"n": 1}, {"Exception": word("EasyNetQ"), "Message": "{}", "BasicProperties": {}, "Queue": "q"},
                  {"Headers": {"NServiceBus.ExceptionInfo.Message": word("NServiceBus")}},
                  {"requestContext": {"functionArn": "f", "approximateInvokeCount": 3}, "responsePayload": {"errorMessage": word("Lambda")}}]
        credentials = pika.PlainCredentials("application", self.user)
        with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", self.admin.server.amqp_port, credentials=credentials)) as amqp:
            channel = amqp.channel()
            channel.confirm_delivery()
            for body in bodies:
                channel.basic_publish("", "amqp", json.dumps(body), pika.BasicProperties(headers=headers))
            channel.basic_reject(channel.basic_get("amqp")[0].delivery_tag, requeue=False)

    def from_servicebus(self):
        create_queue(self.admin, "servicebus", mask=self.mask)
        with Connection(self.admin.server, "application", self.user) as amqp:
            amqp.sender("servicebus").send(message(b"{}"))
            amqp.receiver("servicebus").receive().dead_letter(f"Bad {self.markers.word('reason')}", self.markers.word("description"))

    def from_sources(self):
        broker, word = PubSubBroker(self.broker), self.markers.word
        broker.put(broker.dlq, [json.dumps({"log": word("mapped body")})], attributes={"why": word("mapped header")})
        queue, mapping = self.queue("source"), {"header-error": "why", "body-stack-trace": "log"}
        self.call("PUT", "/sources/source", {"url": broker.url, "dead": [broker.dlq], "options": broker.options | mapping})
        eventually(queue.letters)


@pytest.fixture(autouse=True)
def error_scenario(monkeypatch):
    monkeypatch.setattr(marker_search, "Scenario", ErrorScenario)


def test_no_restricted_role_sees_an_error_text(tmp_path):
    scenario, visitors = marker_search.visit(tmp_path, ["error"], marker_search.ROLES)
    for role, visitor in visitors.items():
        assert marker_search.leaks(scenario.markers, visitor) == {}, role


def test_without_the_entry_every_text_is_found(tmp_path):
    scenario, visitors = marker_search.visit(tmp_path, None, ["read"])
    assert set().union(*marker_search.leaks(scenario.markers, visitors["read"]).values()) == set(scenario.markers.forms)
