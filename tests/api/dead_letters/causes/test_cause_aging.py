"""A cause on a server with a long history behaves as on a new one."""
import pytest

from lib.client import Client, at

DAY = 86400
FIELDS = ["currency", "email", "vat", "country", "amount", "sku", "postcode", "phone", "locale", "plan", "coupon", "region"]


@pytest.fixture
def client(start):
    return Client(start(), now=at(0))


def fail(queue, version=None, **failure):
    queue.enqueue("x")
    return queue.fail(queue.claim(worker_version=version), permanent=True, **{"error_class": "Timeout", "error": "no answer", **failure})


def fix(queue, letter):
    queue.replay(letter)
    queue.succeed(queue.claim())


def versions(queue):
    [cause] = queue.groups()
    return {v["version"]: (v["count"], v["total"]) for v in cause["versions"]}


def test_new_versions_replace_the_oldest_without_letters(client):
    queue = client.queue("orders")
    for release in range(40):
        letter = fail(queue, f"1.{release}")
        if release == 3:
            discarded = queue.discard(letter)
        elif release not in (7, 39):
            fix(queue, letter)
    queue.undiscard(discarded)
    expected = {f"1.{n}": (0, 1) for n in range(26, 39)} | dict.fromkeys(["1.3", "1.7", "1.39"], (1, 1))
    assert versions(queue) == expected
    client.close()
    client.server.restart(kill=True)
    assert versions(queue) == expected
    assert [m["id"] for m in queue.letters("version:1.3")] == [discarded["id"]]


@pytest.mark.parametrize("target", [None, {"queue": "dlq"}])
def test_the_newest_versions_are_listed_although_all_have_letters(client, target):
    queue = client.queue("orders")
    client.queue("dlq").put()
    queue.put(dead_target=target)
    for release in range(40):
        fail(queue, f"1.{release}")
    plan = client.post("/redrives", {"queue": "orders", "all": True, "dry_run": True}).json
    assert any(w["code"] == "old_version" and "1.39" in str(w) for w in plan["warnings"])
    for kill in (True, False):
        client.close()
        client.server.restart(kill=kill)
        assert versions(queue) == {f"1.{n}": (1, 1) for n in range(24, 40)}
        for version in ("1.0", "1.16", "1.39"):
            assert [m["death"]["worker_version"] for m in queue.letters(f"version:{version}")] == [version]


def test_version_ids_are_reused_only_when_their_letters_are_gone(client):
    queue = client.queue("orders")
    letters = [fail(queue, f"1.{release}") for release in range(256)]
    assert list(versions(queue))[-1] == "1.254"
    fix(queue, letters[5])
    letter = fail(queue, "2.0")
    assert versions(queue)["2.0"] == (1, 1)
    assert [m["id"] for m in queue.letters("version:2.0")] == [letter["id"]]


def test_versions_of_letters_in_a_dead_letter_queue(client):
    queue, dlq = client.queue("orders"), client.queue("dlq")
    dlq.put()
    queue.put(dead_target={"queue": "dlq"})
    for release in range(20):
        fail(queue, f"1.{release}")
        dlq.succeed(dlq.claim())
    fail(queue, "2.0")
    assert versions(queue)["2.0"] == (1, 1)


def missing(queue, field):
    frame = f'  File "/app/orders.py", line {20 + FIELDS.index(field)}, in handle'
    return fail(queue, error_class="KeyError", error=repr(field), detail=f"Traceback (most recent call last):\n{frame}\nKeyError: {field!r}\n")


@pytest.mark.parametrize("is_learned", [False, True])
def test_fixed_bugs_do_not_merge_new_ones(client, is_learned):
    queue = client.queue("orders")
    letters = (missing(queue, field) for field in FIELDS[:9])
    for letter in list(letters) if is_learned else letters:
        fix(queue, letter)
    client.now = at(30 * DAY * is_learned)
    for field in FIELDS[9:]:
        missing(queue, field)
    assert {(g["title"], g["regressed_at"]) for g in queue.groups()} == {(f"KeyError: {field!r}", None) for field in FIELDS[9:]}


def test_letters_that_leave_at_once_still_teach_a_pattern(client):
    queue, keys = client.queue("orders"), []
    for name in ("acme", "globex", "initech", "hooli", "umbrella", "wonka"):
        letter = fail(queue, error=f"the ledger of {name} needs attention")
        keys.append(letter["death"]["group"])
        fix(queue, letter)
    assert len(set(keys)) == 4


def test_one_queue_cannot_use_up_the_causes_of_another(client):
    noisy, quiet = client.queue("noisy"), client.queue("quiet")
    fixed = fail(quiet)
    fix(quiet, fixed)
    for _ in range(101):
        noisy.batch([{"payload": "x"}] * 100)
        noisy.settle([{"id": m["id"], "action": "fail", "permanent": True, "fingerprint": str(m["id"])} for m in noisy.claim_many(100)])
    assert client.group(fail(noisy)["death"]["group"])["title"] == "(other causes)"
    assert client.group(fail(quiet)["death"]["group"])["total"] == 2
    client.queue("dlq").put()
    quiet.put(dead_target={"queue": "dlq"})
    for name in ("First", "Second"):
        fail(quiet, error_class=name)
    assert {g["error_class"] for g in quiet.groups()} == {"Timeout", "First", "Second"}
