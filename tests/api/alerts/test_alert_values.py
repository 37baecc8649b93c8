"""An alert quotes data from messages only with `"values": true`."""
import json
import random

import pytest

from lib.alert_delivery import advance, alert, chat, endpoint, serve, take, texts  # noqa: F401
from lib.crew import Crew
from lib.guards import World
from lib.observe import eventually
from lib.triggers import SHAPES, bug, word, work


# ruff: noqa: F811


def trigger_of(client, endpoint, traffic, name="orders", **options):
    queue = client.queue(name)
    work(queue, traffic)
    queue.put(alerts=[alert(endpoint, "json", **options)])
    return take(endpoint)["causes"][0].get("trigger")


def mixed(good, bad, failure=None):
    rng = random.Random(1)
    return [(good(rng), {}, None) if i % 4 else (bad(rng), {}, failure or bug()) for i in range(120)]


@pytest.mark.parametrize("form", ["json", "slack", "teams", "pagerduty"])
def test_no_format_quotes_a_value_unasked(serve, endpoint, form):
    queue = serve().queue("orders")
    work(queue, mixed(lambda _: {"field": "healthy"}, lambda _: {"field": "asthma"}))
    queue.put(alerts=[alert(endpoint, form)])
    body = json.dumps(take(endpoint))
    assert "payload.field has one particular value" in body and "asthma" not in body and "healthy" not in body


def test_each_kind_of_difference_is_named_without_its_operand(serve, endpoint):
    client = serve()
    shapes = {
        "has at least 30 characters": "is longer than usual", "has at least 4 items": "is longer than usual",
        'contains "+"': "contains one particular character", 'begins with "http:"': "has one particular prefix",
        'ends with ".heic"': "has one particular suffix", "is formatted like": "has one particular format",
        "has an unusual value such as": "has an unusual value", "contains a line break": "contains a line break"}
    kinds = [(*SHAPES[shape], description) for shape, description in shapes.items()] + [
        (word, lambda _: None, "is null"),
        (word, lambda rng: rng.randrange(99), "is a number"),
        (lambda _: False, lambda _: True, "has one particular value"),
        (lambda rng: rng.randrange(100), lambda rng: rng.randrange(700, 900), "is larger than usual"),
        (lambda rng: rng.randrange(100), lambda rng: -rng.randrange(700, 900), "is smaller than usual")]
    for n, (good, bad, description) in enumerate(kinds):
        traffic = mixed(lambda rng, good=good: {"text": good(rng)}, lambda rng, bad=bad: {"text": bad(rng)})
        assert trigger_of(client, endpoint, traffic, f"q{n}") == f"payload.text {description}"


@pytest.mark.parametrize("values, trigger", [(False, "has one particular value"), (True, 'is "charge"')])
def test_a_header_in_a_condition(serve, endpoint, values, trigger):
    kinds = [({"order": 1}, {"task": "charge"}, bug()), ({"order": 1, "card": 1}, {"task": "charge"}, None),
             *[({"email": 1}, {"task": "notify"}, None)] * 8]
    assert trigger_of(serve(), endpoint, kinds * 20, values=values) == f"payload.card is missing where header.task {trigger}"


def test_the_keys_of_a_map_are_data_and_the_members_of_a_record_are_not(serve, endpoint):
    client = serve()
    names = ["ann", "bob", "cy", "dee", "eve", "flo", "gus", "hal", "ida", "joe"]
    cases = [
        (lambda rng: {"due": {rng.choice(names): 1}}, {"due": {"erika": 1}}, "payload.due.*"),
        (lambda rng: {"pay": {rng.choice(["card", "cash"]): {}}}, {"pay": {"sepa": {}}}, "payload.pay.sepa"),
        (lambda _: {"options": {}}, {"options": {"gift_wrap": True}}, "payload.options.gift_wrap"),
        (lambda rng: {"id": 1, rng.choice(names): "x"}, {"id": 1, "erika": "x"}, "payload.*"),
        (lambda _: {"to": {"zip": 1}}, {"to": {"zip": 1, "express": 1}}, "payload.to.express"),
        (lambda _: {"to": {"zip": 1}}, {"to": {"zip": None}}, "payload.to.zip"),
        (lambda _: {"id": 1}, {"id": 1, "coupon": 1}, "payload.coupon")]
    for n, (good, bad, field) in enumerate(cases):
        assert trigger_of(client, endpoint, mixed(good, lambda _, bad=bad: bad), f"q{n}").startswith(field + " ")


def test_a_digest_follows_the_alert_of_each_queue(serve, endpoint):
    client = serve(*chat(endpoint, "slack"))
    client.queue("a").put(alerts=[alert(endpoint, "slack", "new_group", values=True)])
    for name, value in ("a", "JPY"), ("b", "asthma"):
        work(client.queue(name), mixed(lambda _: {"field": "EUR"}, lambda _, value=value: {"field": value}, bug(f"broken {name}")))
    advance(client, 60)
    assert [text for text in texts(take(endpoint), "plain_text") if "trigger" in text] == [
        'Likely trigger: payload.field is "JPY"', "Likely trigger: payload.field has one particular value"]


