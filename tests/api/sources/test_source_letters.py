"""Checking, sending, returning and recalling the letters that a source collected."""
import contextlib
import datetime
import json
import time

import pika
import pytest

from lib.access import SERVER_TOKEN, grant
from lib.client import Client, encode
from lib.observe import eventually
from lib.source_client import SourceClient
from lib.sqs_source import SqsSource


@pytest.fixture
def nixie(start, tmp_path, live):
    return SqsSource(start, tmp_path, live)


def act(nixie, id, verb, **members):
    return nixie.request("POST", f"/queues/orders/messages/{id}/{verb}", members)


def found(nixie, query):
    return sorted(letter["id"] for letter in nixie.call("GET", f"/dead?q={encode(query)}")["letters"])


def test_redrive_replay_and_edit_share_one_check(nixie):
    id, = nixie.fill(1)
    nixie.call("POST", "/sources/orders/pause")
    for topic, more in ((nixie.broker.work, {}), ("missing", {"topic": "missing"})):
        plan = nixie.redrive(dry_run=True, **more)
        assert [(t["name"], t["letters"]) for t in plan["topics"]] == [(topic, 1)]
        assert "paused" in [warning["code"] for warning in plan["warnings"]]
        for verb, change in (("replay", {}), ("edit", {"payload": "new"})):
            check = act(nixie, id, verb, dry_run=True, **change, **more).json
            assert check == {"dry_run": True, "id": id, "outbound": True, "topics": plan["topics"], "warnings": plan["warnings"]}
    assert any("missing" in finding["message"] for finding in plan["topics"][0]["findings"])
    assert nixie.message(id)["status"] == "dead" and found(nixie, "edited:no") == [id]


def test_a_dry_run_refuses_what_the_send_would_refuse(nixie):
    id, = nixie.fill(1, allow=["other"])
    for verb, change in (("replay", {}), ("edit", {"payload": "new"})):
        for members in ({}, {"topic": "forbidden"}):
            real, dry = (act(nixie, id, verb, dry_run=is_dry_run, **change, **members) for is_dry_run in (False, True))
            assert real.status == dry.status == 409 and real.json["detail"] == dry.json["detail"]
    assert act(nixie, id + 1, "replay", dry_run=True).status == 404


def test_the_dry_run_of_an_ordinary_letter(client, queue):
    path = f"/queues/{queue.name}/messages/{queue.dead()['id']}"
    assert client.post(path + "/replay", {"dry_run": True}).json.items() >= {"outbound": False, "warnings": []}.items()
    assert client.post(path + "/replay", {"topic": "orders"}).status == 409
    assert client.post(path + "/replay").status == 200
    assert client.post(path + "/replay", {"dry_run": True}).status == 409


def test_replay_and_edit_send_to_a_chosen_topic(nixie):
    first, second = nixie.fill(2)
    other = nixie.broker.declare(nixie.broker.work + "-other")
    assert act(nixie, first, "replay", topic=other).status == 200
    eventually(lambda: nixie.message(first)["status"] == "not_returned")
    assert act(nixie, first, "replay", topic=other).status == 200
    assert act(nixie, second, "edit", topic=other, patch=[{"op": "set", "path": "payload.n", "value": 7}]).status == 201
    assert sorted(nixie.broker.take(other, 3)) == sorted([nixie.message(first)["payload"]] * 2 + ['{"n": 7}'])
    assert nixie.broker.depth(nixie.broker.work) == 0


def test_a_forced_replay_sends_an_observed_letter_to_another_topic(nixie):
    id, = nixie.fill(1, observe_seconds=3600)
    other = nixie.broker.declare(nixie.broker.work + "-other")
    assert act(nixie, id, "replay").status == 200
    eventually(lambda: nixie.message(id)["status"] == "sent")
    assert act(nixie, id, "replay", topic=other).status == 409
    assert act(nixie, id, "replay", topic=other, force=True).status == 200
    assert nixie.broker.take(other, 1) == [nixie.message(id)["payload"]]


