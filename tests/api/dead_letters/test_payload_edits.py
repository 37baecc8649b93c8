"""Patches and edits work through wrappers, keep untouched bytes and uncover nothing."""
import base64
import gzip
import json
import zlib

import pytest

from lib.wrapped_payloads import HIDDEN, OPTIONS, ORDER, SECRET, WRAPPED, celery, celery_on_sqs, die, dumps, sns

UNWRAP = {"gzip": gzip.decompress, "zlib": zlib.decompress, "base64": base64.b64decode,
          "sns": lambda data: json.loads(data)["Message"].encode(), "celery": lambda data: json.loads(data)["body"].encode()}


def assign(path, value):
    return {"op": "set", "path": path, "value": value}


def remove(path):
    return {"op": "remove", "path": path}


def receive(queue, wrappers=None):
    message = queue.claim()
    data = base64.b64decode(message["payload_base64"]) if message["payload"] is None else message["payload"].encode()
    for wrapper in wrappers or []:
        data = UNWRAP[wrapper](data)
    return data


@pytest.mark.parametrize("mask", [None, ["payload.iban"]])
@pytest.mark.parametrize("kind", WRAPPED)
def test_patches_and_decoded_edits_keep_wrappers_and_untouched_bytes(client, queue, kind, mask):
    wrap, wrappers = WRAPPED[kind]
    queue.put(mask=mask)
    letter = die(client, queue, wrap(dumps(ORDER)))
    changed = dumps({**ORDER, "items": [{"sku": "C-3"}] * 2})
    expected = celery(changed) if "celery" in kind else changed
    patch = [assign("payload.items.sku", "C-3")]
    shown = client.get(f"{queue.path}/messages/{letter['id']}").json
    value = shown["decoded"]["value"] if wrappers else json.loads(shown["payload"])
    text = json.dumps(value, indent=2, ensure_ascii=False).replace("A-1", "C-3").replace("B-2", "C-3")

    preview = queue.edit(letter, patch=patch, dry_run=True, expect=200)
    assert "C-3" in str(preview["after"]) and "A-1" in str(preview["before"]) and (SECRET in str(preview)) == (mask is None)
    assert client.post("/redrives", {"queue": queue.name, "all": True, "patch": patch}).status == 202
    queue.edit(letter, patch=patch, force=True)
    queue.edit(letter, payload_decoded=text, force=True)
    assert [receive(queue, wrappers) for _ in range(3)] == [expected] * 3


def test_a_patch_changes_the_layer_that_has_the_path(client, queue):
    letter = die(client, queue, sns(b'{"Type": "order", "id": 1}'))
    queue.edit(letter, patch=[assign("payload.Type", "N"), assign("payload.Message.id", 2), assign("payload.new", 3)])
    assert receive(queue) == sns(b'{"Type": "order", "id": 2,"new":3}').replace(b"Notification", b"N")


def test_wrapped_text_is_replaced_and_wrapped_json_must_stay_json(client, queue):
    queue.edit(die(client, queue, gzip.compress(b"old")), payload_decoded="new")
    assert receive(queue, ["gzip"]) == b"new"
    for data, error in ((gzip.compress(b"{}"), "is not JSON: line 1"), (gzip.compress(b"{}")[:-4], "damaged")):
        assert error in queue.edit(die(client, queue, data), payload_decoded="{", expect=422)["errors"][0]["message"]


def test_a_masked_replacement_keeps_spaces_and_escapes(client, queue):
    queue.put(mask=["payload.card"])
    original = b'\n{ "n\\u00e4me" : "M\\u00fcller\\/",\r\n  "card": [ 1.10 ],  "old": 1, "list": [ 1, "\\u0061" ], "n": 1 }\n'
    edited = {"näme": "Müller/", "card": HIDDEN, "list": ["a"], "n": 2, "new": {"a": 1}}
    queue.edit(die(client, queue, original), payload=json.dumps(edited))
    assert receive(queue) == b'\n{ "n\\u00e4me" : "M\\u00fcller\\/",\r\n  "card": [ 1.10 ], "list": [ "\\u0061" ], "n": 2, "new":{"a":1} }\n'


CHAIN = dumps([[], {}, {**OPTIONS, "chain": [{}, {"task": "next", "args": [], "kwargs": {"iban": SECRET}}]}])
SUMMARY = {"kwargsrepr": repr({"iban": SECRET})}


@pytest.mark.parametrize(("data", "headers", "edit"), [
    (celery(dumps(ORDER)), SUMMARY, {"patch": [remove("payload.kwargs.iban")]}),
    (celery(dumps(ORDER)), SUMMARY, {"payload": "{}"}),
    (celery_on_sqs(dumps(ORDER)), {}, {"patch": [remove("payload.kwargs.iban")]}),
    (celery_on_sqs(dumps(ORDER)), {}, {"patch": [remove("payload.body")]}),
    (CHAIN, {}, {"patch": [remove("payload.2.chain.1.task")]}),
    (CHAIN, {}, {"patch": [remove("payload.2.chain.0"), remove("payload.2.chain.0.task")]}),
    (CHAIN, {}, {"patch": [assign("payload.3", 0)]}),
    (CHAIN, {}, {"patch": [remove("payload.0")]}),
], ids=range(8))
def test_an_edit_never_uncovers_a_masked_value(client, queue, data, headers, edit):
    queue.put(mask=["payload.kwargs.iban"])
    letter = die(client, queue, data, headers=headers)
    reply = client.post(f"{queue.path}/messages/{letter['id']}/edit", edit)
    assert reply.status in (201, 422)
    assert SECRET not in str([reply.json, queue.list()])
    assert not any(SECRET.encode() in base64.b64decode(m["payload"]) for m in queue.list() if m["payload"].startswith("ey"))


def test_a_masked_argument_is_removed_together_with_its_summary(client, queue):
    queue.put(mask=["payload.kwargs.iban"])
    letter = die(client, queue, celery(dumps({"iban": SECRET})), headers=SUMMARY)
    queue.edit(letter, patch=[remove("payload.kwargs.iban"), remove("header.kwargsrepr")])
    assert receive(queue) == celery(b"{}")


def test_a_header_that_quotes_a_masked_value_can_be_replaced_but_not_uncovered(client, queue):
    queue.put(mask=["payload.iban"])
    letter = die(client, queue, dumps(ORDER), headers={"note": f"pay {SECRET}"})
    queue.edit(letter, patch=[assign("payload.iban", "other")], expect=422)
    queue.edit(letter, payload="{}", headers={"note": HIDDEN}, expect=422)
    for edit in ({"patch": [assign("payload.iban", "other"), assign("header.note", "new")]}, {"headers": {"note": "new"}}):
        assert queue.edit(letter, force=True, **edit)["headers"] == {"note": "new"}
