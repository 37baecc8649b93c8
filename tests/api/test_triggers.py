"""The first difference of a cause is its trigger. bench/triggers.py measures this on public data."""
import json
import random

import pytest


def bug(error="boom", line="handle(message)"):
    return {"error_class": "ValueError", "error": error,
            "detail": f'Traceback (most recent call last):\n  File "/app/shop.py", line 7, in work\n    {line}\nValueError: {error}\n'}


OUTAGE = bug("Connection refused")


def work(queue, traffic, **claim):
    """`traffic` has a payload, headers and a failure, which may be false, for each message."""
    queue.batch([{"payload": json.dumps(payload), "headers": headers} for payload, headers, _ in traffic])
    queue.settle([{"id": m["id"], **({"action": "fail", "permanent": True, **failure} if failure else {"action": "succeed"})}
                  for m, (_, _, failure) in zip(queue.claim_many(len(traffic), **claim), traffic, strict=True)])


def differences(queue):
    (group,) = queue.groups()
    return queue.client.get(f"/groups/{group['key']}/differences").json["differences"]


def word(rng, length=None):
    return "".join(rng.choices("abcdefgh", k=length or rng.randrange(3, 20)))


SHAPES = {
    "has at least 30 characters": (word, lambda rng: word(rng, rng.randrange(30, 33))),
    "has at least 300 characters": (word, lambda rng: word(rng, 300)),
    "has at least 4 items": (lambda rng: [1] * rng.randrange(1, 4), lambda rng: [1] * rng.randrange(4, 6)),
    "contains non-ASCII characters": (word, lambda rng: word(rng) + "é"),
    "contains emoji or other 4-byte characters": (lambda rng: word(rng) + "€", lambda rng: word(rng) + "🙂"),
    "contains a line break": (word, lambda rng: f"a\n{word(rng)}"),
    "begins or ends with whitespace": (word, lambda rng: word(rng) + " "),
    "is not an ISO 8601 date": (lambda rng: f"2026-05-{rng.randrange(10, 30)}", lambda rng: f"{rng.randrange(10, 30)}-05-2026"),
    "is not a numeric string": (lambda rng: str(rng.random()), lambda rng: str(rng.random()).replace(".", ",")),
    "has a fractional part": (lambda rng: rng.randrange(100), lambda rng: rng.randrange(100) + 0.5),
    "has more than two decimal places": (lambda rng: f"{rng.uniform(1, 900):.2f}", lambda rng: f"{rng.uniform(1, 90):.3f}"),
    "is not a valid JSON document": (lambda rng: json.dumps({"name": word(rng)}), lambda rng: str({"name": word(rng)})),
    'contains "+"': (lambda rng: f"{word(rng)}@a.example", lambda rng: f"{word(rng)}+x@a.example"),
    'begins with "http:"': (lambda rng: f"https://{word(rng)}", lambda rng: f"http://{word(rng)}"),
    'ends with ".heic"': (lambda rng: word(rng) + ".jpeg", lambda rng: word(rng) + ".heic"),
    "is formatted like": (lambda rng: f"{word(rng)}-{rng.randrange(99)}", lambda rng: f"{rng.randrange(99)}-{word(rng)}"),
    "has an unusual value such as": (lambda rng: rng.choice(["eur", "usd"]), lambda rng: word(rng, 3)),
}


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
