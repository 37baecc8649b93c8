"""The first difference of a cause is its trigger. bench/triggers.py measures this on public data."""
import random

import pytest

from lib.triggers import SHAPES, bug, work

OUTAGE = bug("Connection refused")


def differences(queue):
    (group,) = queue.groups()
    return queue.client.get(f"/groups/{group['key']}/differences").json["differences"]


@pytest.mark.parametrize("description", SHAPES)
def test_the_shape_of_a_value(queue, description):
    rng = random.Random(1)
    good, bad = SHAPES[description]
    work(queue, [({"text": good(rng)}, {}, None) if i % 4 else ({"text": bad(rng)}, {}, bug()) for i in range(120)])
    first = differences(queue)[0]
    assert f"{first['field']} {first['description']}".startswith(f"payload.text {description}")
    assert (first["letters"]["matching"], first["succeeded"]["matching"]) == (30, 0)


def test_a_mask_hides_the_shape(queue):
    queue.put(mask=["payload.text"])
    work(queue, [({"text": "abcdefg"}, {}, None) if i % 4 else ({"text": "aé"}, {}, bug("bad text")) for i in range(120)])
    assert differences(queue) == []


@pytest.mark.parametrize("failure", [bug("unknown taxCode"), bug("no rate for ICMS"), bug(line='rate(order["tax_code"])')])
def test_the_field_that_the_error_names_is_first_and_the_rest_is_folded(queue, failure):
    good, bad = {"country": "DE", "tax_code": "VAT"}, {"country": "BR", "tax_code": "ICMS"}
    work(queue, [(good, {}, None) if i % 4 else (bad, {}, failure) for i in range(120)])
    assert [(d["field"], d.get("named"), d.get("correlated")) for d in differences(queue)] == [
        ("payload.tax_code", True, None), ("payload.country", None, True)]


@pytest.mark.parametrize("error, is_named", [("'NoneType' object is not iterable", None), ("unknown event type", True)])
def test_a_data_type_in_the_error_is_not_the_field_type(queue, error, is_named):
    work(queue, [({"type": "sale"}, {}, None) if i % 4 else ({"type": "refund"}, {}, bug(error)) for i in range(120)])
    assert differences(queue)[0].get("named") is is_named


def test_letters_are_compared_with_their_own_kind(queue):
    kinds = [({"order": 1}, {"task": "charge"}, bug()), ({"order": 1, "card": 1}, {"task": "charge"}, None),
             *[({"email": 1}, {"task": "notify"}, None)] * 8]
    work(queue, kinds * 20)
    (first,) = (d for d in differences(queue) if d["field"].startswith("payload"))
    assert first == differences(queue)[0]
    assert (first["filter"], first["among"], first["succeeded"]) == (
        "-payload.card:*", 'header.task is "charge"', {"matching": 0, "compared": 20})


def test_an_unfamiliar_outage_does_not_blame_the_messages_that_need_the_service(queue):
    work(queue, [({"gift": i % 3 == 0}, {}, i % 3 == 0 and 100 < i < 200 and bug("token expired")) for i in range(300)])
    assert differences(queue) == []


def test_an_unfamiliar_outage_does_not_blame_a_simultaneous_import(queue):
    work(queue, [({"tenant": "big" if i > 200 else f"t{i % 5}"}, {}, i > 197 and bug("read-only transaction")) for i in range(300)])
    assert differences(queue) == []


def test_earlier_attempts_are_no_successes(queue):
    attempts = [({"currency": "XTS"}, {"retries": retries}, retries == 2 and bug()) for retries in range(3)]
    work(queue, [*attempts, ({"currency": "EUR"}, {"retries": 0}, None)] * 20)
    assert [(d["field"], d["succeeded"]) for d in differences(queue)] == [("payload.currency", {"matching": 0, "compared": 20})]


@pytest.mark.parametrize("outcome", [
    lambda i: 100 <= i < 150 and OUTAGE,
    lambda i: 100 <= i < 150 and i % 5 and OUTAGE,
    lambda i: 110 <= i < 140 and bug("the ledger is closed"),
    lambda i: i % 3 == 0 and OUTAGE,
    lambda i: i % 3 and OUTAGE,
], ids=["one batch", "most of one batch", "unknown wording", "one task", "two tasks"])
def test_an_outage_blames_no_field(queue, outcome):
    work(queue, [({"batch": f"b{i // 50}"}, {"task": f"t{i % 3}"}, outcome(i)) for i in range(300)])
    assert differences(queue) == []


def test_a_timeout_that_depends_on_the_message_has_a_trigger(queue):
    work(queue, [({"tenant": f"t{i % 5}"}, {}, i % 5 == 0 and bug("timed out")) for i in range(100)])
    assert [d["filter"] for d in differences(queue)] == ['payload.tenant:"t0"']


def test_a_weak_correlation_is_no_answer(queue):
    rng = random.Random(1)
    work(queue, [({"gift": rng.random() < (0.2 if i % 3 else 0.7)}, {}, i % 3 == 0 and bug()) for i in range(300)])
    assert differences(queue) == []


def test_a_worker_with_many_successes_is_not_blamed(queue):
    work(queue, [({}, {}, i % 2 and OUTAGE) for i in range(80)], worker="a")
    work(queue, [({}, {}, None)] * 60, worker="b")
    assert differences(queue) == []


def test_a_worker_that_reports_under_another_name_is_not_blamed(queue):
    queue.batch([{"payload": "x", "properties": {"message_id": f"m{i}"}} for i in range(40)])
    for i, m in enumerate(queue.claim_many(40, worker="connection-1")):
        if i % 4:
            queue.succeed(m)
        else:
            queue.client.post(f"{queue.path}/errors", {"message_id": f"m{i}", "worker": "host-1", **OUTAGE})
            queue.fail(m, permanent=True)
    assert differences(queue) == []
