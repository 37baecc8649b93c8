"""Bad rows: their dead letters, masks, edits and redrives."""
import json

import pytest

from lib.access import SERVER_TOKEN, grant
from lib.client import Client
from lib.alert_delivery import advance
from lib.observe import eventually
from lib.server import run

CARD = json.dumps({"card": "4111-1111", "item": "lamp"})
FULL = {"payload": "good", "headers": {"h": 1}, "key": "k", "priority": 3, "max_retries": 7, "ttl_seconds": 900}


def assert_is_the_full_message(message):
    assert [message[name] for name in ("payload", "headers", "key", "priority", "max_retries")] == ["good", {"h": 1}, "k", 3, 7]
    assert message["expires_at"] and "source" not in message and "origin_queue" not in message


@pytest.mark.parametrize("message, queue, error_class, words", [
    ('{"payload": ', "orders", "InvalidJSON", "line 1"),
    ("", "orders", "InvalidJSON", "line 1"),
    ('[{"payload": "x"}]', "orders", "InvalidMessage", "one JSON object"),
    ('{"payload": "x", "delay": 5}', "orders", "InvalidMessage", "delay"),
    ('{"payload": 1}', "orders", "InvalidMessage", "payload must be a string"),
    ('{"payload": "x", "routing_key": "r"}', "orders", "InvalidMessage", "routing_key"),
    ({"payload": "x" * 2_000_000}, "orders", "MessageTooLarge", "payload-max"),
    ({"payload": "x" * 200}, "orders-small", "MessageTooLarge", "max_bytes is 100"),
    ({"payload": "x"}, "payments", "QueueNotAllowed", "payments"),
    ({"payload": "x"}, "", "InvalidQueueName", "1 to 255 bytes"),
    ({"payload": "x"}, "orders" * 100, "InvalidQueueName", "1 to 255 bytes")], ids=lambda value: str(value)[:20])
def test_a_bad_row_is_a_whole_dead_letter_and_blocks_nothing(shop, message, queue, error_class, words):
    shop.queue("orders-small").put(max_bytes=100)
    letter = shop.letter(message, queue)
    assert (letter["reason"], letter["error_class"]) == ("unroutable", error_class) and words in letter["last_error"]
    assert (letter["source"]["topic"] or "", letter["source"]["read_from"]["offset"]) == (queue, 1)
    assert shop.queue("shop").payload(letter).decode() == (message if isinstance(message, str) else message["payload"])
    shop.database.insert({"payload": "next"})
    shop.database.wait_until_empty()
    assert shop.payloads() == ["next"] and shop.client.get("/queues/payments").status == 404
    shop.queue("shop").client.check_conservation()


@pytest.mark.parametrize("objectives", [{"dead_share": 0}, {"dead_share": 0.01, "dead_per_hour": 0}])
def test_a_bad_row_misses_the_objective_of_the_sources_queue(shop, objectives):
    shop.queue("shop").put(objectives=objectives)
    shop.letter("{")
    eventually(lambda: shop.queue("shop").info()["health"]["state"] == "failing")


@pytest.mark.parametrize("waits", [True, False])
@pytest.mark.parametrize("repair", ["edit", "redrive"])
def test_a_repaired_row_ends_its_incident(open_shop, repair, waits):
    shop = open_shop(test_clock=True)
    advance(shop.client, 0)
    shop.add()
    letters = shop.queue("shop")
    letters.put(objectives={"dead_share": 0})
    shop.queue().put()

    def incidents():
        return letters.info()["health"].get("incidents", [])

    letter = shop.letter("{") if repair == "edit" else shop.letter({"payload": "x"}, queue="other")
    if waits:
        advance(shop.client, 90)
        eventually(incidents)
    if repair == "edit":
        letters.edit(letter, payload='{"payload": "x"}')
    else:
        shop.redrive(topic="orders")
    assert shop.payloads() == ["x"]
    advance(shop.client, 180)
    eventually(lambda: incidents() == [] and letters.info()["health"]["state"] != "failing")


@pytest.mark.parametrize("dry_run", [True, False])
def test_a_redrive_does_not_expect_workers_in_the_sources_queue(shop, dry_run):
    shop.queue().put()
    shop.letter({"payload": "x" * 2_000_000})
    job = shop.client.post("/redrives", {"queue": "shop", "all": True, "dry_run": dry_run})
    assert job.status < 300 and "no worker asked shop" not in json.dumps(job.json)


