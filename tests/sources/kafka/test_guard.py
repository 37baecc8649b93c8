"""nixie guard with a real broker and consumer. tests/unit/test_guard.c covers the trial logic with many more inputs."""
import json
import os
import pathlib
import re
import select
import socket
import subprocess
import sys

import pytest

from lib.client import Client
from lib.kafka_client import unique
from lib.observe import eventually
from lib.server import NIXIE, environment, run

CONSUMER = pathlib.Path(__file__).with_name("crashing_consumer.py")
KEYS = 4


class Scenario:
    """A topic of two partitions, a source that watches its group, and a guard."""

    def __init__(self, kafka, server, directory):
        self.kafka, self.server, self.directory, self.process = kafka, server, directory, None
        self.topic, self.group = kafka.create_topic(partitions=2, retention_ms=-1), unique("g")
        self.client = Client(server)
        self.queue = self.client.queue("orders")
        definition = {"url": kafka.url, "watch": [self.group], "allow": [self.topic], "options": {"stall-after": "1s"}}
        assert self.client.put("/sources/orders?probe=false", definition).status == 201
        self.args = ["guard", "orders", "--server", f"http://{server.host}:{server.port}", "--topic", self.topic, "--group", self.group,
                     "--journal", directory / "journal"]
        (directory / "processed").touch()

    def produce(self, numbers, partition=0):
        self.kafka.produce(self.topic, [{"key": f"k{n % KEYS}", "value": str(n), "partition": partition, "timestamp": 1000 + n,
                                         "headers": [("ref", b"\xff"), ("ref", None)]} for n in numbers])

    def spawn(self, *args):
        with (self.directory / "log").open("wb") as log:
            self.process = subprocess.Popen([NIXIE, *self.args, *args], cwd=self.directory, env=environment(), stderr=log)

    def start(self, *options, **faults):
        (self.directory / "faults.json").write_text(json.dumps(faults))
        self.spawn("--from-beginning", "--crashes=1", *options, "--", sys.executable, CONSUMER, self.kafka.bootstrap, "{topic}", "{group}")

    def stop(self):
        self.process.terminate()
        assert self.process.wait(120) == 0

    def log(self):
        return (self.directory / "log").read_text()

    def wait_for(self, pattern):
        eventually(lambda: re.search(pattern, self.log(), re.S) or self.process.poll() is not None, 300)
        assert self.process.poll() is None

    def finish(self, end):
        self.wait_for("starting a trial.*starting the consumer")
        eventually(lambda: self.offset() == end, 300)
        self.stop()

    def offset(self, partition=0):
        return self.kafka.committed(self.group, self.topic, partition)

    def dead(self):
        return sorted(int(letter["payload"]) for letter in self.queue.letters())

    def trial_topics(self):
        return set(re.findall(r"nixie-trial-\w+", self.log()))

    def check(self, count, dead=()):
        """Every record is a dead letter or was processed, in the order of its key."""
        assert self.dead() == list(dead)
        processed = dict.fromkeys(map(int, (self.directory / "processed").read_text().split()))
        for key in range(KEYS):
            assert [n for n in processed if n % KEYS == key] == [n for n in range(key, count, KEYS) if n not in dead]
        eventually(lambda: self.trial_topics().isdisjoint(self.kafka.topics()))


@pytest.fixture
def guard(kafka, start, tmp_path):
    scenario = Scenario(kafka, start(test_clock=False), tmp_path)
    yield scenario
    if scenario.process is not None:
        scenario.process.kill()
        scenario.process.wait()
        print(scenario.log())


def test_batch_writer_loses_exactly_the_poison_records(guard):
    guard.produce(range(100))
    guard.start(poison=[37, 38, 80])
    guard.finish(100)
    guard.check(100, dead=[37, 38, 80])
    [letter] = [m for m in guard.queue.letters() if m["payload"] == "37"]
    assert (letter["error_class"], letter["last_error"]) == ("exit 3", "cannot parse record 37")
    assert "at handle()" in json.dumps(guard.queue.attempts(letter))
    assert [letter["source"][name] for name in ("topic", "partition", "offset", "consumer")] == [guard.topic, 0, 37, guard.group]


def test_consumer_that_is_killed_without_leaving_its_group(guard):
    guard.produce(range(4))
    guard.start(poison=[0], abrupt=True)
    guard.finish(4)
    guard.check(4, dead=[0])
    assert guard.queue.letters()[0]["error_class"] == "SIGKILL"


def test_permanent_outage_holds_and_is_reported_as_a_stall(guard):
    guard.produce(range(20))
    guard.start(outage=1000)
    guard.wait_for("partition 0 is on hold: other records crash")
    guard.stop()
    assert (guard.offset(), guard.dead()) == (0, [])
    eventually(lambda: guard.client.get("/sources/orders").json["status"]["stalls"])


