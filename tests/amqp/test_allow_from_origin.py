"""An error queue's allow_from breaks a tie, but overrules no evidence (docs/guides/error-queues.md#how-the-origin-is-found)."""
# ruff: noqa: F811
import json

import pika
import pytest

from lib.access import grant
from lib.error_queues import Lot, shop, spring  # noqa: F401
from lib.observe import eventually

CARD = "4111111111111111"
ORDER = json.dumps({"card": CARD}).encode()
FAILURE = spring("events", "")


@pytest.fixture
def app(shop):
    """Both subscribers have the order. Only `orders` is listed, and only `audit` has a mask."""
    app = Lot(shop)
    app.others = [shop.connect("guest", "guest") for _ in range(2)]
    shop.errors.put(error_queue=True, allow_from=["orders"])
    shop.audit.put(mask=["payload.card"])
    shop.publish(None, "", ORDER, exchange="events")
    return app


def park(channel, headers, to="errors"):
    channel.basic_publish("", to, ORDER, pika.BasicProperties(headers=headers))


def holds_the_original(app):
    app.others[0].basic_get("orders")
    app.get("audit")
    park(app.channel, FAILURE)


def acknowledges_first(app):
    app.others[0].basic_get("orders")
    app.get("audit", auto_ack=True)
    park(app.channel, FAILURE)


def is_the_only_one_in_flight(app):
    app.get("audit")
    park(app.others[0], FAILURE)


def is_named_by_x_death(app):
    park(app.others[0], FAILURE | {"x-death": [{"queue": "audit", "reason": "rejected", "count": 1}]})


def was_redriven(app):
    app.reject("audit")
    eventually(app.shop.audit.letters)
    app.shop.redrive("audit")
    app.get("audit")
    app.others[0].basic_get("orders")
    park(app.others[1], None)


def names_the_error_queue(app):
    app.shop.api.queue("audit.dlq").put(error_queue=True, allow_from=["orders"])
    park(app.others[0], FAILURE, "audit.dlq")


def holds_the_original_despite_the_name(app):
    app.shop.api.queue("orders.dlq").put(error_queue=True, allow_from=["orders"])
    app.get("audit")
    park(app.channel, FAILURE, "orders.dlq")


@pytest.mark.parametrize("evidence", [holds_the_original, acknowledges_first, is_the_only_one_in_flight, is_named_by_x_death, was_redriven,
                                      names_the_error_queue, holds_the_original_despite_the_name])
def test_evidence_of_an_unlisted_queue_leaves_no_origin(app, evidence):
    evidence(app)
    [letter] = app.shop.api.letters()
    assert (letter.get("source_queue"), letter["candidate_queues"]) == (None, ["audit"]) and CARD not in letter["payload"]
    assert app.cli("redrive", letter["queue"], "--all", "--yes").returncode == 3
    assert [f["fact"] for f in app.shop.api.get("/doctor").json["findings"] if f["code"] == "D175"] == [
        "letters have no origin, because allow_from omits audit"]
    app.shop.redrive(letter["queue"], to="work")
    assert CARD not in app.work.all()[0]["payload"]


@pytest.mark.parametrize("holder, origin, candidates", [("orders", "orders", None), ("audit", None, ["audit", "orders"])])
def test_the_name_of_an_error_queue_does_not_overrule_a_held_original(app, holder, origin, candidates):
    app.shop.api.queue("orders.dlq").put(error_queue=True)
    app.get(holder)
    park(app.channel, FAILURE, "orders.dlq")
    [letter] = app.shop.api.letters()
    assert (letter.get("source_queue"), sorted(letter.get("candidate_queues", [])) or None) == (origin, candidates)


@pytest.mark.parametrize("headers", [FAILURE, None])
def test_the_list_breaks_a_tie(app, headers):
    app.get("orders"), app.get("audit")
    park(app.others[0], headers)
    assert len(app.shop.orders.letters()) == 1


@pytest.mark.parametrize("acks_first", [False, True])
def test_a_letter_that_an_unlisted_queue_parks_again_is_no_success(app, acks_first):
    acknowledges_first(app)
    job = app.shop.redrive("errors", to="audit")
    app.move("audit", "errors", FAILURE, acks_first)
    app.restart_server()
    assert (job()["succeeded"], job()["died_again"], app.shop.errors.letters()[0]["redrive_count"]) == (0, 1, 1)


def test_the_doctor_reports_unusable_names_in_the_table(app):
    def facts():
        return sorted(f["fact"] for f in app.shop.api.get("/doctor").json["findings"] if f["code"] == "D174")
    mapping = {"queues": {"bill": "orders", "record": "audit", "mail": "mial"}}
    app.shop.errors.put(error_queue=True, allow_from=["orders", "mial"], error_mapping=mapping)
    unlisted, missing = facts()
    assert "audit, which allow_from omits" in unlisted and "mial, which does not exist" in missing
    app.shop.api.queue("mial").put()
    assert facts() == [unlisted]


def test_a_scoped_token_sees_only_its_own_candidates(app):
    app.shop.errors.put(error_queue=True)
    app.shop.audit.put(mask=None)
    app.get("orders"), app.get("audit")
    park(app.others[0], FAILURE)
    [letter] = app.shop.api.letters()
    scoped = grant(app.shop.api, "admin", queues=["errors", "orders", "work"])
    doctor = scoped.get("/doctor?queue=errors").body
    assert b"ambiguous origin: orders" in doctor and b"audit" not in doctor
    replies = [scoped.get(path) for path in ("/dead", "/queues/errors/messages", f"/queues/errors/messages/{letter['id']}")]
    replies.append(scoped.post("/redrives", {"queue": "errors", "to": "work", "all": True, "dry_run": True}))
    replies.append(scoped.post("/queues/errors/claim", {"wait_seconds": 1}))
    for reply in replies:
        assert b'"candidate_queues":["orders"]' in reply.body and b"audit" not in reply.body, reply
