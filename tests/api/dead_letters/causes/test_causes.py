"""Version 3 of the grouping: real crashes, learned variables, titles and culprits."""
import collections
import json

import pytest

from lib.client import Client
from lib.crashes import CRASHES, die
from lib.server import Server

USERS = ["alice", "bob", "carol", "dmitri", "eve", "fatima"]


def raise_at(queue, line, message):
    return die(queue, message, error_class="Error", detail=f"Error: {message}\n    at pay (/app/billing.js:{line}:9)\n")


def causes(queue):
    return {g["title"]: g["count"] for g in queue.groups()}


def test_each_bug_of_the_corpus_is_one_cause(queue):
    keys = collections.defaultdict(set)
    for crash in CRASHES:
        keys[crash["bug"]].add(die(queue, "crashed", error_class=f"exit {crash['status']}", detail=crash["output"]))
    assert [bug for bug in keys if len(keys[bug]) > 1] == []
    groups = {g["key"]: (g["title"], g["culprit"]) for g in queue.groups(limit=100)}
    assert len(set(groups.values())) == len(keys) == 48
    for bug, title, culprit in [
            ("bugs.py:http_404", "requests.exceptions.HTTPError: 404 Client Error: Not Found for url: <url> [host shop.example]", "fetch (bugs.py)"),
            ("Bugs.java:status_502", "java.lang.IllegalStateException: payment service returned 502 for order <n>", "Bugs.charge (Bugs.java)"),
            ("bugs.js:mailbox", "RangeError: no mailbox is configured for <*> yet", "Object.greet (bugs.js)"),
            ("bugs.go:map", "panic: assignment to entry in nil map", "main.count (bugs.go)"),
            ("bugs.rs:coupon", "panic: the coupon was validated", "bugs::discount (bugs.rs)"),
            ("bugs.rb:zero", "ZeroDivisionError: divided by 0", "share (bugs.rb)"),
            ("bugs.php:json", "JsonException: Syntax error", "import (bugs.php)")]:
        assert [groups[key] for key in keys[bug]] == [(title, culprit)]


def test_a_title_loses_only_the_values_that_differ(queue):
    die(queue, "order 7 timed out after 30 s")
    assert causes(queue) == {"order 7 timed out after 30 s": 1}
    die(queue, "order 8 timed out after 30 s")
    die(queue, "order 7 timed out after 30 s")
    assert causes(queue) == {"order <n> timed out after 30 s": 3}
    assert "culprit" not in queue.groups()[0]


def test_a_variable_is_learned_from_several_values(queue):
    for user in [*USERS, "alice", "nobody expired"]:
        die(queue, f"the mailbox for {user} is over quota")
    assert causes(queue) == {f"the mailbox for {user} is over quota": count
                             for user, count in {"alice": 2, "bob": 1, "carol": 1, "<*>": 3, "nobody expired": 1}.items()}


@pytest.mark.parametrize("form,words", [("the gateway said: connection {}", "refused reset closed aborted timeout"),
                                        ("the order lacks its {}", "currency address amount email phone"),
                                        ("the gateway returned {}", "400 404 429 500 503")])
def test_words_that_tell_bugs_apart_are_not_learned(queue, form, words):
    for word in words.split():
        die(queue, form.format(word))
        raise_at(queue, 1, form.format(word))
    assert len(queue.groups()) == 10


def test_one_statement_teaches_a_variable_that_survives_restarts_and_releases(tmp_path):
    with Server(tmp_path / "data") as server:
        client = Client(server)
        queue = client.queue("mail")
        key = raise_at(queue, 4, "no mailbox for alice yet")
        assert raise_at(queue, 9, "no mailbox for robots yet") != key
        assert raise_at(queue, 4, "no mailbox for bob yet") == key
        client.close()
        server.restart(kill=True)
        assert raise_at(queue, 17, "no mailbox for carol yet") == key
        assert client.group(key)["culprit"] == "pay (billing.js)"
        client.close()


def test_a_message_can_have_several_variables(queue):
    for line, user, team in [(4, "alice", "sales"), (4, "bob", "sales"), (4, "carol", "legal"), (9, "eve", "support")]:
        raise_at(queue, line, f"the seat for {user} in team {team} is taken")
    assert causes(queue) == {"Error: the seat for <*> in team <*> is taken": 4}


def test_a_proper_noun_is_one_variable(queue):
    def refuse(person, city):
        return raise_at(queue, 4, f"cannot ship to {person} in {city}: no carrier")

    key = refuse("Ann Lee", "Oslo")
    assert refuse("Ludwig van der Rohe", "New York") == refuse("Seán O'Casey", "Rio de Janeiro") == key
    assert refuse("Ann Lee", "Oslo Suspended") != key


@pytest.mark.parametrize("rules,function", [(None, "net.vendor.Pool.get"), (["com.shop."], "com.shop.retry.Loop.run"),
                                            (["com.shop.", "!.retry."], "com.shop.Billing.charge"),
                                            (["!net.vendor."], "com.shop.retry.Loop.run"), (["org.apache."], "org.apache.Client.send")])
def test_a_queue_corrects_the_application_frames(queue, rules, function):
    assert queue.client.put(queue.path, {"application_frames": rules}).status < 300
    frames = ["org.apache.Client.send", "net.vendor.Pool.get", "com.shop.retry.Loop.run", "com.shop.Billing.charge"]
    die(queue, "x", detail="a.Error: x\n" + "".join(f"\tat {frame}(Unknown Source)\n" for frame in frames))
    assert queue.groups()[0]["culprit"] == function


@pytest.mark.parametrize("rules", ["com.shop.", [""], ["!"], [7], ["x" * 101], ["x"] * 17])
def test_invalid_application_frames_are_refused(queue, rules):
    assert queue.client.put(queue.path, {"application_frames": rules}).status == 422


def test_free_text_from_one_place_makes_a_bounded_number_of_causes(queue):
    for n in range(1, 41):
        raise_at(queue, 1, "rejected " * n)
    assert len(queue.groups(limit=100)) == 33


@pytest.mark.parametrize("is_set_later", [False, True])
def test_a_mask_applies_to_the_root_cause(queue, is_set_later):
    def set_mask():
        assert queue.client.put(queue.path, {"mask": ["payload.name"]}).status < 300

    if not is_set_later:
        set_mask()
    queue.enqueue(json.dumps({"name": "Rumpelstiltskin"}))
    queue.fail(queue.claim(), permanent=True, error="failed",
               detail="a.OuterError: failed\n\tat a.B.c(B.java:1)\nCaused by: a.RootError: Rumpelstiltskin is banned\n")
    set_mask()
    assert causes(queue) == {"a.RootError: [masked] is banned": 1}