def test_a_stored_diagnosis_has_both_forms(serve, endpoint):
    client = serve()
    assert trigger_of(client, endpoint, mixed(lambda _: {"field": "EUR"}, lambda _: {"field": "JPY"}), values=True).endswith('"JPY"')
    client.queue("orders").put(alerts=[], retention={"succeeded_max": 0})
    client.close()
    client.server.restart()
    advance(client, 10)
    client.queue("orders").put(alerts=[{**alert(endpoint, "json"), "url": endpoint.url + "/other"}])
    while (request := endpoint.take()).path != "/hook/other":
        pass
    assert json.loads(request.body)["causes"][0]["trigger"] == "payload.field has one particular value"


@pytest.mark.parametrize("values, subject", [(False, "a key"), (True, 'key "erika"')])
def test_the_key_that_protect_slows(start, endpoint, values, subject):
    world = World(start("--alerts-private"))
    queue = world.queue(protect=True, alerts=[alert(endpoint, "json", "breaker_opened", values=values)])
    Crew(world, queue, "a", slots=16).work(20, {"payload": "bad", "key": "erika"}, "good")
    body = take(endpoint)
    assert f"the retries of {subject} are slowed" in body["summary"] and ("erika" in json.dumps(body)) == values


@pytest.mark.parametrize("member", [{"values": "yes"}, {"awaiting_approval": True}])
def test_invalid_options(serve, endpoint, member):
    serve().queue("orders").put(alerts=[alert(endpoint, "json", **member)], expect=422)


@pytest.mark.parametrize("form, kind", [("json", "new_group"), ("slack", "new_group"), ("teams", "rate"), ("pagerduty", "dead_letter")])
@pytest.mark.parametrize("values", [False, True])
def test_the_value_of_group_by(serve, endpoint, form, kind, values):
    queue = serve().queue("orders")
    queue.put(group_by="payload.customer")
    work(queue, [({"customer": "asthma"}, {}, bug()), ({"customer": "anna@example.org"}, {}, bug())])
    queue.put(alerts=[alert(endpoint, form, kind, values=values, **({"per_minute": 1} if kind == "rate" else {}))])
    work(queue, [({"customer": "asthma 2"}, {}, bug()), ({"customer": "anna@example.com"}, {}, bug())])
    advance(queue.client, 60)
    body = json.dumps(take(endpoint))
    assert "payload.customer=" in body and "anna" not in body and ("asthma" in body) == values


@pytest.mark.parametrize("values, shown", [(False, ["<s>"] * 3), (True, ["<email>", "<id>", "BR"])])
def test_the_value_of_a_split(serve, endpoint, values, shown):
    queue = serve().queue("orders")
    work(queue, [({}, {}, bug("no rate for 17"))])
    queue.client.change_group(queue.groups()[0]["key"], split_by="payload.to")
    work(queue, [({"to": to}, {}, bug("no rate for 17")) for to in ("BR", "anna@example.org", "3f2b8c1e-9d4a-4b6f-8a7c-5e1d2c3b4a59")])
    queue.put(alerts=[alert(endpoint, "json", values=values)])
    assert sorted(cause["title"] for cause in take(endpoint)["causes"])[1:] == [
        f"[payload.to={value}] ValueError: no rate for 17" for value in shown]


@pytest.mark.parametrize("name, is_shown", [("gift wrap", True), ("anna@example.org", False)])
def test_a_field_name_hides_only_addresses_and_identifiers(serve, endpoint, name, is_shown):
    trigger = trigger_of(serve(), endpoint, mixed(lambda _: {"to": {"zip": 1}}, lambda _: {"to": {"zip": 1, name: 1}}))
    assert trigger.startswith("payload.to") and (name in trigger) == is_shown


@pytest.mark.parametrize("payload", ["x", '{"tenant": "KEY"}'], ids=["key", "key and payload"])
def test_a_trigger_by_key_offers_a_split_whose_parts_quote_no_key(serve, endpoint, payload):
    client = serve()
    queue = client.queue("orders")
    queue.batch([{"payload": payload.replace("KEY", key), "key": key} for key in ("acme", "bolt", "core", "dune") * 30])
    queue.settle([{"id": m["id"], **({"action": "fail", "permanent": True, **bug()} if m["key"] == "acme" else {"action": "succeed"})}
                  for m in queue.claim_many(120)])
    queue.put(alerts=[alert(endpoint, "json")])
    [cause] = take(endpoint)["causes"]
    assert cause["trigger"].endswith(f"`nixie group {cause['key']} --split-by key`")
    client.change_group(cause["key"], split_by="key")
    eventually(lambda: [group["title"] for group in queue.groups()] == ["[key=acme] ValueError: boom"])
    advance(client, 3600)
    repeated = take(endpoint)
    assert repeated["causes"][0]["title"] == "[key=<s>] ValueError: boom"
    assert "acme" not in json.dumps(repeated) and "--split-by" not in json.dumps(repeated)