def test_kept_copies_are_exported_and_recalled_without_the_source(nixie):
    ids = nixie.fill(3)
    cause = nixie.message(ids[0])["death"]["group"]
    jobs = [nixie.job(nixie.call("POST", "/redrives", {"queue": "orders", "filter": f"id:{id}"})) for id in ids]
    assert (jobs[0]["sent"], jobs[0]["unsent"], jobs[0]["waiting_for"], jobs[0]["refusal"]) == (1, 0, None, None)
    assert nixie.message(ids[0])["kept_until"] > nixie.message(ids[0])["updated_at"]
    nixie.call("DELETE", "/sources/orders")

    *letters, manifest = map(json.loads, nixie.request("GET", "/queues/orders/export?sent=yes").body.splitlines())
    assert [(letter["id"], letter["status"]) for letter in letters] == [(id, "dead") for id in ids] and manifest["count"] == 3
    assert nixie.request("GET", "/queues/orders/export?sent=yes&q=id:1").status == 422

    def recall(**members):
        return nixie.call("POST", "/queues/orders/recall", members)["recalled"]

    assert (recall(dry_run=True), recall(dry_run=True, ids=[ids[0], ids[0]]), found(nixie, "")) == (3, 1, [])
    assert recall(job=jobs[1]["id"]) == 1 and found(nixie, "") == [ids[1]]
    assert recall(ids=ids[:2]) == 1 and recall() == 1 and found(nixie, f"group:{cause}") == ids
    assert [nixie.request("POST", "/queues/orders/recall", {"ids": bad}).status for bad in ([], [0], ["1"], 1)] == [422] * 4


def test_a_return_pauses_the_source_and_puts_letters_back(nixie):
    ids = nixie.fill(3)
    payloads = [nixie.message(id)["payload"] for id in ids]
    plan = nixie.call("POST", "/sources/orders/return", {"dry_run": True})
    assert [(t["name"], t["letters"]) for t in plan["topics"]] == [(nixie.broker.dlq, 3)]
    assert not nixie.call("GET", "/sources/orders")["paused"]
    job = nixie.job(nixie.call("POST", "/sources/orders/return", {"filter": f"-id:{ids[2]}"}))
    assert (job["return"], job["sample"], job["sent"], job["warnings"]) == (True, 0, 2, [])
    assert nixie.call("GET", "/sources/orders")["paused"] and found(nixie, "") == ids[2:]
    assert sorted(nixie.broker.take(nixie.broker.dlq, 2)) == sorted(payloads[:2])
    assert nixie.call("POST", "/queues/orders/recall", {})["recalled"] == 0
    assert nixie.call("POST", "/queues/orders/recall", {"job": job["id"]})["recalled"] == 2


@pytest.mark.parametrize("members", [{"topic": "a"}, {"to": "a"}, {"sample": 1}, {"hold": True}, {"patch": [{"op": "remove", "path": "header.a"}]}])
def test_a_return_changes_nothing_and_has_no_sample(client, queue, members):
    assert client.post("/redrives", {"queue": queue.name, "all": True, "return": True, **members}).status == 422


def test_a_source_that_copies_removes_nothing_and_cannot_return(client, queue):
    definition = {"url": "kafka://127.0.0.1:1", "dead": ["dlt"], "copy": True, "max": 5, "since_ms": 1000}
    path = f"/sources/{queue.name}"
    assert client.put(path + "?probe=false", definition).json.items() >= {**definition, "removes_records": False}.items()
    assert "only copies" in client.post(path + "/return", {}).json["detail"]
    assert client.delete(path).status == 204


def test_roles_for_returns_and_for_groups_by_topic(start):
    with contextlib.closing(Client(start("--token", SERVER_TOKEN), token=SERVER_TOKEN)) as admin:
        admin.queue("orders").dead()
        assert grant(admin, "operate").post("/redrives", {"queue": "orders", "all": True, "return": True}).status == 403
        query = "/groups?q=" + encode("-topic:a")
        assert grant(admin, "monitor").get(query).status == 403
        assert [grant(admin, "read", queues=[name]).get(query).json["total"] for name in ("orders", "other")] == [1, 0]


