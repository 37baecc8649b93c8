"""--watch and nixie source skip."""
import contextlib
import json

import pytest
from confluent_kafka import Producer

from lib.alert_receiver import Receiver
from lib.alerting import bodies
from lib.client import Client, at
from lib.kafka_client import TIMEOUT, unique
from lib.kafka_source import KafkaSource, spring
from lib.observe import eventually, findings, metric
from lib.server import run
from lib.webhooks import Endpoint

HEADERS = [("ref", b"\xff"), ("ref", None)]


class StuckGroup:
    """A watched group at offset 2 of ten records in partition 1."""

    def __init__(self, kafka, server):
        self.kafka, self.server = kafka, server
        self.topic, self.group = kafka.create_topic(partitions=2), unique("g")
        kafka.produce(self.topic, [{"key": f"k{n}", "value": f"record {n}", "headers": HEADERS, "partition": 1} for n in range(10)])
        self.commit(2)
        done = self.source("add", kafka.url, "--watch", self.group, "--allow", self.topic, "--option", "stall-after=1s")
        assert done.returncode == 0 and "for 1 of the allowed partitions" in done.stdout, done

    @property
    def queue(self):
        return Client(self.server, timeout=TIMEOUT).queue("orders")

    def cli(self, *args):
        return run(*args, "--server", f"http://{self.server.host}:{self.server.port}", timeout=TIMEOUT)

    def source(self, action, *args):
        return self.cli("source", action, "orders", *args)

    def skip(self, *args):
        return self.source("skip", "--group", self.group, "--topic", self.topic, "--partition=1", *args)

    def stalls(self):
        return [(s["partition"], s["offset"], s["lag"]) for s in self.queue.client.get("/sources/orders").json["status"]["stalls"]]

    def commit(self, offset, partition=1):
        self.kafka.commit(self.group, self.topic, offset, partition)

    def state(self, partition=1):
        """Returns the committed offset and the offsets of the dead letters."""
        return self.kafka.committed(self.group, self.topic, partition), sorted(m["source"]["offset"] for m in self.queue.letters())

    def transact(self, *outcomes):
        """Writes one record to partition 0 per transaction."""
        producer = Producer({**self.kafka.config, "transactional.id": unique()})
        producer.init_transactions(TIMEOUT)
        for outcome in outcomes:
            producer.begin_transaction()
            producer.produce(self.topic, outcome, partition=0)
            producer.flush(TIMEOUT)
            getattr(producer, f"{outcome}_transaction")(TIMEOUT)
        eventually(lambda: self.kafka.end_offset(self.topic) == 2 * len(outcomes))


@pytest.fixture
def stuck(kafka, start):
    return StuckGroup(kafka, start("--alerts-private", test_clock=False))


def test_stall_shows_its_records_and_ends_with_the_lag(stuck):
    eventually(lambda: stuck.stalls() == [(1, 2, 8)])
    [stall] = json.loads(stuck.source("stalls", "-o", "json").stdout)
    assert (stall["group"], stall["topic"]) == (stuck.group, stuck.topic)
    assert stall["records"] == [{"offset": n, "bytes": 8, "key": f"k{n}", "value": f"record {n}"} for n in range(2, 7)]
    assert "record 6" in stuck.source("stalls", "-o", "table").stdout
    assert stuck.state() == (2, [])
    stuck.commit(10)
    eventually(lambda: stuck.stalls() == [])


def test_stall_raises_an_alert_without_record_contents(stuck):
    with contextlib.closing(Receiver()) as receiver:
        stuck.queue.put(alerts=[{"kind": "consumer_stalled", "url": receiver.url}])
        eventually(lambda: receiver.got)
    body = receiver.got[0][1]
    assert json.loads(body)["causes"] == [{"group": stuck.group, "topic": stuck.topic, "partition": 1, "offset": 2, "lag": 8}]
    assert b"record 2" not in body
    eventually(lambda: metric(stuck.queue.client, 'nixie_source_stalled_partitions{source="orders",kind="kafka"}') == 1)
    eventually(lambda: "D64" in findings(stuck.queue.client))


def test_a_lasting_stall_pages_once_although_the_server_restarts(kafka, start):
    def wait(*steps):
        for step in steps:
            clock.append(clock[-1] + step)
            for _ in range(2):
                Client(server, now=at(clock[-1])).get("/queues")

    def states():
        return [(body["problem"], body["state"]) for body in bodies(pager) if body.get("problem") == "source_stall"]

    with Endpoint(200) as pager:
        server, clock = start("--pager", f"json:{pager.url}"), [0]
        wait(0)
        stuck = StuckGroup(kafka, server)
        eventually(stuck.stalls)
        wait(10, 310)
        eventually(states)
        eventually(lambda: Client(server).queue("nixie.alerts").counts()["processing"] == 0)  # or the call is repeated
        server.restart()
        wait(1, 70, 70)
        eventually(stuck.stalls)
        wait(10, 310)
        assert states() == [("source_stall", "failing")]
        stuck.commit(10)
        eventually(lambda: wait(70) or len(states()) == 2)
        assert states()[1] == ("source_stall", "healthy")


