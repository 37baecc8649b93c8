"""A diagnosis outlives the successes that it was made with, but not its messages or its masks."""
import json
import random

import pytest

from lib.client import T0, Client, at
from lib.observe import eventually

NIGHT = 8 * 3600


def run_batch(queue, fails, day="2026-06-01", **failure):
    rng = random.Random(1)
    orders = [{"n": n, "day": day, "currency": rng.choice(["EUR", "EUR", "USD", "JPY"])} for n in range(200)]
    queue.batch([{"payload": json.dumps(order)} for order in orders])
    failure = {"action": "fail", "error": "refused", **(failure or {"permanent": True})}
    queue.settle([{"id": m["id"], **(failure if fails(json.loads(m["payload"])) else {"action": "succeed"})} for m in queue.claim_many(200)])


def is_yen(order):
    return order["currency"] == "JPY"


def compare(queue, seconds=None):
    if seconds is not None:
        queue.client.now = at(seconds)
    return queue.client.get(f"/groups/{queue.groups(retrying='yes')[0]['key']}/differences").json


def triggers(comparison):
    return [f"{d['field']} {d['description']}" for d in comparison["differences"][:1]]


def test_the_trigger_is_kept_without_a_request_and_across_a_crash(start):
    server = start()
    run_batch(Client(server, now=T0).queue("q"), is_yen)
    file = server.data / "diagnoses"
    eventually(lambda: file.exists() and b"JPY" in file.read_bytes())
    server.kill()
    queue = Client(start(data=server.data), now=at(NIGHT)).queue("q")
    eventually(lambda: queue.counts()["succeeded"] == 0)
    stored = compare(queue)
    assert (triggers(stored), stored["computed_at"]) == (['payload.currency is "JPY"'], T0)

    queue.put(mask=["payload.currency"])
    eventually(lambda: not file.exists())


def test_a_damaged_file_is_ignored(start):
    server = start()
    queue = Client(server, now=T0).queue("q")
    run_batch(queue, is_yen)
    compare(queue)
    server.stop()
    file = server.data / "diagnoses"
    file.write_bytes(file.read_bytes().replace(b"JPY", b"JPZ"))
    assert triggers(compare(Client(start(data=server.data)).queue("q"), NIGHT)) == []


@pytest.fixture
def diagnosed(queue):
    run_batch(queue, is_yen)
    assert "computed_at" not in compare(queue)
    assert triggers(compare(queue, NIGHT)) == ['payload.currency is "JPY"']
    return queue


def test_a_new_mask_drops_it(diagnosed):
    diagnosed.put(mask=["payload.currency"])
    assert "JPY" not in json.dumps(compare(diagnosed))


def test_it_ends_with_most_of_its_letters(diagnosed):
    letters = diagnosed.letters()
    for letter in letters[:5]:
        diagnosed.discard(letter)
    assert triggers(compare(diagnosed))
    for letter in letters[5:-5]:
        diagnosed.discard(letter)
    assert triggers(compare(diagnosed)) == []


def test_it_ends_with_a_purge_of_retrying_messages(queue):
    queue.put(max_retries=25, backoff={"kind": "fixed", "base_seconds": 86400, "jitter": "none"})
    run_batch(queue, is_yen, permanent=False)
    assert triggers(compare(queue)) and triggers(compare(queue, NIGHT))
    assert queue.client.post(queue.path + "/cancel", {"all": True}).status == 202
    eventually(lambda: queue.counts()["pending"] == 0)
    queue.enqueue("{}")
    queue.fail(queue.claim(), error="refused")
    assert "JPY" not in json.dumps(compare(queue))


def test_the_next_night_replaces_it(diagnosed):
    run_batch(diagnosed, lambda order: order["currency"] == "USD", "2026-06-02")
    current = compare(diagnosed)
    assert triggers(current) == ['payload.currency is "USD"'] and "computed_at" not in current


@pytest.mark.parametrize("keep_seconds", [3600, 7 * 86400])
def test_successes_of_another_night_are_not_compared(queue, keep_seconds):
    queue.put(retention={"succeeded_seconds": keep_seconds})
    run_batch(queue, lambda _: True)
    queue.client.now = at(NIGHT)
    run_batch(queue, lambda _: False, "2026-06-02")
    assert (compare(queue)["succeeded"], compare(queue)["differences"]) == (0, [])


def test_messages_that_succeeded_after_a_fix_do_not_hide_the_trigger(queue):
    queue.put(max_retries=2, backoff={"kind": "fixed", "base_seconds": 10, "jitter": "none"})
    run_batch(queue, is_yen, permanent=False)
    queue.client.now = at(10)
    retries = queue.claim_many(200)
    queue.settle([{"id": m["id"], **({"action": "succeed"} if i % 4 else {"action": "fail", "error": "refused"})}
                  for i, m in enumerate(retries)])
    assert compare(queue)["differences"][0]["succeeded"]["matching"] == 0
