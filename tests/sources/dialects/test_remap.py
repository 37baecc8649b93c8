import json
import time

from lib.client import FORM, Client
from lib.collector import Collector
from lib.observe import eventually
from lib.source_client import await_catch_up
from lib.storage import compact_past

MAPPING = {"body-topic": "from", "body-error-class": "error.type", "body-error": "error.text", "unwrap": "event"}


def remap(nixie, **members):
    reply = nixie.call("POST", "/sources/orders/remap", members)
    return reply["examined"], reply["changed"], reply["skipped"]


def causes(nixie):
    return sorted((g["title"], g["count"]) for g in nixie.call("GET", "/groups?q=queue:orders")["groups"] if g["count"])


def test_a_changed_mapping_applies_to_stored_letters(nixie, broker):
    count = 250  # more than one step
    broker.put(broker.dlq, [json.dumps({"from": broker.work, "error": {"type": ["Late", "Bad"][n % 2], "text": "no"}, "event": {"n": n}})
                            for n in range(count)])
    before = nixie.collect(count)
    ledger = nixie.call("GET", "/queues/orders")["counts"]
    assert remap(nixie) == (count, 0, 0)
    nixie.add(options=MAPPING)
    assert remap(nixie, dry_run=True) == (count, count, 0)
    assert {m["source"]["topic"] for m in nixie.letters()} == {None}
    assert remap(nixie) == (count, count, 0)

    def check():
        after = nixie.letters()
        assert {(m["source"]["topic"], m["last_error"]) for m in after} == {(broker.work, "no")}
        assert {(m["id"], m["payload"], m["died_at"]) for m in after} == {(m["id"], m["payload"], m["died_at"]) for m in before}
        assert causes(nixie) == [("Bad: no", count // 2), ("Late: no", count // 2)]
        assert nixie.call("GET", "/queues/orders")["counts"] == ledger
        assert remap(nixie) == (count, 0, 0)
    check()
    nixie.server.restart(kill=True)
    check()
    compact_past(nixie.server, Client(nixie.server).get("/backup").json["last_segment"])
    nixie.server.restart()
    check()
    nixie.redrive()
    assert all(json.loads(body).keys() == {"n"} for body in broker.take(broker.work, count))


def test_a_remap_follows_the_default_topic_and_leaves_the_letters_of_a_job(nixie, broker):
    broker.put(broker.dlq, ["a", "b"])
    nixie.collect(2, options={"default-topic": "misspelt"})
    nixie.add(options={"default-topic": broker.work})
    assert remap(nixie) == (2, 2, 0)
    job = nixie.redrive(sample=1)
    broker.take(broker.work, 1)
    nixie.add()
    assert remap(nixie) == (1, 0, 1)
    nixie.call("PATCH", f"/redrives/{job['id']}", {"state": "cancelled"})
    eventually(lambda: remap(nixie) == (1, 1, 0))
    assert [m["source"]["topic"] for m in nixie.letters()] == [None]


def test_an_incident_follows_its_letters(start, tmp_path, broker):
    def set_clock(minutes):
        Client(nixie.server).get("/queues", now=time.strftime(FORM, time.gmtime(time.time() + minutes * 60)))

    def causes_of_incidents(minutes):
        set_clock(minutes)
        return [incident["cause"] for incident in nixie.call("GET", "/queues/orders")["health"].get("incidents", [])]
    nixie = Collector(lambda *flags, **_: start(*flags), tmp_path, broker, "--default.objectives.dead_per_hour=1")
    set_clock(0)
    nixie.add()
    await_catch_up(nixie.server)
    broker.put(broker.dlq, [json.dumps({"error": "no zip"})] * 20)
    nixie.wait(collected=20)
    assert causes_of_incidents(3)
    nixie.add(options={"body-error": "error"})
    assert remap(nixie) == (20, 20, 0)
    [cause] = [g["key"] for g in nixie.call("GET", "/groups?q=queue:orders")["groups"] if g["count"]]
    assert causes_of_incidents(4) == causes_of_incidents(5) == [cause]
