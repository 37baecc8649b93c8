"""The behavior that all sources share, with Kafka as the broker."""
import json
import socket

import pytest

from lib.client import Client
from lib.cluster import Cluster, wait_until
from lib.kafka_client import unique
from lib.server import Server, run

OPTIONS = {"header-topic": "from", "header-error-class": "class", "originals": "none"}


def eventually(condition):
    wait_until(condition, "the source did not get there", timeout=120)


class Source:
    """A topic, its dead-letter topic, and the source and queue of the topic's name."""

    def __init__(self, server, kafka):
        self.server, self.kafka = server, kafka
        self.name = kafka.create_topic()
        self.dlt = kafka.create_topic(self.name + "-dlt")
        self.path = f"/sources/{self.name}"

    @property
    def client(self):
        return Client(self.server, timeout=120)

    @property
    def queue(self):
        return self.client.queue(self.name)

    def put(self, **members):
        body = {"url": self.kafka.url, "dead": [self.dlt], "allow": [self.name], "options": OPTIONS, "observe_seconds": 1, **members}
        reply = self.client.put(self.path + "?probe=false", body)
        assert reply.status in (200, 201), reply

    def cli(self, *args, expect=0, **more):
        done = run("--server", f"http://{self.server.host}:{self.server.port}", *args, timeout=120, **more)
        assert done.returncode == expect, done
        self.stderr = done.stderr
        return done.stdout

    def status(self):
        return self.client.get(self.path).json["status"]

    def fail(self, values, topic=None):
        self.kafka.produce(self.dlt, [{"value": v, "headers": [("from", topic or self.name), ("class", "Timeout")]} for v in values])

    def fail_again(self, records):
        headers = [("from", self.name), ("class", "StillBroken")]
        self.kafka.produce(self.dlt, [{"value": r.value(), "headers": r.headers() + headers} for r in records])

    def letters(self, count):
        eventually(lambda: self.queue.counts()["dead"] >= count)
        letters = sorted(self.queue.letters(), key=lambda m: m["id"])
        assert len(letters) == count
        return letters

    def sent(self, count):
        eventually(lambda: self.kafka.end_offset(self.name) >= count)
        return self.kafka.records(self.name)

    def redrive(self, **members):
        return self.client.post("/redrives", {"queue": self.name, "all": True, **members}).json

    def wait_for_job(self, job, state):
        path = f"/redrives/{job['id']}"
        eventually(lambda: self.client.get(path).json["state"] == state)
        return self.client.get(path).json


@pytest.fixture
def source(start, kafka):
    return Source(start(test_clock=False), kafka)


def test_commands_manage_a_source_and_are_audited(source):
    source.fail([b"a"])
    add = ("source", "add", source.name, source.kafka.url, "--dead", source.dlt, "--option", "header-topic=from", "-o", "table")
    found = source.cli(*add, "--dry-run")
    assert f"{source.dlt} (1 record)" in found and "does not remove" in found and "Without `allow`" in found
    assert source.client.get(source.path).status == source.client.get(f"/queues/{source.name}").status == 404
    source.cli(*add)
    source.letters(1)
    source.cli(*add, "--allow", "x", expect=5)
    source.cli("source", "pause", source.name)
    source.cli(*add, "--allow", "x", "--replace")
    source.server.restart()
    assert "paused" in source.cli("source", "list", "-o", "table")
    source.fail([b"b"])
    assert json.loads(source.cli("source", "show", source.name))["status"]["collected"] == 0
    source.cli("source", "resume", source.name)
    source.letters(2)
    source.cli("source", "remove", source.name)
    source.cli("source", "show", source.name, expect=4)
    source.letters(2)
    entries = source.client.get("/audit?action=source").json["entries"]
    assert [e["result"] for e in sorted(entries, key=lambda e: e["number"])] == ["added", "paused", "changed", "resumed", "removed"]


