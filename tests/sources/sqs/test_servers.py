"""The SQS connector against Nixie with signatures, and against ElasticMQ."""
import contextlib
import re
import subprocess
import time
import types

import pytest

from lib import python_library
from lib.client import Client
from lib.collector import QueueBrokerTests, numbered
from lib.elasticmq import elasticmq_jars
from lib.observe import eventually
from lib.server import Server
from lib.sqs_broker import KEY, SECRET, SqsBroker, credentials

TRACE = "Root=1-5f84c7a0-0123456789abcdef01234567"
ATTRIBUTES = {
    "text": {"DataType": "String", "StringValue": "42"},
    "whole": {"DataType": "Number", "StringValue": "42"},
    "price": {"DataType": "Number.euro", "StringValue": "1.5"},
    "image": {"DataType": "Binary.png", "BinaryValue": b"\x00\xff"},
    "bytes": {"DataType": "Binary", "BinaryValue": b"text"},
    "Nixie.ContentType": {"DataType": "String", "StringValue": "text/plain"},
}


class SqsTests(QueueBrokerTests):
    def test_redrive_keeps_the_attributes(self, nixie, broker):
        broker.put(broker.work, ['ü "😀"\n'], MessageAttributes=ATTRIBUTES,
                   MessageSystemAttributes={"AWSTraceHeader": {"DataType": "String", "StringValue": TRACE}})
        original, = broker.fail(1)
        letter, = nixie.collect(1)
        assert letter["headers"]["whole"] == 42
        assert (letter["source"]["offset"], letter["source"]["attempts"]) == (original["MessageId"], None)
        nixie.redrive()
        message, = broker.receive(broker.work, 1)
        assert message["MessageAttributes"].pop("nixie-redrive")
        assert (message["Body"], message["MessageAttributes"]) == (original["Body"], original["MessageAttributes"])
        assert message["Attributes"]["AWSTraceHeader"] == TRACE

    def test_ten_attributes_link_a_second_death_by_message_id(self, nixie, broker):
        ten = {f"a{i}": ATTRIBUTES["text"] for i in range(10)}
        broker.put(broker.work, ["a"], MessageAttributes=ten)
        broker.fail(1)
        first, = nixie.collect(1)
        nixie.redrive()
        nixie.wait(sent=1)
        assert broker.fail(1)[0]["MessageAttributes"].keys() == ten.keys()
        nixie.wait(collected=2)
        assert [(m["id"], m["redrive_count"]) for m in nixie.letters()] == [(first["id"], 1)]

    def test_fifo_redrive_is_ordered_and_not_deduplicated(self, nixie, fifo):
        fifo.put(fifo.work, numbered(3), MessageGroupId="g")
        nixie.add(dead=[fifo.dlq])
        for count in 3, 6, 9:
            messages = fifo.fail(3)
            assert [(m["Body"], m["Attributes"]["MessageGroupId"]) for m in messages] == [(body, "g") for body in numbered(3)]
            nixie.wait(collected=count)
            nixie.redrive()
            nixie.wait(sent=count)

    def test_steady_arrivals_behind_a_sample_do_not_prolong_its_observation(self, nixie, broker):
        """Each arrival follows a departure, so the depth hardly ever rises from one second to the next."""
        broker.put(broker.dlq, ["letter"] * 2)
        nixie.collect(2, observe_seconds=10)
        broker.put(broker.work, ["ahead"] * 200)
        path = f"/redrives/{nixie.redrive(topic=broker.work, sample=1)['id']}"

        def work():
            for arrivals in [0] + [1] * 9:
                broker.consume(broker.work, 1)
                broker.put(broker.work, ["live"] * arrivals)
                time.sleep(0.03)
            return nixie.call("GET", path)["state"] == "stopped"
        eventually(work, 300)
        job = nixie.call("GET", path)
        assert broker.depth(broker.work) > 20 and job["unverified"] == 1 and "has a consumer, but has not drained" in job["stop_reason"]

    def test_a_live_fifo_group_keeps_its_order(self, nixie, fifo):
        fifo.put(fifo.work, numbered(25), MessageGroupId="g")
        nixie.add(live=[fifo.work])
        assert [(m["key"], m["payload"]) for m in nixie.work(25)] == [("g", body) for body in numbered(25)]


class TestNixie(SqsTests):
    @pytest.fixture(scope="class")
    def endpoint(self, tmp_path_factory):
        with Server(tmp_path_factory.mktemp("sqs") / "data", test_clock=False, env={"NIXIE_SQS_KEY": f"{KEY}:{SECRET}"}) as server:
            yield server, SqsBroker.connect(server)

    def test_credentials_are_read_again_and_never_stored(self, nixie, broker):
        nixie.set_secret("aws", credentials("wrong"))
        assert "SignatureDoesNotMatch" in nixie.refusal()
        nixie.call("PUT", "/sources/orders?probe=false", nixie.definition())
        nixie.wait(state="failing")
        nixie.set_secret("aws", credentials())
        broker.put(broker.dlq, ["a"])
        nixie.wait(collected=1)
        assert SECRET not in str(nixie.call("GET", "/sources/orders")) + nixie.server.stderr()
        nixie.server.stop()
        assert not any(SECRET.encode() in path.read_bytes() for path in nixie.server.data.rglob("*") if path.is_file())


class TestElasticMq(SqsTests):
    test_killing_the_broker_loses_nothing = None  # it keeps messages in memory

    @pytest.fixture(scope="class")
    def endpoint(self, tmp_path_factory):
        folder = tmp_path_factory.mktemp("elasticmq")
        config, log = folder / "elasticmq.conf", folder / "log"
        config.write_text('include classpath("application.conf")\nrest-sqs { bind-hostname = "127.0.0.1", bind-port = 0 }\n'
                          'rest-stats.enabled = false\ngenerate-node-address = true\n')
        command = ["setpriv", "--pdeathsig", "KILL", "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
                   f"-Dconfig.file={config}", "-cp", f"{elasticmq_jars()}/*", "org.elasticmq.server.Main"]
        with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
            try:
                eventually(lambda: "started in" in log.read_text() or process.poll() is not None, 240)
                server = types.SimpleNamespace(process=process, port=int(re.search(r"127\.0\.0\.1:([1-9]\d+)", log.read_text())[1]))
                yield server, SqsBroker.connect(server)
            finally:
                process.kill()

    def test_boto3_hook_gives_a_collected_letter_its_cause(self, nixie, broker, tmp_path):
        url = broker.urls[broker.work]
        broker.client.set_queue_attributes(QueueUrl=url, Attributes={"VisibilityTimeout": "1"})
        broker.put(broker.work, ["bad"])
        nixie.add()
        with (python_library.running(*python_library.samples("hooks.md#boto3"), tmp_path / "app", [python_library.install(tmp_path)], nixie.server,
                                     SQS_ENDPOINT=f"http://127.0.0.1:{broker.server.port}", QUEUE_URL=url, **python_library.AWS) as worker,
              contextlib.closing(Client(nixie.server, timeout=120)) as client):
            worker.until(lambda: python_library.causes(client.queue("orders")) == [python_library.SHOP_CAUSE], nixie.letters)
