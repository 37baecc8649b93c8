"""Masks, filters, search, `group_by` and the display read a payload in the same way (docs/guides/payloads.md)."""
import base64
import bz2
import gzip
import json
import unicodedata

import pytest

from lib.wrapped_payloads import HIDDEN, OPTIONS, ORDER, SECRET, WRAPPED, celery, celery_on_sqs, die, dumps, send, sns


def verdict(queue, term):
    """True or False for the queue's only message; None if neither the term nor its negation selects it."""
    found = [len(queue.list(q=text)) for text in (term, f"-{term}")]
    return {(1, 0): True, (0, 1): False, (0, 0): None}[tuple(found)]


@pytest.mark.parametrize("kind", WRAPPED)
def test_every_feature_reads_through_a_wrapper(client, queue, kind):
    wrap, wrappers = WRAPPED[kind]
    queue.put(group_by="payload.items.sku")
    letter = die(client, queue, wrap(dumps(ORDER)))
    path = f"{queue.path}/messages/{letter['id']}"
    assert client.get(f"/groups/{letter['death']['group']}").json["title"] == "payload.items.sku=A-1"
    assert client.get(path).json.get("decoded", {}).get("wrappers") == wrappers
    for term, expected in [("payload.order:61000", True), ("payload.order:>61000", False), ("payload.items.sku:B-2", True),
                           ("payload.name:*Müller", True), ("payload.name:Meier", False), ("text:müller", True), ("text:Meier", False)]:
        assert verdict(queue, term) is expected, term

    queue.put(mask=["payload.iban"])
    shown = client.get(path)
    assert shown.json["masked"] and SECRET.encode() not in shown.body and b"61000" in shown.body
    assert client.get(f"{path}/payload").body in (HIDDEN.encode(), shown.json["payload"].encode())
    assert not wrappers or HIDDEN in shown.json["payload"]
    for term, expected in [("payload.order:61000", True), ("payload.order:1", False), ("payload.iban:DE*", None), ("text:DE0212", None),
                           ("text:müller", True)]:
        assert verdict(queue, term) is expected, term


@pytest.mark.parametrize("path, payload, others", [
    ("items.sku", {"items": [{"sku": 1}, {"sku": SECRET}]}, ["items.0.sku", "sku"]),
    ("items.*.sku", {"items": [{"sku": SECRET}]}, ["items.*.*.sku"]),
    ('"user.email"', {"user.email": SECRET}, ['"user".email']),
    ("user.email", {"user.email": SECRET}, ["user"]),
    ("a.b.c", {"a": {"b.c": SECRET}}, []),
    ("**.email", {"order": {"customers": [{"email": SECRET}]}}, ["*.email"]),
    ("**.email", {"email": SECRET}, []),
    ("*_no", {"card_no": SECRET}, ['"*_no"']),
    ('"a[0]"', {"a[0]": SECRET}, []),
    ("user[email]", {"user[email]": SECRET}, []),
    ('"größe x"', {"größe x": SECRET}, []),
    ('""', {"": SECRET}, []),
    ('"a\\x0ab"', {"a\nb": SECRET}, []),
    ("data.iban", {"data": json.dumps({"iban": SECRET})}, ["iban"]),
    ("args.0", [[SECRET], {}, OPTIONS], ["kwargs.0"]),
    ("kwargs.iban", [[], {"iban": SECRET}, OPTIONS], ["args.iban"]),
    ("1.iban", [[], {"iban": SECRET}, OPTIONS], []),
])
@pytest.mark.parametrize("root", ["payload", "header"])
def test_a_path_means_the_same_in_a_filter_and_in_a_mask(client, queue, root, path, payload, others):
    if root == "header" and isinstance(payload, list):
        path, payload, others = "list.a", {"list": [{"a": SECRET}]}, []
    message = send(client, queue, *([dumps(payload)] if root == "payload" else [b"{}"]), **({"headers": payload} if root == "header" else {}))
    assert verdict(queue, f"{root}.{path}:{SECRET}") is True
    for other in others:
        assert verdict(queue, f"{root}.{other}:{SECRET}") is False, other
    queue.put(mask=[f"{root}.{path}"])
    assert SECRET.encode() not in client.get(f"/messages/{message['id']}").body
    assert verdict(queue, f"{root}.{path}:{SECRET}") is None


@pytest.mark.parametrize("path", ["payload.a..b", "body.a"])
def test_a_path_that_cannot_work_is_refused(queue, path):
    for member, value in (("mask", [path]), ("group_by", path)):
        assert queue.put(**{member: value}, expect=422)["errors"][0]["field"] == member


@pytest.mark.parametrize("path", ["payload.items[*].card", "payload.items[].card", "payload.'a'", "payload. 'a'", "payload.“a”",
                                  "payload.a,payload.b", 'header."a', 'header. "a" '])