@pytest.mark.parametrize("members, field", [
    ({"url": "ftp://127.0.0.1"}, "url"), ({"url": "kafka://user:hunter2@127.0.0.1"}, "url"), ({"dead": []}, "dead"),
    ({"dead": "a"}, "dead"), ({"dead": ["a\0"]}, "dead"), ({"live": ["a"]}, "live"), ({"dlt": "b"}, "dlt"), ({"backlog": 0}, "backlog"),
    ({"options": {"typo": "1"}}, "options.typo"), ({"options": {"password": "../hunter2"}}, "options.password"),
    ({"options": {"start": 1}}, "options.start"), ({"allow": ["a" * 255] * 64}, "body"), ({"typo": 1}, "typo")])
def test_an_invalid_definition_is_refused(live_client, kafka, members, field):
    reply = live_client.put("/sources/invalid?probe=false&dry_run=true", {"url": kafka.url, "dead": ["a"], **members})
    assert reply.status == 422 and reply.json["errors"][0]["field"] == field and b"hunter2" not in reply.body


def test_dump_export_apply_and_import_move_a_source(source, start, tmp_path):
    headers = [("h", b"\xff"), ("h", None)]
    source.kafka.produce(source.dlt, [{"key": b"\xfe" * 300, "value": None, "headers": [*headers, ("from", source.name)]}])
    source.put()
    [letter] = source.letters(1)
    source.put(dead=[])
    (tmp_path / "dump").write_text(source.cli("dump"))
    (tmp_path / "letters").write_text(source.cli("export", source.name))
    source.server = start(test_clock=False)
    assert f"source {source.name}: new" in source.cli("apply", tmp_path / "dump", "--yes", "-o", "table")
    assert source.cli("apply", tmp_path / "dump", "-o", "table") == ""
    source.cli("import", tmp_path / "letters", "--yes")
    assert source.letters(1)[0]["source"] == letter["source"]
    source.queue.replay(letter)
    [record] = source.sent(1)
    assert (record.key(), record.value(), record.headers()[:2]) == (b"\xfe" * 300, None, headers)


def test_a_redrive_reports_not_returned_and_never_succeeded(source):
    source.fail([b'{"n":1}', b'{"n":2}', b'{"n":3}'])
    source.put()
    letters = source.letters(3)
    source.queue.edit(letters[0], payload="edited")
    source.sent(1)
    source.cli("redrive", source.name, "payload.n:2", "--set", "payload.n=20", "--yes", expect=3)
    summary = source.cli("redrive", source.name, f"topic:{source.name}", "edited:no", "--yes", "-o", "table", expect=3)
    assert "a proof needs commits to Kafka" in summary + source.stderr
    assert "1 sent and not returned" in summary and "succeeded" not in summary
    assert "No consumer group" in source.stderr and "no longer" not in source.stderr
    assert [r.value() for r in source.sent(3)] == [b"edited", b'{"n":20}', b'{"n":3}']
    shown = source.cli("show", source.name, letters[2]["id"]) + source.cli("audit")
    assert "not_returned" in shown and "succeeded" not in shown
    path = f"/queues/{source.name}"
    eventually(lambda: source.client.call("GET", path).json["counts"].get("not_returned") == 3)
    assert source.client.call("GET", path).json["counts"]["succeeded"] == 0
    assert not any(json.loads(source.cli("stats", source.name, "-o", "json"))["successes"])
    [balance] = json.loads(source.cli("balance", source.name, "-o", "json"))
    assert (balance["succeeded_total"], balance["moved_out"], balance["holds"]) == (0, 3, True)
    metrics = [line for line in source.client.call("GET", "/metrics").body.decode().splitlines() if source.name in line]
    assert f'nixie_queue_messages{{queue="{source.name}",state="not_returned"}} 3' in metrics
    assert {line.split()[-1] for line in metrics if "succeeded" in line} == {"0"}


