"""Filters see every letter, whatever other programs wrote into its payload; and what they cannot judge they leave alone."""
import urllib.parse

import pytest

from lib.jobs import Jobs, bury, counts

SEEN = {
    "hash of 64 bits": '{"c": "acme", "hash": 12345678901234567890}',
    "amount in wei": '{"wei": 1000000000000000000000, "c": "acme"}',
    "a huge number": '{"c": "acme", "n": 1e400}',
    "a member twice": '{"c": "other", "c": "acme"}',
    "half a pair": '{"c": "acme", "text": "\\ud83d"}',
    "byte order mark": '\ufeff{"c": "acme"}',
}
UNSEEN = ["plain text", '{"c": "acme"', "c=acme"]


@pytest.fixture
def jobs(client):
    j = Jobs(client)
    yield j
    j.cancel_all()


def find(queue, text):
    reply = queue.client.call("GET", f"/dead?queue={urllib.parse.quote(queue.name, safe='')}&q={urllib.parse.quote(text)}")
    assert reply.status == 200, reply
    return [m["id"] for m in reply.json["letters"]], reply.json.get("unjudged", 0)


@pytest.mark.parametrize("payload", SEEN.values(), ids=SEEN)
def test_what_others_write_is_seen(queue, jobs, payload):
    ids = bury(queue, 1, payload=payload)
    assert find(queue, "payload.c:acme") == (ids, 0)
    assert find(queue, "-payload.c:acme") == ([], 0)
    job = jobs.read(jobs.discard(queue=queue.name, filter="-payload.c:acme"))
    assert counts(job, "selected", "unjudged") == (0, 0) and queue.counts()["dead"] == 1


@pytest.mark.parametrize("payload", UNSEEN)
def test_what_is_no_json_is_taken_by_neither_side(queue, jobs, payload):
    [other] = bury(queue, 1, payload='{"c": "other"}')
    [unseen] = bury(queue, 1, payload=payload)
    assert find(queue, "payload.c:acme") == ([], 1)
    assert find(queue, "-payload.c:acme") == ([other], 1)
    assert find(queue, f"-payload.c:acme OR id:{unseen}")[0] == [unseen, other]  # what else decides is not lost
    plan = jobs.discard(queue=queue.name, filter="-payload.c:acme", dry_run=True, expect=200)
    assert counts(plan, "selected", "unjudged") == (1, 1)
    job = jobs.read(jobs.discard(queue=queue.name, filter="-payload.c:acme"))
    assert counts(job, "discarded", "unjudged") == (1, 1)
    assert queue.read(unseen)["status"] == "dead" and queue.read(other)["status"] == "discarded"


def test_an_empty_payload_holds_nothing(queue):
    ids = bury(queue, 1, payload="")
    assert find(queue, "-payload.c:acme") == (ids, 0)


def test_a_big_number_is_found_by_all_its_digits(queue):
    [a] = bury(queue, 1, payload='{"n": 12345678901234567890}')
    [b] = bury(queue, 1, payload='{"n": 12345678901234567891}')
    assert find(queue, "payload.n:12345678901234567891") == ([b], 0)
    assert find(queue, "-payload.n:12345678901234567891") == ([a], 0)


def test_what_never_failed_has_no_first_failure(queue):
    queue.enqueue(now="2026-06-01 00:00:00", ttl_seconds=1)
    assert queue.claim(now="2026-06-01 00:01:00") is None
    assert find(queue, "first:<2030-01-01")[0] == [] and len(find(queue, "reason:expired")[0]) == 1