def test_offset_stays_if_the_records_cannot_be_stored_whole(kafka, start):
    stuck = StuckGroup(kafka, start("--segment-bytes=1M", "--data-max-bytes=16M", "--payload-max=64K", test_clock=False))
    kafka.produce(stuck.topic, [{"value": bytes(900_000), "partition": 0}])
    stuck.commit(0, partition=0)
    assert "cannot be stored whole" in stuck.skip("--partition=0", "--yes").stderr
    assert stuck.state(partition=0) == (0, [])

    client = stuck.queue.client
    eventually(lambda: client.post("/queues/filler/messages", [{"payload": "x" * 50_000}] * 4).status == 507)
    kafka.produce(stuck.topic, [{"value": bytes(400_000), "partition": 1}])
    stuck.commit(10)
    assert "cannot store the records" in stuck.skip("--yes").stderr
    assert stuck.state() == (10, [])


def test_transaction_gaps_are_neither_records_nor_a_stall(stuck):
    stuck.transact("commit", "abort", "commit", "abort")
    stuck.commit(0, partition=0)
    assert stuck.skip("--partition=0", "--count=9", "--yes").returncode == 0
    assert stuck.state(partition=0) == (5, [0, 4])
    stuck.commit(3)  # this later stall shows that the watcher has had enough time
    eventually(lambda: (1, 3, 7) in stuck.stalls())
    assert stuck.stalls() == [(1, 3, 7)]


def test_skipped_records_survive_a_kill_and_can_be_redriven(stuck, kafka):
    assert stuck.skip("--count=2", "--reason=bad schema", "--yes").returncode == 0
    stuck.server.restart(kill=True)
    assert stuck.state() == (4, [2, 3])
    [letter] = [m for m in stuck.queue.letters() if m["payload"] == "record 2"]
    assert (letter["error_class"], letter["last_error"], letter["source"]["consumer"]) == ("Skipped", "bad schema", stuck.group)

    stuck.commit(2)  # as if the server had died between storing the records and moving the offset
    assert stuck.skip("--count=3", "--yes").returncode == 0
    assert stuck.state() == (5, [2, 3, 4])

    stuck.queue.replay(letter)
    eventually(lambda: kafka.end_offset(stuck.topic, 1) == 11)
    sent = kafka.records(stuck.topic)[-1]
    assert (sent.key(), sent.value(), sent.headers()[:-1]) == (b"k2", b"record 2", HEADERS)
    stuck.commit(10)
    assert stuck.skip("--yes").returncode == 0
    assert [m["death"]["redrive_count"] for m in stuck.queue.letters() if m["death"]["redrive_count"]] == [1]


def test_simple_class_name_matches_only_letters_of_a_source(stuck):
    queue, failure = stuck.queue, {"error_class": "java.io.IOException"}
    request = {"group": stuck.group, "topic": stuck.topic, "partition": 1, "offsets": [2], **failure}
    assert queue.client.post("/sources/orders/skip", request).status == 200
    plain = queue.client.queue("plain")
    plain.enqueue()
    plain.fail(plain.claim(), permanent=True, **failure)
    for term, counts in [("error:IOException", [1, 0]), ("-error:IOException", [0, 1]), ("error:java.io.IOException", [1, 1]),
                         ("error:Exception", [0, 0])]:
        assert [len(q.letters(term)) for q in (queue, plain)] == [len(q.groups(term)) for q in (queue, plain)] == counts


def test_active_group_can_be_previewed_but_not_moved(stuck, kafka):
    with kafka.consumer(stuck.group) as member:
        member.subscribe([stuck.topic])
        eventually(lambda: member.poll(0.1) is not None)
        assert "record 2" in stuck.skip("--dry-run").stdout
        done = stuck.skip("--yes")
    assert done.returncode == 5 and "active members" in done.stderr
    assert stuck.state() == (2, [])


def test_refused_requests_change_nothing(stuck):
    assert stuck.skip().returncode == 2  # not confirmed
    assert stuck.skip("--offset=1", "--yes").returncode == 5
    valid = {"group": stuck.group, "topic": stuck.topic, "partition": 1, "offsets": [2]}
    for change, text in [({"offsets": [3]}, "start at offset 2"), ({"offsets": [2, 4]}, "next records"),
                         ({"offsets": list(range(2, 11))}, "next records"), ({"group": unique()}, "no committed offset"),
                         ({"topic": "other"}, "does not allow")]:
        reply = stuck.queue.client.post("/sources/orders/skip", valid | change)
        assert reply.status == 409 and text in reply.json["detail"], reply
    invalid = [("offsets", []), ("offsets", ["2"]), ("offsets", [2] * 1001), ("group", "a\0b"), ("group", None), ("topic", ""),
               ("partition", -1), ("partition", None), ("dryrun", True), ("error", 1)]
    for body, fields in [({}, list(valid)), *((valid | {name: value}, [name]) for name, value in invalid)]:
        reply = stuck.queue.client.post("/sources/orders/skip", body)
        assert reply.status == 422 and [error["field"] for error in reply.json["errors"]] == fields, reply
    assert stuck.state() == (2, [])
    assert "requires allow" in stuck.source("add", stuck.kafka.url, "--watch=g", "--dry-run").stderr
    assert "at least 1s" in stuck.source("add", stuck.kafka.url, "--watch=g", "--allow=t", "--option=stall-after=x", "--dry-run").stderr