@pytest.mark.parametrize("restarts, padding", [(False, 0), (True, 0), (True, 500_000)])
def test_an_invalid_row_is_sent_only_once_it_is_a_valid_message(shop, restarts, padding):
    letter = shop.letter(json.dumps(FULL)[:-1] + " " * padding)
    if restarts:
        shop.server.restart(kill=True)
    letters = shop.queue("shop")
    assert "valid message" in letters.replay(letter, expect=409)["detail"]
    assert "valid message" in letters.edit(letter, payload="good", expect=409)["detail"]
    assert "belong in that JSON" in letters.edit(letter, payload=json.dumps(FULL), headers={"h": 2}, expect=409)["detail"]
    assert shop.redrive()["skipped"] == 1
    assert shop.payloads() == [] and letters.claim() is None
    letters.edit(letter, payload=json.dumps(FULL))
    assert_is_the_full_message(shop.queue().claim())


def test_a_patch_repairs_many_rows(shop):
    for _ in range(3):
        shop.letter(json.dumps({**FULL, "colour": "red"}))
    done = run("--server", f"127.0.0.1:{shop.server.port}", "redrive", "shop", "--all", "--remove", "payload.colour", "--yes", "--no-wait")
    assert done.returncode == 0, done
    for _ in range(3):
        assert_is_the_full_message(message := shop.queue().claim(wait_seconds=20))
        shop.queue().succeed(message)


def test_a_redrive_goes_only_to_an_allowed_queue(shop):
    for name in "payments", "orders":
        shop.queue(name).put()
    letter = shop.letter(FULL, "payments")
    assert "`allow`" in shop.queue("shop").replay(letter, expect=409)["detail"]
    assert "`allow`" in shop.queue("shop").edit(letter, payload="x", expect=409)["detail"]
    assert "does not exist" in shop.queue("shop").replay(letter, topic="orders-new", expect=409)["detail"]
    assert [shop.redrive(**where)["skipped"] for where in ({}, {"to": "payments"}, {"topic": "payments"})] == [1, 1, 1]
    assert shop.payloads("payments") == []
    shop.add(allow=["payments"])
    shop.queue("shop").replay(letter)
    assert_is_the_full_message(shop.queue("payments").claim())


@pytest.mark.parametrize("way", ["to", "topic", "replay", "edit", "edit the text"])
def test_a_row_with_a_misspelled_queue_is_sent_to_the_right_one(shop, way):
    shop.queue("orders-dead").put()
    shop.queue().put(dead_target={"queue": "orders-dead"})
    letter = shop.letter("{" if way == "edit the text" else FULL, "ordres")
    if way == "replay":
        shop.queue("shop").replay(letter, topic="orders")
    elif way.startswith("edit"):
        shop.queue("shop").edit(letter, topic="orders", payload="good" if way == "edit" else json.dumps(FULL))
    else:
        shop.redrive(**{way: "orders"})
    assert_is_the_full_message(message := shop.queue().claim(wait_seconds=20))

    shop.queue().fail(message, permanent=True)  # it is now a message of its queue
    shop.server.restart(kill=True)
    shop.redrive(queue="orders-dead")
    assert shop.queue().claim()["payload"] == "good"


def test_a_redriven_row_keeps_its_delay(shop):
    shop.queue().put()
    for payload, age in ("waits", 10), ("due", 4000):
        shop.letter({"payload": payload, "delay_seconds": 3600}, "ordres", age=age)
    shop.redrive(to="orders")
    shop.server.restart(kill=True)
    assert [m["payload"] for m in shop.queue().claim_many(2)] == ["due"] and shop.queue().all()[0]["available_at"]


def test_the_sources_queue_can_also_be_a_target(shop):
    shop.add(allow=["shop"])
    shop.queue("shop").put(order="block")
    letter = shop.letter("{", "shop")
    elsewhere = shop.letter(FULL, "elsewhere")
    shop.queue("shop").edit(letter, payload=json.dumps(FULL))
    assert_is_the_full_message(message := shop.queue("shop").claim())
    shop.queue("shop").succeed(message)
    shop.queue("shop").replay(elsewhere, topic="shop")
    assert_is_the_full_message(shop.queue("shop").claim(wait_seconds=20))