def test_outage_that_ends_during_the_trial_keeps_key_order(guard):
    guard.produce(range(20))
    guard.start(outage=2)
    guard.finish(20)
    guard.check(20)


def test_crashes_on_large_batches_condemn_nothing(guard):
    guard.produce(range(70))
    guard.start(batch_max=20)
    guard.finish(70)
    guard.check(70)


def test_rare_commits_give_no_verdict(guard):
    guard.produce(range(100))
    guard.start("--trial-timeout=1", commit_min=100, poison=[37])
    guard.wait_for("on hold: the consumer neither committed nor crashed")
    guard.stop()
    assert (guard.offset(), guard.dead()) == (0, [])


def test_three_random_crashes_on_one_record_condemn_nothing(guard):
    guard.produce(range(10))
    guard.start(unlucky={0: 3})
    guard.finish(10)
    guard.check(10)


def test_killed_guard_resumes_its_trial(guard):
    guard.produce(range(10))
    guard.start(poison=[0], hang_after=2)
    eventually((guard.directory / "hanging").exists, 300)
    assert "in use by another guard" in run(*guard.args, "--", "true").stderr
    consumer, abandoned = os.pidfd_open(int((guard.directory / "pid").read_text())), guard.trial_topics()
    guard.process.kill()
    guard.process.wait()
    assert select.select([consumer], [], [], 60)[0], "the consumer outlived the guard"
    os.close(consumer)
    assert (guard.offset(), guard.dead()) == (0, [])

    guard.start(poison=[0])
    guard.finish(10)
    guard.check(10, dead=[0])
    assert re.findall(r"offering control: offset (\d+)", guard.log()) == ["3", "5"]  # 1 and 2 have passed; 4 has the suspect's key
    eventually(lambda: abandoned.isdisjoint(guard.kafka.topics()))


def test_shutdown_during_the_last_round_is_no_verdict(guard):
    guard.produce(range(4))
    guard.start(poison=[0], hang_after=3)
    eventually((guard.directory / "hanging").exists, 300)
    guard.stop()
    assert (guard.offset(), guard.dead()) == (0, [])
    eventually(lambda: guard.trial_topics().isdisjoint(guard.kafka.topics()))


def test_hourly_limit_survives_a_restart(guard):
    guard.produce(range(4))
    guard.produce(range(4, 8), partition=1)
    for _ in range(2):
        guard.start("--max-per-hour=1", poison=[0, 4])
        guard.wait_for("partition 1 is on hold: --max-per-hour")
        guard.stop()
        assert (guard.offset(0), guard.offset(1), guard.dead()) == (4, None, [0])


def test_offset_stays_if_nixie_cannot_store_the_record(guard):
    guard.produce(range(4))
    with guard.kafka.consumer(guard.group) as other:
        other.subscribe([guard.topic])
        eventually(lambda: other.poll(0.1) is not None)
        (guard.directory / "faults.json").write_text('{"poison": [0]}')
        guard.spawn("--from-beginning", "--", "sh", "-c", f'[ "$NIXIE_TOPIC" != {guard.topic} ] && exec "$@" "$NIXIE_TOPIC" "$NIXIE_GROUP"',
                    "sh", sys.executable, CONSUMER, guard.kafka.bootstrap)
        guard.wait_for("waiting until the group")
        assert guard.log().count("the consumer crashed") == 3 and not guard.trial_topics()
        assert guard.client.delete("/sources/orders").status < 300
    guard.wait_for("on hold: Nixie did not confirm.*starting the consumer")
    guard.stop()
    assert guard.offset() == 0


def test_partition_without_an_offset_is_left_alone(guard):
    guard.produce(range(4))
    guard.spawn("--crashes=1", "--", "false")
    guard.wait_for("on hold: the group has no valid offset")
    guard.stop()
    assert guard.offset() is None


def test_startup(guard):
    for args, code, text in [(["--", "/nonexistent"], 1, "cannot start"), (["--group=other", "--", "true"], 2, "--watch other"),
                             (["--topic=other", "--", "true"], 2, "--allow other"), (["--group=", "--", "true"], 2, "required")]:
        done = run(*guard.args, *args)
        assert done.returncode == code and text in done.stderr, done

    with socket.socket() as closed:  # the consumer runs without Nixie
        closed.bind(("127.0.0.1", 0))
        done = run(*guard.args, f"--server=http://127.0.0.1:{closed.getsockname()[1]}",
                   "--", "sh", "-c", "echo {topic}/{group} $NIXIE_TOKEN", env={"NIXIE_TOKEN": "a-long-enough-admin-token"})
    assert (done.returncode, done.stdout) == (0, f"{guard.topic}/{guard.group}\n")

    (guard.directory / "journal/journal.json").write_text("{")
    done = run(*guard.args, "--", "true")
    assert done.returncode == 1 and "damaged" in done.stderr