def test_second_deaths_stop_the_sample_and_count_towards_the_limit(source):
    source.queue.put(redrive_limit=1)
    source.fail([b"%d" % n for n in range(6)])
    source.put(observe_seconds=3600)
    ids = [m["id"] for m in source.letters(6)]
    job = source.redrive(sample=2, stop_if=0.6)
    records = source.sent(2)
    eventually(lambda: source.status()["unsent"] == 0)
    source.server.restart(kill=True)
    assert source.queue.claim() is None
    source.queue.act(ids[0], "succeed", expect=409)
    source.fail_again(records)
    assert source.wait_for_job(job, "stopped")["died_again"] == 2
    assert [(m["id"], m["error_class"]) for m in source.letters(6)] == list(zip(ids, ["StillBroken"] * 2 + ["Timeout"] * 4, strict=True))
    source.queue.replay(ids[0], expect=409)
    assert source.kafka.end_offset(source.name) == 2


def test_only_allowed_topics_receive_letters(source):
    source.fail([b"forged"], topic="payroll")
    source.kafka.produce(source.dlt, [b"no origin"])
    source.put()
    for letter in source.letters(2):
        source.queue.replay(letter, expect=409)
        source.queue.edit(letter, payload="x", expect=409)
    for members in ({}, {"topic": "payroll"}, {"force": True}):
        plan = source.redrive(dry_run=True, **members)
        assert plan["skipped_by"] == {"unsendable": 2} and "`allow`" in plan["warnings"][0]["message"]
        assert source.wait_for_job(source.redrive(**members), "done")["sent"] == 0
    source.client.queue("local").put()
    source.redrive(all=False, filter="topic:payroll", to="local")
    assert source.client.queue("local").claim(wait_seconds=20)["payload"] == "forged"
    source.cli("redrive", source.name, "--all", "--topic", source.name, "--yes", "--without-evidence")
    assert [r.value() for r in source.sent(1)] == [b"no origin"]


def test_a_paused_queue_sends_only_a_sample_that_bypasses_the_pause(source):
    source.fail([b"a", b"b"])
    source.put()
    source.letters(2)
    source.queue.pause()
    job = source.redrive(sample=1, bypass_pause=True)
    eventually(lambda: source.client.get(f"/redrives/{job['id']}").json["not_returned"] == 1)
    assert [r.value() for r in source.sent(1)] == [b"a"]


def test_removing_a_source_returns_its_unsent_letters(source):
    source.fail([b"a"])
    source.put()
    [letter] = source.letters(1)
    source.client.post(source.path + "/pause")
    assert source.queue.replay(letter)["status"] == "sending"
    source.client.delete(source.path)
    [letter] = source.letters(1)
    assert (letter["error_class"], letter["death"]["redrive_count"]) == ("Timeout", 0)


def test_outbound_off_defers_reading_and_sending(source, start):
    source.fail([b"a"])
    source.put()
    [letter] = source.letters(1)
    source.server.stop()
    source.fail([b"b"])
    source.server = start("--outbound", "off", data=source.server.data, test_clock=False)
    source.queue.replay(letter)
    assert source.client.put(source.path, {"url": source.kafka.url, "dead": [source.dlt]}).status == 409
    assert source.kafka.records(source.name) == []
    assert [source.status()[name] for name in ("state", "collected", "unsent")] == ["disabled", 0, 1]
    source.server.stop()
    source.server = start(data=source.server.data, test_clock=False)
    assert source.sent(1)[0].value() == b"a" and source.letters(1)[0]["payload"] == "b"


@pytest.mark.parametrize("method", ["backup", "salvage"])
def test_a_copy_of_the_data_keeps_positions_and_unsent_letters(source, start, tmp_path, method):
    source.fail([b"a"])
    source.put()
    [letter] = source.letters(1)
    source.client.post(source.path + "/pause")
    assert source.redrive(dry_run=True)["warnings"][-1]["code"] == "paused"
    source.queue.replay(letter)
    source.cli("backup", tmp_path / "backup")
    source.server.stop()
    command = ("restore", tmp_path / "backup") if method == "backup" else ("log", "salvage", source.server.data)
    assert run(*command, tmp_path / "copy", timeout=120).returncode == 0
    source.fail([b"b"])
    source.server = start(data=tmp_path / "copy", test_clock=False)
    assert source.status()["state"] == "disabled"
    source.client.post("/clock/release")
    assert source.status()["state"] == "paused"
    source.put(group=unique())
    source.client.post(source.path + "/resume")
    assert source.sent(1)[0].value() == b"a" and source.letters(1)[0]["payload"] == "b"