def test_the_actions_for_a_brokers_letters_leave_rows_alone(shop):
    letter = shop.letter({"payload": '{"error": "boom"}', "headers": {"x-exception-message": "boom", "x-original-topic": "t"}}, "payments")
    assert [note for note in shop.add()["notes"] if "--option" in note["message"]] == []
    for action in "remap", "withdraw":
        assert (done := run("--server", f"127.0.0.1:{shop.server.port}", "source", action, "shop", "--yes")).returncode == 0, done
    assert shop.queue("shop").letters() == [letter]


def test_letters_can_be_redriven_after_the_source_is_removed(shop):
    letter = shop.letter("{")
    assert shop.client.post("/sources/shop/return", {"all": True}).status == 409
    shop.client.delete("/sources/shop")
    shop.queue("shop").replay(letter, expect=409)
    shop.queue("shop").edit(letter, payload=json.dumps(FULL))
    assert_is_the_full_message(shop.queue().claim())


@pytest.mark.parametrize("mask", [["payload.card", "header.token"], ["header.token"]])
@pytest.mark.parametrize("is_set_later", [False, True])
def test_a_letter_has_its_targets_mask(shop, mask, is_set_later):
    message = {"payload": CARD, "headers": {"token": "tok-98765"}}
    for name in () if is_set_later else ("orders", "payments"):
        shop.queue(name).put(mask=mask)
    letters = [shop.letter(message, "payments"), shop.letter(json.dumps({**message, "x": 1})), shop.letter(json.dumps(message)[:-1])]
    for name in "orders", "payments":
        shop.queue(name).put(mask=mask)
    shown = [shop.client.get(path).body.decode() for path in ["/dead", "/queues/shop/messages", *(f"/messages/{m['id']}" for m in letters)]]
    assert not any("98765" in text or ("4111-" in text and "payload.card" in mask) for text in shown)
    assert "lamp" in shown[2] and shop.client.letters("header.token:tok-98765") == []

    shop.queue("orders-plain").put()
    shop.queue("shop").replay(letters[0], topic="orders-plain")
    eventually(lambda: shop.payloads("orders-plain"))
    assert shop.queue("orders-plain").all()[0]["headers"] == {"token": "[masked]"}
    assert shop.queue("orders-plain").claim()["headers"] == message["headers"]


def test_an_operator_needs_access_to_the_queue_that_gets_the_row(open_shop):
    shop = open_shop(token=SERVER_TOKEN)
    shop.add()
    shop.queue("orders-other").put()
    letter = shop.letter("{")
    operator = grant(Client(shop.server, token=SERVER_TOKEN), "operate", queues=["shop", "orders"])
    operator.queue("shop").edit(letter, payload=json.dumps(FULL), topic="orders-other", expect=403)
    assert operator.post("/redrives", {"queue": "shop", "all": True, "topic": "orders-other"}).status == 403
    operator.queue("shop").edit(letter, payload=json.dumps(FULL))


@pytest.mark.parametrize("adaptive", [False, True])
@pytest.mark.parametrize("delayed", ["n % 2 = 0", "n <= 250"])
def test_rows_with_a_long_delay_do_not_hold_up_a_redrive(shop, adaptive, delayed):
    def work():
        while messages := mails.claim_many(100):
            mails.settle([{"id": message["id"], "action": "succeed"} for message in messages])
        return mails.counts()["succeeded"] + mails.counts()["pending"] == 300 and mails.counts()["ready"] == 0

    mails = shop.queue("mails")
    mails.put()
    shop.database.execute("INSERT INTO nixie_outbox (queue, message) SELECT 'mails', json_build_object('payload', n::text, "
                          f"'delay_seconds', CASE WHEN {delayed} THEN 259200 ELSE 0 END) FROM generate_series(1, 300) n")
    shop.database.wait_until_empty()
    shop.add(allow=["mails"])
    job = shop.client.post("/redrives", {"queue": "shop", "all": True, "adaptive": adaptive}).headers["Location"]
    eventually(work)
    shop.server.restart()
    assert shop.client.get(job).json["remaining"] == 0 and shop.queue("mails").counts()["succeeded"] in (150, 50)