def test_only_a_mask_refuses_the_syntax_of_other_path_languages(queue, path):
    assert queue.put(mask=[path], expect=422)["errors"][0]["field"] == "mask"
    queue.put(group_by=path)


@pytest.mark.parametrize("root", ["payload", "header"])
@pytest.mark.parametrize("name", ["email ", " email", "email\u00a0 ", "\ufeffemail", "email\n"])
def test_a_mask_hides_a_name_with_and_without_its_white_space(client, queue, root, name):
    queue.put(mask=[f"{root}.user.{name}"])
    content = {"user": {name: "first-secret", "email": "second-secret", "plan": "gold"}, "user.email": "third-secret"}
    message = send(client, queue, dumps(content)) if root == "payload" else send(client, queue, b"{}", headers=content)
    shown = client.get(f"/messages/{message['id']}").body
    assert b"-secret" not in shown and b"gold" in shown


@pytest.mark.parametrize("path, hidden", [('payload."a "', ["a "]), ("payload. ", [" "]), ('payload."b\\". ".a ', ['b". '])])
def test_a_mask_does_not_trim_a_quoted_or_blank_name(client, queue, path, hidden):
    queue.put(mask=[path])
    message = send(client, queue, dumps({"a": 1, "a ": 2, " ": 3, 'b". ': {"a": 4}}))
    shown = json.loads(client.get(f"/messages/{message['id']}").json["payload"])
    assert [name for name, value in shown.items() if HIDDEN in str(value)] == hidden


@pytest.mark.parametrize("root", ["payload", "header"])
@pytest.mark.parametrize("name", ["items[0]", "items[]", "`items`", "items,payload"])
def test_punctuation_in_a_filter_is_part_of_the_name(client, queue, root, name):
    content = {name: "A", "items": ["B"]}
    send(client, queue, dumps(content), headers=content)
    assert [verdict(queue, f"{root}.{name}:{value}") for value in "AB"] == [True, False]


@pytest.mark.parametrize("name", ["items[0]", "sku ", " sku", "'sku'"])
def test_grouping_and_patches_take_a_name_literally(client, queue, name):
    queue.put(group_by=f"payload.{name}")
    for value in "AAB":
        die(client, queue, dumps({name: value, "sku": "C"}))
    assert len({letter["death"]["group"] for letter in queue.letters()}) == 2
    patch = [{"op": "set", "path": f"payload.{name}", "value": "D"}]
    assert client.post("/redrives", {"queue": queue.name, "all": True, "sample": 0, "patch": patch}).status < 300
    assert json.loads(queue.claim(wait_seconds=20)["payload"]) == {name: "D", "sku": "C"}


def test_celery_repeats_arguments_in_headers_and_later_tasks(client, queue):
    queue.put(mask=["payload.kwargs.iban"])
    chain = [{"task": "notify", "args": [], "kwargs": {"iban": SECRET, "tone": "polite"}}]
    message = send(client, queue, dumps([[], {"iban": SECRET}, {**OPTIONS, "chain": chain}]),
                   headers={"task": "refund", "kwargsrepr": repr({"iban": SECRET[:9] + "..."})})
    shown = client.get(f"/messages/{message['id']}").json
    assert shown["headers"] == {"task": "refund", "kwargsrepr": HIDDEN}
    assert SECRET not in shown["payload"] and "polite" in shown["payload"]


def test_paths_into_an_envelope_keep_their_meaning(client, queue):
    message = send(client, queue, sns(dumps(ORDER)))
    for term in ("payload.Type:Notification", "payload.Message:*61000*", "payload.Message.order:61000"):
        assert verdict(queue, term) is True, term
    for entry in ("payload.Message", "payload.Message.iban", "payload.**.iban", "payload"):
        queue.put(mask=[entry])
        assert SECRET.encode() not in client.get(f"/messages/{message['id']}").body, entry
        assert verdict(queue, f"payload.iban:{SECRET}") is None, entry


@pytest.mark.parametrize("data, error", [(gzip.compress(dumps(ORDER))[:-9], "damaged"),
                                         (gzip.compress(dumps(ORDER) + b" " * 5_000_000), "exceeds 4 MiB"),
                                         (sns(dumps(ORDER)[:-1]), None)], ids=["damaged", "large", "truncated"])
def test_unreadable_content_is_unjudged_and_hidden_whole(client, queue, data, error):
    path = f"/messages/{send(client, queue, data)['id']}"
    decoded = client.get(path).json["decoded"]
    assert error in decoded["error"] if error else decoded["format"] == "text"
    assert verdict(queue, "payload.order:61000") is None
    assert verdict(queue, "text:61000") is (None if error else True)
    queue.put(mask=["payload.other"])
    assert HIDDEN in client.get(path).json["payload"] and SECRET.encode() not in client.get(path).body


