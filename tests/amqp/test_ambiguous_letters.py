"""Several subscribers park the same message in one error queue (docs/guides/error-queues.md#ambiguous-letters)."""
import json
import shlex

import pika
import pytest

from lib.access import grant
from lib.error_queues import Lot, shop, spring  # noqa: F401
from lib.observe import eventually

CARD = "4111111111111111"
ORDER = json.dumps({"card": CARD}).encode()
HANDLERS = {"bill": "orders", "record": "audit"}


def watermill(handler):
    return {"topic_poisoned": "events", "handler_poisoned": handler, "reason_poisoned": "database is down"}


class Subscribers(Lot):
    """One connection consumes orders and audit, and another publishes the copies."""

    def __init__(self, shop):  # noqa: F811
        super().__init__(shop)
        self.api, self.publisher = shop.api, shop.connect("guest", "guest")

    def park(self, headers=None, body=ORDER, to="errors"):
        self.publisher.basic_publish("", to, body, pika.BasicProperties(headers=headers))

    def acknowledge_all(self):
        self.channel.basic_ack(0, multiple=True)
        self.channel.queue_declare("orders", passive=True)

    def both_fail(self, headers=watermill, body=ORDER, to="errors"):
        self.shop.publish(None, "", body, exchange="events")
        for queue in HANDLERS.values():
            self.get(queue)
        for handler in HANDLERS:
            self.park(headers(handler), body, to)
        self.acknowledge_all()

    def must(self, *arguments):
        done = self.cli(*arguments)
        assert done.returncode == 0, done
        return done.stdout

    def set(self, queue, **members):
        self.must("queues", queue, *(f"--set={name}={json.dumps(value)}" for name, value in members.items()))

    def causes(self, queue="errors"):
        return {group["title"]: group for group in self.api.get(f"/groups?q=queue:{queue}").json["groups"]}

    def ambiguity(self, *arguments):
        warnings = json.loads(self.must("redrive", "errors", *arguments, "--dry-run"))["warnings"]
        return [(w["candidate_queues"], w["sent_twice"]) for w in warnings if w["code"] == "ambiguous_origin"]

    def advice(self, code):
        return [f["fix"] for f in self.api.get("/doctor").json["findings"] if f["code"] == code]

    def follow(self, advice):
        self.must(*shlex.split(advice.partition("nixie ")[2]))

    def shows_card(self, queue="errors"):
        messages = self.must("ls", queue)
        assert messages
        return CARD in messages


@pytest.fixture
def app(shop):  # noqa: F811
    return Subscribers(shop)


def outcome(job):
    return tuple(job().get(name, 0) for name in ("succeeded", "died_again", "unverified"))


@pytest.mark.parametrize("headers", [watermill, lambda _: None, lambda _: spring("events", "")], ids=["watermill", "none", "spring"])
def test_a_letter_names_its_candidates_and_they_report_it(app, headers):
    app.both_fail(headers)
    app.restart_server()
    assert [sorted(letter["candidate_queues"]) for letter in app.api.letters()] == [["audit", "orders"]] * 2
    for command in ["dead"], ["groups"], ["redrive", "--all", "--yes"]:
        said = app.cli(*command, "audit")
        assert "2 dead letters of ambiguous origin" in said.stderr and "nixie groups errors" in said.stderr and " no " not in said.stderr
        other = app.cli(*command, "work")
        assert "ambiguous" not in other.stderr and other.returncode == said.returncode
    for options, status in ([], 3), (["--to", "orders"], 5), (["--to", "orders", "--no-wait"], 5):
        said = app.cli("redrive", "errors", "--all", "--yes", *options)
        assert said.returncode == status and "2 of these letters are ambiguous" in said.stderr and "error_mapping" in said.stderr
    assert app.shop.redrive("errors", to="orders")()["skipped_by"] == {"no_origin": 2}
    forced = "--all", "--to", "orders", "--force"
    assert app.ambiguity(*forced) == [(["audit"], 1)]
    assert "1 message would be sent twice" in app.cli("redrive", "errors", *forced, "--yes", "--no-wait").stderr
    eventually(lambda: app.api.get("/queues/audit/ambiguous").json["ambiguous_letters"] == [])
    assert "candidate_queues" not in app.must("ls", "orders")


def test_only_a_selection_that_tells_the_subscribers_apart_is_a_choice(app):
    app.both_fail(lambda _: None)
    [cause] = app.causes().values()
    for selection in "group:" + cause["key"], "reason:rejected":
        assert app.shop.redrive("errors", filter=selection, to="orders")()["skipped_by"] == {"no_origin": 2}
    for letter, queue in zip(app.api.letters(), HANDLERS.values(), strict=True):
        assert app.shop.redrive("errors", filter=f"id:{letter['id']}", to=queue)()["sent"] == 1


