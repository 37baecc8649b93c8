"""Round trips through the real frameworks: a record fails, is collected, fails again after a redrive, and succeeds after the fix."""
import json
import pathlib
import subprocess

import pytest

from lib import java
from lib.kafka_client import unique
from lib.observe import eventually
from lib.scenario import run_scenario
from lib.server import ROOT
from lib.source_client import SourceClient

TIMEOUT = 240


@pytest.fixture(scope="module")
def classpath(tmp_path_factory):
    return java.compile_folder(pathlib.Path(__file__).parent / "frameworks", tmp_path_factory.mktemp("classes"))


@pytest.fixture
def topics(kafka):
    topic = kafka.create_topic(partitions=2)
    return topic, kafka.create_topic(f"dlq.{topic}", errors_deadletterqueue_group_enable="true")


@pytest.fixture
def round_trip(kafka, topics, classpath, live_client, tmp_path):
    """round_trip(*java_arguments) returns the first dead letter."""
    topic, dlt = topics
    queue = live_client.queue(topic)

    def run(*args):
        kafka.produce(topic, [{"key": key, "value": value, "partition": 1, "headers": [("ref", b"7")]}
                              for key, value in [("a", "good"), ("b", "bad"), ("c", "good")]])
        with java.running(classpath, tmp_path, *args) as output:
            eventually(lambda: len(output()) == 2 and queue.letters(), TIMEOUT)
            [first] = queue.letters()
            assert first["payload"] == "bad"
            assert [first["source"][name] for name in ("topic", "partition", "offset")] == [topic, 1, 1]

            queue.replay(first)
            eventually(lambda: [m["death"]["redrive_count"] for m in queue.letters()] == [1], TIMEOUT)
            [second] = queue.letters()
            assert (second["id"], second["source"]["offset"]) == (first["id"], 1)

            (tmp_path / "fixed").touch()
            queue.replay(second)
            eventually(lambda: len(output()) == 3, TIMEOUT)
            assert output() == ["a good ref", "c good ref", "b bad ref,nixie-redrive"]
        assert queue.letters() == []
        return first

    reply = live_client.put(f"/sources/{topic}", {"url": kafka.url, "dead": [dlt], "allow": [topic]})
    assert reply.status == 201, reply
    yield run
    live_client.delete(f"/sources/{topic}")


def write_properties(path, settings):
    path.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    return path


def test_connect(kafka, topics, round_trip, tmp_path):
    name, converter = unique("sink"), "org.apache.kafka.connect.storage.StringConverter"
    worker = write_properties(tmp_path / "worker.properties", {
        "bootstrap.servers": kafka.bootstrap, "listeners": "http://127.0.0.1:0", "plugin.discovery": "service_load",
        "offset.storage.file.filename": "offsets", "key.converter": converter, "value.converter": converter})
    sink = write_properties(tmp_path / "sink.properties", {
        "name": name, "connector.class": "ReportingSink", "topics": topics[0], "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": topics[1], "errors.deadletterqueue.context.headers.enable": "true"})
    letter = round_trip("org.apache.kafka.connect.cli.ConnectStandalone", worker, sink)
    assert (letter["error_class"], letter["last_error"]) == ("java.lang.IllegalStateException", "cannot handle b")
    assert letter["source"]["consumer"] == name


def test_streams(kafka, topics, round_trip):
    letter = round_trip("StreamsApp", kafka.bootstrap, *topics, unique("app"))
    assert (letter["error_class"], letter["last_error"]) == ("java.lang.IllegalStateException", "cannot handle b")


def test_share_group(kafka, topics, round_trip):
    group = unique("share")
    kafka.configure_group(group, {"share.auto.offset.reset": "earliest", "errors.deadletterqueue.topic.name": topics[1]})
    letter = round_trip("ShareApp", kafka.bootstrap, topics[0], group)
    assert kafka.records(topics[1])[0].value() is None  # only a pointer, so the payload came from the source topic
    assert (letter["last_error"], letter["source"]["consumer"]) == ("Offset rejected by client.", group)


def test_spring_scenario(kafka, start, tmp_path):
    topic, group = kafka.create_topic(partitions=2), unique("billing")
    nixie = SourceClient(start(test_clock=False), url=kafka.url, dead=[kafka.create_topic(f"{topic}-dlt", 2)], allow=[topic], observe_seconds=10)
    nixie.add()
    classes = java.compile_folder(pathlib.Path(__file__).parent / "spring", tmp_path / "classes")

    def produce(count):
        kafka.produce(topic, [{"key": str(n), "value": json.dumps({"number": n, "note": "unknown to the class"}), "partition": n // 2 % 2,
                               "headers": [("__TypeId__", "order")]} for n in range(count)])
        eventually(lambda: all(kafka.committed(group, topic, p) for p in range(2)), TIMEOUT)

    with java.running(classes, tmp_path, f"-Dbrokers={kafka.bootstrap}", f"-Dtopic={topic}", f"-Dgroup={group}", "Orders"):
        letters = run_scenario(nixie, produce, (tmp_path / "fixed").touch, tmp_path / "ledger")
    assert {(m["source"]["consumer"], m["source"]["root_class"]) for m in letters} == {(group, "java.lang.IllegalStateException")}
    assert all(b"unknown to the class" in r.value() and r.headers()[0] == ("__TypeId__", b"order") for r in kafka.records(topic))


def test_spring_demo(kafka):
    done = subprocess.run([ROOT / "examples/demo-kafka/run", kafka.bootstrap], capture_output=True, text=True, timeout=480, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "NumberFormatException" in done.stdout and "negative amount" in done.stdout
    assert "ListenerExecutionFailedException" not in done.stdout
    assert json.loads(done.stdout.splitlines()[-1]) == {
        "produced": 500, "billed_before_fix": 470, "billed_after_redrive": 25, "dead_letters": 5, "missing": 0, "duplicated": 0}