@pytest.mark.parametrize("payload, text", [
    (json.dumps({"a": "Müller"}), "MÜLLER"),
    (json.dumps({"a": json.dumps({"b": "Müller"})}), "müller"),
    (json.dumps({"a": "Müller 🎉"})[:-2], "müller 🎉"),
    (r'{"url":"https:\/\/shop.example\/orders\/17"}', "shop.example/orders/17"),
    (r'{"company":"Smith \u0026 Sons"}', "Smith & Sons"),
    (r'{"a":"M\u00fcller"}', "u00fc"),
    ("Иван", "иван"),
    ("ΟΔΟΣ", "οδος"),
    ("HAUPTSTRASSE", "hauptstraße"),
    ("Hauptstraße", "STRASSE"),
    (unicodedata.normalize("NFD", "Müller"), "Müller"),
    ("a" * 9000 + "b" + "a" * 900, "A" * 900 + "b" + "A" * 900),
], ids=lambda value: ascii(value)[:20])
def test_text_search(client, queue, payload, text):
    queue.enqueue(payload)
    assert verdict(queue, f'text:"{text}"') is True
    assert verdict(queue, f'text:"{text}q"') is False


def test_text_search_covers_the_stack_trace(client, queue):
    queue.enqueue("{}")
    queue.fail(queue.claim(), permanent=True, detail='File "billing.py", line 3, in charge_card')
    assert [len(queue.letters(q=text)) for text in ("text:charge_card", "-text:charge_card", "text:refund")] == [1, 0, 0]


@pytest.mark.parametrize("payload, term", [
    ('{"n": 6.1e4}', "n:61000"), ('{"n" :\n61000.0}', "n:61000"), ('{"n": [1, 61000]}', "n:>60000"), ('{"n": "61000"}', "n:61000"),
    ('{"\\u006e": 5}', "n:5"), ('{"n": 1e3}', "n:1000*"), ('{"a": "\\u0041-1"}', "a:A-1"), ('{"a": "{\\"n\\": 5}"}', "a.n:4..6"),
    ('[[5], {}, null]', "args:5"), ('[5]', "0:5"), ('{"a.n": -5}', "a.n:<0"), ('{"a": ""}', 'a:""'), ('{"a": true}', "a:t*"),
])
def test_the_literal_test_rejects_no_match(client, queue, payload, term):
    queue.enqueue(payload)
    assert verdict(queue, f"payload.{term}") is True


@pytest.mark.parametrize("data", [bz2.compress(dumps(ORDER)), json.dumps(ORDER).encode("utf-16-le"), '{"a": "Müller"}'.encode("latin-1"),
                                  base64.b64encode(bz2.compress(dumps(ORDER))), celery_on_sqs(dumps(ORDER), bz2.compress)],
                         ids=["bzip2", "UTF-16", "Latin-1", "base64", "celery"])
def test_an_unreadable_payload_is_neither_excluded_nor_patched_nor_quoted(client, queue, data):
    send(client, queue, data)
    letter = queue.fail(queue.claim(), permanent=True, error=f"no account {SECRET}")
    assert verdict(queue, "text:Meißner") is None
    queue.edit(letter, patch=[{"op": "set", "path": "payload.kwargs.order", "value": 1}], expect=422)
    queue.put(mask=["payload.iban"])
    assert queue.read(letter)["last_error"] == HIDDEN


def test_base64_in_another_member_is_unjudged_and_hidden(client, queue):
    message = send(client, queue, dumps({"message": {"data": base64.b64encode(dumps(ORDER)).decode(), "id": "7"}}))
    assert queue.list(q="-payload.message.data.order:61000") == []
    queue.put(mask=["payload.**.iban"])
    assert json.loads(queue.read(message)["payload"]) == {"message": {"data": HIDDEN, "id": "7"}}


def test_a_deep_mask_leaves_an_envelope_without_the_field_visible(client, queue):
    queue.put(mask=["payload.**.card"])
    assert "masked" not in queue.read(send(client, queue, sns(dumps(ORDER))))


@pytest.mark.parametrize("wrap", [base64.b64encode, celery_on_sqs])
def test_the_characters_of_base64_are_not_text(client, queue, wrap):
    send(client, queue, wrap(dumps(ORDER)))
    encoded = base64.b64encode(dumps(ORDER) if wrap is base64.b64encode else celery(dumps(ORDER)))
    assert verdict(queue, f"text:{encoded[20:28].decode()}") is False


def test_the_event_in_a_lambda_invocation_record(client, queue):
    queue.put(mask=["payload.iban"])
    letter = die(client, queue, dumps({"requestContext": {}, "requestPayload": ORDER}))
    assert SECRET not in letter["payload"] and verdict(queue, "payload.order:61000") is True
    queue.edit(letter, patch=[{"op": "set", "path": f"payload.{name}", "value": 1} for name in ("order", "new")])
    assert json.loads(queue.claim()["payload"]) == {"requestContext": {}, "requestPayload": {**ORDER, "order": 1, "new": 1}}