def overtaken(app, headers=None, to="errors", exchange="events"):
    """The consumer of audit has acknowledged the order, and that of orders holds it. Returns the origin and the candidates."""
    app.shop.publish(None, "", ORDER, exchange="events")
    app.get("audit", auto_ack=True)
    if not exchange:
        app.get("orders", auto_ack=True)
        app.shop.publish(None, "orders", ORDER)
    app.get("orders")
    app.park(headers, to=to)
    [letter] = app.api.letters()
    return letter.get("source_queue"), sorted(letter.get("candidate_queues", []))


@pytest.mark.parametrize("headers", [None, watermill("record"), spring("events", "")], ids=["none", "watermill", "spring"])
def test_the_only_message_in_flight_may_be_another_subscribers(app, headers):
    assert overtaken(app, headers) == (None, ["audit", "orders"])


@pytest.mark.parametrize("name", ["orders.failed", "failed.orders"])
def test_an_error_queue_that_is_named_after_a_subscriber_is_not_shared(app, name):
    app.api.queue(name).put(error_queue=True)
    assert overtaken(app, to=name) == ("orders", [])


def test_allow_from_shows_that_an_error_queue_is_not_shared(app):
    app.set("errors", allow_from=["orders"])
    assert overtaken(app) == ("orders", [])


def test_a_message_that_no_other_subscriber_received_is_not_ambiguous(app):
    assert overtaken(app, exchange="") == ("orders", [])


def test_the_plan_says_when_a_consumer_will_see_another_address(app):
    def warning(queue, *options):
        return app.plan(queue, *options).get("address", "")

    app.park(spring("events", "paid") | {"x-death": [{"queue": "orders", "reason": "rejected", "count": 1}]})
    assert warning("orders") == warning("orders", "--to", "audit") == ""
    assert "default exchange" in warning("orders", "--to", "work")
    app.channel.queue_unbind("orders", "events")
    assert "default exchange" in warning("orders")
    app.shop.redrive("orders")
    assert app.get("orders")[0].exchange == ""

    app.shop.publish(None, "", ORDER, exchange="events")
    app.reject("audit")
    eventually(app.shop.audit.letters)
    assert warning("audit") == ""
    assert "do not lead to that queue" in warning("audit", "--to", "orders")
    app.shop.redrive("audit", to="orders")
    assert app.get("orders")[0].exchange == "events"


@pytest.mark.parametrize("is_matched", [True, False])
def test_the_plan_says_when_a_parked_letters_address_is_unknown(app, is_matched):
    app.shop.publish(None, "", ORDER, exchange="events")
    app.move("orders", "errors", acks_first=not is_matched)
    assert ("address" in app.plan("errors", "--to", "orders")) != is_matched
    app.shop.redrive("errors", to="orders")
    assert app.get("orders")[0].exchange == ("events" if is_matched else "")


def test_a_cause_with_mixed_candidates_is_counted_by_letter(app):
    app.set("errors", group_by="header.task")
    app.park({"task": "sync"}, b"unrelated")
    app.both_fail(lambda _: {"task": "sync"})
    assert len(app.causes()) == 1
    assert "audit: 2 dead letters" in app.cli("dead", "audit").stderr
    for _ in range(25):
        app.both_fail(lambda _: {"task": "sync"})
    assert "audit: at least 49 dead letters" in app.cli("dead", "audit").stderr


def test_a_token_learns_only_of_error_queues_that_it_may_see(app):
    app.both_fail()
    for queues, expected in (["audit"], []), (["audit", "errors"], [{"queue": "errors", "count": 2}]):
        assert grant(app.api, "read", queues=queues).get("/queues/audit/ambiguous").json["ambiguous_letters"] == expected


def test_each_handler_has_its_own_cause(app):
    for _ in range(3):
        app.both_fail()
    app.must("regroup", "errors")
    causes = app.causes()
    assert len(causes) == 2
    assert app.ambiguity("--all", "--to", "orders", "--force") == [(["audit"], 3)]
    for handler, queue in HANDLERS.items():
        selection = "group:" + causes[f"[header.handler_poisoned={handler}] database is down"]["key"]
        assert app.ambiguity(selection, "--to", queue)[0][1] == 0
        assert app.shop.redrive("errors", filter=selection, to=queue)()["sent"] == 3


def test_once_keeps_the_letters_of_both_subscribers(app):
    app.both_fail(lambda handler: {"x-retries": len(handler)})
    assert "same_failure" not in app.plan("errors", "--to", "orders", "--once", "--force")