def test_previews_are_masked(stuck, kafka):
    stuck.queue.put(mask=["payload.card"])
    values = ['{"id":1,"card":"secret"}', json.dumps({"card": "secret", "long": "x" * 300}), b"\xffsecret", None]
    kafka.produce(stuck.topic, [{"value": value, "partition": 1} for value in values])
    stuck.commit(10)
    eventually(lambda: stuck.stalls() == [(1, 10, 4)])
    [stall] = stuck.queue.client.get("/sources").json["sources"][0]["status"]["stalls"]
    for records in stall["records"], json.loads(stuck.skip("--count=4", "--dry-run", "--json").stdout):
        assert [record["value"] for record in records] == ['{"id":1,"card":"[masked]"}', "[masked]", "[masked]", None]


def test_the_key_of_a_preview_does_not_repeat_a_masked_value(stuck, kafka):
    stuck.queue.put(mask=["payload.card"])
    short, truncated = '{"card":"secret"}', json.dumps({"long": "x" * 300, "card": "secret"})
    records = [("secret", short), ("secret", truncated), ("plain", short), (None, short)]
    kafka.produce(stuck.topic, [{"key": key, "value": value, "partition": 1} for key, value in records])
    stuck.commit(10)
    eventually(lambda: stuck.stalls() == [(1, 10, 4)])
    [stall] = stuck.queue.client.get("/sources").json["sources"][0]["status"]["stalls"]
    assert [record["key"] for record in stall["records"]] == ["[masked]", "[masked]", "plain", None]


def test_stalls_fails_if_no_group_is_being_watched(stuck, kafka):
    for change, reason in [(["pause"], "paused"), (["add", kafka.url, "--allow=t", "--replace"], "without --watch")]:
        assert stuck.source(*change).returncode == 0
        done = stuck.source("stalls")
        assert done.returncode == 5 and reason in done.stderr


def test_redrive_explains_a_refusal_and_claims_no_success(stuck):
    assert stuck.skip("--yes").returncode == 0
    done = stuck.cli("redrive", "orders", "--all", "--topic=other", "--yes")
    assert done.returncode == 5 and "allow" in done.stderr, done
    assert stuck.queue.client.post("/redrives", {"queue": "orders", "all": True}).status < 300
    assert "not returned" in stuck.cli("jobs", "-o", "table").stdout


def test_retry_and_order_advice_is_given_only_for_live_topics(stuck, kafka):
    assert "D04" not in findings(stuck.queue.client)
    live = [kafka.url, "--live", unique(), "--replace"]
    assert "order per key" in stuck.source("add", *live).stdout
    assert "D04" in findings(stuck.queue.client)
    done = stuck.cli("source", "add", "new", *live)
    assert done.returncode == 0 and "order per key" not in done.stdout


def test_skipped_record_is_not_read_as_a_dead_letter_of_a_framework(kafka, start):
    topic, group = kafka.create_topic(), unique("g")
    kafka.produce(topic, [{"value": '{"event": 1}', "headers": spring("elsewhere", 7)}, '{"event": 2}'])
    kafka.commit(group, topic, 0)
    source = KafkaSource(start(test_clock=False), kafka, options={"unwrap": "event"}, allow=[topic]).add()
    source.call("POST", source.path + "/skip", {"group": group, "topic": topic, "partition": 0, "offsets": [0, 1]})
    assert [(m["error_class"], m["source"]["topic"], m["source"]["offset"]) for m in source.letters(2)] == [("Skipped", topic, n) for n in (0, 1)]
    source.wait_job(source.redrive(), sent=2)
    records = kafka.records(topic)
    assert [(r.value(), r.headers()[:-1]) for r in records[2:]] == [(r.value(), r.headers() or []) for r in records[:2]]


def test_record_is_stored_again_if_its_earlier_letter_was_discarded(stuck):
    assert stuck.skip("--yes").returncode == 0
    [letter] = stuck.queue.letters()
    assert stuck.cli("discard", "orders", str(letter["id"]), "--why", "other").returncode == 0
    stuck.commit(2)
    assert stuck.skip("--yes").returncode == 0
    assert stuck.state() == (3, [2])


@pytest.mark.parametrize("failure, share", [({}, None), ({"error_class": "SIGSEGV"}, 1)], ids=["operator", "guard"])
def test_only_a_skip_with_an_error_class_counts_for_the_health(stuck, failure, share):
    client = stuck.queue.client
    request = {"group": stuck.group, "topic": stuck.topic, "partition": 1, "offsets": [2], **failure}
    assert client.post("/sources/orders/skip", request).status == 200
    [orders] = [queue for queue in client.get("/queues?objectives=true").json["queues"] if queue["queue"] == "orders"]
    assert orders["objectives"]["dead_share_last_hour"] == share