def test_groups_count_only_the_letters_of_a_topic(nixie):
    broker = nixie.broker
    for topic, error, count in (("a", "Timeout", 120), ("b", "Timeout", 1), ("b", "Invalid", 2)):
        headers = {"NServiceBus.FailedQ": topic, "NServiceBus.ExceptionInfo.ExceptionType": error, "NServiceBus.ExceptionInfo.Message": "failed"}
        broker.put(broker.dlq, ["x"] * count, MessageAttributes={k: {"DataType": "String", "StringValue": v} for k, v in headers.items()})
    nixie.collect(123)

    def groups(query, more=""):
        return [(g["error_class"], g["count"]) for g in nixie.call("GET", f"/groups?sort=count&q={encode(query)}{more}")["groups"]]

    assert groups("queue:orders") == [("Timeout", 121), ("Invalid", 2)]
    assert groups("topic:a") == [("Timeout", 120)]
    assert groups("queue:orders topic:b") == [("Invalid", 2), ("Timeout", 1)]
    assert groups("topic:b", "&offset=1") == [("Timeout", 1)] and groups("topic:c") == []


def test_the_doctor_reports_a_backlog_of_parked_messages(nixie):
    nixie.call("PUT", "/queues/orders", {"order": "park"})
    fifo = nixie.broker.declare(nixie.broker.work + ".fifo")
    nixie.broker.put(fifo, ["1", "2", "3"], MessageGroupId="customer")
    nixie.call("POST", "/queues/orders/park", {"key": "customer"})
    nixie.add(live=[fifo], backlog=3)
    nixie.wait(state="full")
    finding, = [f for f in nixie.call("GET", "/doctor?queue=orders")["findings"] if f["code"] == "D65"]
    assert "3 of the 3 messages" in json.dumps(finding)


def test_the_filter_on_the_time_of_the_record(nixie):
    id, = nixie.fill(1)
    second = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(nixie.message(id)["source"]["timestamp_ms"] // 1000))
    assert [found(nixie, f"timestamp:{comparison}{second}") for comparison in ("", "<", ">")] == [[id], [], []]


def test_possible_duplicates_are_found_and_announced(start, amqp_server):
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", amqp_server.amqp_port)) as connection:
        channel = connection.channel()
        channel.queue_declare("dlq", durable=True)
        channel.confirm_delivery()
        death = {"queue": "work", "reason": "rejected", "count": 1, "time": datetime.datetime(2026, 6, 1), "exchange": "", "routing-keys": ["work"]}
        for body in ("repeated", "repeated", "single"):
            channel.basic_publish("", "dlq", body, pika.BasicProperties(headers={"x-death": [death]}))
        for _ in range(3):  # closing the connection marks them as redelivered
            assert channel.basic_get("dlq")[0]
    nixie = SourceClient(start(test_clock=False), url=f"amqp://127.0.0.1:{amqp_server.amqp_port}", dead=["dlq"], allow=["*"])
    nixie.add()
    first, repeat, single = (letter["id"] for letter in nixie.letters(3))
    assert [found(nixie, f"possible_duplicate:{answer}") for answer in ("yes", "no")] == [[repeat], [first, single]]

    def duplicates(check):
        return [warning["message"].split()[0] for warning in check["warnings"] if warning["code"] == "possible_duplicate"]

    assert duplicates(nixie.redrive(dry_run=True)) == duplicates(act(nixie, repeat, "replay", dry_run=True).json) == ["1"]
    assert duplicates(nixie.redrive(dry_run=True, all=False, filter=f"id:{first} OR id:{single}")) == []


def test_kept_copies_stay_masked_and_follow_the_policy(nixie):
    id, = nixie.fill(1)
    nixie.call("PATCH", "/queues/orders", {"mask": ["payload.n"], "keep_sent_seconds": 3600})
    assert {"keep_sent_seconds": 3600}.items() <= {s["name"]: s["value"] for s in nixie.call("GET", "/queues/orders/effective")["settings"]}.items()
    nixie.job(nixie.redrive())
    kept = nixie.message(id)
    assert datetime.datetime.fromisoformat(kept["kept_until"]) - datetime.datetime.fromisoformat(kept["updated_at"]) == datetime.timedelta(hours=1)
    exported = json.loads(nixie.request("GET", "/queues/orders/export?sent=yes").body.splitlines()[0])
    assert exported["masked"] and "00000" not in exported["payload"] + kept["payload"]
    assert act(nixie, id, "edit", payload=kept["payload"].replace("{", '{"fixed": true, ')).status == 201
    assert {"fixed": True, "n": "00000"} in map(json.loads, nixie.broker.take(nixie.broker.work, 2))