def test_adopted_letters_have_candidates_and_their_masks(app):
    app.both_fail(to="lot")
    app.must("queues", "lot", "--set", "error_queue=true", "--adopt")
    assert app.api.get("/queues/orders/ambiguous").json["ambiguous_letters"] == [{"queue": "lot", "count": 2}]
    assert app.shows_card("lot")
    app.set("audit", mask=["payload.card"])
    assert not app.shows_card("lot")


@pytest.mark.parametrize("to", ["errors", "lot"])
def test_an_ambiguous_copy_is_no_success_of_either_job(app, to):
    app.set("orders", mask=["payload.card"])
    for queue in HANDLERS.values():
        app.shop.publish(None, queue, ORDER)
        app.reject(queue)
    eventually(lambda: len(app.api.letters()) == 2)
    jobs = [app.shop.redrive(queue) for queue in HANDLERS.values()]
    app.get("audit"), app.get("orders")
    app.park({"x-error": "still down"}, to=to)
    app.acknowledge_all()
    assert [outcome(job) for job in jobs] == [(0, 0, 1)] * 2
    assert all(job()["suspected_failure"] for job in jobs) and not app.shows_card(to)


# -- declarations


def test_the_doctors_table_settles_stored_and_new_letters(app):
    app.both_fail()
    app.shop.publish(None, "audit", ORDER)
    app.get("audit")
    app.park(watermill("bill"))  # its own message is acknowledged already, so the match is wrong
    assert len(app.shop.audit.letters()) == 1
    [advice] = app.advice("D172")
    for handler, queue in HANDLERS.items():
        advice = advice.replace(f'"{handler}":"QUEUE"', f'"{handler}":"{queue}"')
    app.follow(advice)
    app.both_fail()
    app.restart_server()
    assert app.advice("D172") == [] and app.api.post("/queues/errors/adopt").json["adopted"] == 0
    assert [group["count"] for queue in HANDLERS.values() for group in app.causes(queue).values()] == [3, 2]
    assert app.ambiguity("--all", "--to", "orders") == [(["audit"], 2)]
    app.shop.redrive("errors")
    assert [app.channel.queue_declare(queue, passive=True).method.message_count for queue in HANDLERS.values()] == [3, 2]


def test_a_declared_failure_leaves_the_job_of_another_subscriber_alone(app):
    app.set("errors", error_mapping={"header-consumer": "service", "queues": HANDLERS})
    app.both_fail(lambda handler: {"service": handler})
    job = app.shop.redrive("orders")
    method, properties, _ = app.get("orders")
    assert method.exchange == "events" and "service" not in properties.headers
    app.park({"service": "record"})
    app.acknowledge_all()
    assert outcome(job) == (1, 0, 0) and len(app.shop.audit.letters()) == 2


@pytest.mark.parametrize("policy", [{"error_mapping": {"queues": {"bill": "missing"}}},
                                    {"error_mapping": {"queues": HANDLERS}, "allow_from": ["audit"]}])
def test_no_match_replaces_a_declared_origin_that_is_unusable(app, policy):
    app.set("errors", **policy)
    app.shop.publish(None, "audit", ORDER)
    app.get("audit")
    app.park(watermill("bill"))
    assert [letter.get("source_queue") for letter in app.api.letters()] == [None]


def test_the_doctor_proposes_the_fields_of_an_applications_own_headers(app):
    app.park({"x-error-name": "Timeout", "x-error-message": "no answer", "failed-queue": "orders", "tenant": 7})
    app.follow(*app.advice("D172"))
    assert list(app.causes("orders")) == ["Timeout: no answer"]
    app.shop.redrive("orders")
    assert set(app.get("orders")[1].headers) == {"tenant", "nixie-redrive"}


def test_a_wrapped_message_is_matched_masked_and_unwrapped(app):
    app.set("orders", mask=["payload.card"])
    mapping = {"body-error": "why", "unwrap": "event", "reset-headers": "try-*"}
    app.set("errors", error_mapping=mapping)
    app.shop.publish(None, "orders", ORDER)
    app.get("orders")
    app.park({"try-count": 3}, json.dumps({"why": "declined", "event": ORDER.decode()}))
    assert len(app.shop.orders.letters()) == 1 and not app.shows_card()
    app.set("errors", error_mapping={"unwrap-encoding": "base64"})
    assert "base64" in app.plan("orders")["unsendable"]
    app.set("errors", error_mapping={"unwrap-encoding": "text"})
    app.shop.redrive("orders")
    _, properties, body = app.get("orders")
    assert body == ORDER and "try-count" not in properties.headers


def test_a_mapping_leaves_a_rejected_message_as_it_is(app):
    app.set("errors", error_mapping={"unwrap": "card"})
    app.set("orders", dead_target={"queue": "errors"})
    app.shop.publish(None, "orders", ORDER)
    app.reject("orders")
    eventually(app.shop.errors.letters)
    app.shop.redrive("orders")
    assert app.get("orders")[2] == ORDER