def test_a_write_back_survives_a_missing_topic_and_a_kill(source):
    dlt = unique()
    source.kafka.produce(source.name, [b"a", b"b", b"c"])
    source.put(dead=[], live=[source.name], group=unique(), dlt=dlt, backlog=2, options={"start": "earliest"})
    eventually(lambda: source.status()["state"] == "full")
    assert source.queue.counts()["pending"] == 2
    source.queue.fail(source.queue.claim(), permanent=True)
    eventually(lambda: source.status()["state"] == "failing")
    source.server.kill()
    source.kafka.create_topic(dlt)
    source.server.start()
    eventually(lambda: source.kafka.end_offset(dlt) > 0)
    source.queue.fail(source.queue.claim(), permanent=True)
    eventually(lambda: source.kafka.end_offset(dlt) > 1)
    assert [r.value() for r in source.kafka.records(dlt)] == [b"a", b"b"]


def test_a_hung_broker_delays_no_other_source(source):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        body = {"url": f"kafka://127.0.0.1:{silent.getsockname()[1]}", "dead": ["a"]}
        assert source.client.put("/sources/hung?probe=false", body).status == 201
        source.fail([b"a"])
        source.put()
        source.queue.replay(source.letters(1)[0])
        source.sent(1)
        source.server.stop()


@pytest.mark.parametrize("limit, count, size", [(("--data-max-bytes", "8M"), 1000, 10000), (("--memory-max", "4M"), 20000, 1)])
def test_a_full_server_stops_reading_and_loses_nothing(kafka, tmp_path, limit, count, size):
    with Server(tmp_path / "data", "--segment-bytes", "1M", "--payload-max", "64K", *limit, test_clock=False) as server:
        source = Source(server, kafka)
        source.fail([b"x" * size] * count)
        source.put()
        eventually(lambda: source.status()["state"] == "full" and source.status()["collected"] > 0)
        assert source.status()["collected"] < count

        def is_drained():
            if source.queue.counts()["dead"] > 0:
                source.cli("purge", source.name, "--reason", "test", "--confirm", source.name)
            return source.status()["collected"] >= count
        eventually(is_drained)
        assert source.status()["collected"] == count


def test_kills_neither_lose_nor_duplicate_letters(source):
    source.put()
    for first in range(0, 3000, 1000):
        source.fail([b"%d" % n for n in range(first, first + 1000)])
        eventually(lambda first=first: source.queue.counts()["dead"] > first)
        source.server.restart(kill=True)
    assert [m["payload"] for m in source.letters(3000)] == [str(n) for n in range(3000)]
    job = source.redrive(sample=0, rate=2000)
    source.sent(1)
    source.server.restart(kill=True)
    assert source.wait_for_job(job, "done")["not_returned"] == 3000
    assert {int(r.value()) for r in source.sent(3000)} == set(range(3000))


def test_a_new_leader_continues_from_the_stored_position(kafka, tmp_path):
    cluster = Cluster(tmp_path, kafka, unique(), nodes=2)
    cluster.init()
    try:
        source = Source(cluster.start().leader(), kafka)
        source.fail([b"%d" % n for n in range(500)])
        source.put(observe_seconds=3600)
        eventually(lambda: source.queue.counts()["dead"] > 0)
        first = min(m["id"] for m in source.queue.letters())
        source.queue.replay(first)
        source.fail([b"%d" % n for n in range(500, 1000)])
        source.server.kill()
        source.server = cluster.wait_for_leader(other_than=source.server)
        cluster.wait_for_answer()
        source.fail_again(source.sent(1)[:1])
        letters = source.letters(1000)
        assert [m["payload"] for m in letters] == [str(n) for n in range(1000)] and letters[0]["error_class"] == "StillBroken"
    finally:
        cluster.stop()