def test_an_invalid_mapping_is_refused(app):
    for mapping in [], {"header-eror": "a"}, {"header-error": ""}, {"body-error": "$.a"}, {"unwrap-encoding": "hex"}, {"queues": ["a"]}:
        refused = app.cli("queues", "errors", "--set", "error_mapping=" + json.dumps(mapping))
        assert refused.returncode != 0 and "error_mapping" in refused.stderr, mapping


@pytest.mark.parametrize("headers", [None, {"x-error": "failed"}])
def test_a_letter_keeps_the_error_that_was_reported_for_its_original(app, headers):
    app.channel.basic_publish("", "orders", ORDER, pika.BasicProperties(message_id="order-1"))
    app.get("orders")
    report = {"error_class": "Timeout", "error": "no answer", "detail": "a long trace\n" * 500, "version": "1.2"}
    assert app.api.post("/queues/orders/errors", {"message_id": "order-1", **report}).status < 300
    app.park(headers)
    [letter] = app.shop.orders.letters()
    shown = app.must("show", "orders", str(letter["id"]))
    assert all(json.dumps(value) in shown for value in report.values())
    assert list(app.causes("orders")) == ["Timeout: no answer"]


# -- masks


@pytest.mark.parametrize("last", ["orders", "errors"])
def test_an_error_queue_applies_the_masks_of_allow_from(app, last):
    app.park({"x-error": "no account for Ermintrude"}, json.dumps({"card": CARD, "name": "Ermintrude"}))
    policies = {"orders": {"mask": ["payload.card", "payload.name"]}, "errors": {"allow_from": ["orders", "audit"]}}
    for queue in sorted(policies, key=lambda name: name == last):
        assert app.shows_card() and "Ermintrude" in str(app.causes())
        app.set(queue, **policies[queue])
        assert len(app.advice("D173")) == (queue == "orders" != last)
    assert not app.shows_card() and "Ermintrude" not in str(app.causes())
    app.shop.redrive("errors", to="work")
    assert not app.shows_card("work")


def test_a_letter_with_an_origin_leaves_the_masks_of_allow_from_behind(app):
    app.set("orders", mask=["payload.card"])
    app.set("errors", allow_from=["orders", "work"])
    app.park(spring("", "work"))
    assert not app.shows_card()
    app.shop.redrive("work")
    assert app.shows_card("work")


def test_the_mask_of_a_candidate_follows_a_redrive(app):
    app.both_fail()
    app.set("orders", mask=["payload.card"])
    assert not app.shows_card()
    app.shop.redrive("errors", to="work")
    assert not app.shows_card("work")


def test_a_copy_that_its_acknowledgement_overtakes_keeps_its_mask(app):
    app.set("orders", mask=["payload.card"])
    app.shop.publish(None, "", ORDER, exchange="events")
    app.get("audit")
    app.get("orders", auto_ack=True)
    app.park(watermill("bill"))
    assert not app.shows_card()


def test_the_entry_error_hides_a_mapped_header(app):
    app.set("errors", mask=["error"], error_mapping={"header-error": "why"})
    app.park({"why": CARD}, b"{}")
    assert not app.shows_card()


# -- undeclared parking lots, and many deliveries


@pytest.mark.parametrize("acks_first", [False, True])
def test_a_letter_that_returns_to_an_undeclared_lot_has_died_again(app, acks_first):
    app.park(to="lot")
    cancelled = json.loads(app.must("cancel", "lot", "--all", "--yes"))
    app.must("undiscard", "lot", "--job", str(cancelled["id"]))
    job = app.shop.redrive("lot", to="orders")
    app.move("orders", "lot", acks_first=acks_first)
    assert outcome(job) == (0, 1, 0) and len(app.shop.orders.letters()) == 1


def test_a_changed_copy_after_the_acknowledgement_has_died_again(app):
    app.park(spring("", "orders"))
    job = app.shop.redrive("orders")
    _, properties, _ = app.get("orders", auto_ack=True)
    app.park(properties.headers | spring("", "orders"), b'{"changed": true}')
    assert outcome(job) == (0, 1, 0)


def test_equal_deliveries_do_not_hide_another_candidate(app):
    for queue, batches in ("audit", 1), ("orders", 4):
        for _ in range(batches):
            app.api.post(f"/queues/{queue}/messages", [{"payload": "refresh"}] * 600)
            app.api.post(f"/queues/{queue}/claim", {"count": 600})
    app.park(body=b"refresh")
    assert sorted(app.api.letters()[0]["candidate_queues"]) == ["audit", "orders"]
