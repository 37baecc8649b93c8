"""A message says whether each failure counted, and why it waits."""
import json

import pytest

from lib.guards import World
from lib.server import run
from lib.webhooks import eventually

RELEASE = [{"error": "Busy", "action": "release", "delay_seconds": 0}]
AT_ONCE = {"kind": "fixed", "base_seconds": 0}
FREE_COUNTED_FREE_COUNTED = [(1, False, "rule"), (2, True, None), (3, False, "rule"), (4, True, None)]


def failures(queue, message):
    lines = queue.attempts(message)
    return [(line["attempt"], line.get("counted"), line.get("excuse")) for line in lines if line["event"] == "failed"]


def die_after_free_failures(world, **policy):
    queue = world.queue(max_retries=2, backoff=AT_ONCE, rules=RELEASE, **policy)
    message = queue.enqueue()
    for error_class in ("Busy", "KeyError", "Busy", "KeyError"):
        queue.fail(queue.claim(worker="w1"), error_class=error_class, error="boom")
    return queue, message


def nixie(world, *args):
    done = run("--server", f"http://127.0.0.1:{world.server.port}", *map(str, args))
    assert done.returncode == 0, done.stderr
    return done


def test_the_history_marks_free_failures(world):
    queue, message = die_after_free_failures(world)
    assert failures(queue, message) == FREE_COUNTED_FREE_COUNTED
    lines = queue.attempts(message)
    assert [line["event"] for line in lines] == ["claimed", "failed"] * 4
    assert "a rule of the queue" in lines[1]["excuse_summary"] and lines[1]["worker"] == "w1" and "counted" not in lines[0]
    assert queue.read(message)["death"]["worker"] == "w1"


def test_the_marks_survive_a_move_a_restart_and_a_redrive(start):
    world = World(start())
    queue, message = die_after_free_failures(world, dead_target={"queue": "dlq"})
    world.restart()
    assert failures(queue, message) == FREE_COUNTED_FREE_COUNTED
    queue.replay(message)
    queue.fail(queue.claim(), error_class="Busy")
    assert failures(queue, message) == [*FREE_COUNTED_FREE_COUNTED, (5, False, "rule")]


def test_the_marks_survive_the_shortening_of_a_long_history(world):
    queue = world.queue(rules=RELEASE)
    message = queue.enqueue()
    for _ in range(105):
        queue.fail(queue.claim(), error_class="Busy")
    assert failures(queue, message) == [(n, False, "rule") for n in (1, 2, 3, *range(86, 106))]


def test_an_export_keeps_the_marks(world, start):
    queue, message = die_after_free_failures(world)
    letter = json.loads(nixie(world, "export", queue.name).stdout.splitlines()[-1])
    other = World(start())
    other.client.take_in(queue.name, [letter])
    assert failures(other.client.queue(queue.name), message) == FREE_COUNTED_FREE_COUNTED


def test_without_marks_no_failure_is_said_to_have_counted(world, start):
    queue, message = die_after_free_failures(world)
    letter = json.loads(nixie(world, "export", queue.name).stdout.splitlines()[-1])
    for line in letter["attempts"]:
        line.pop("excuse", None)
    other = World(start())
    other.client.take_in(queue.name, [letter])
    assert failures(other.client.queue(queue.name), message) == [(n, None, None) for n in (1, 2, 3, 4)]


def test_a_reported_error_is_no_counted_failure(world):
    queue = world.queue(backoff=AT_ONCE, rules=RELEASE)
    message = queue.enqueue()
    for error_class in ("KeyError", "Busy", None):
        claimed = queue.claim()
        reply = world.client.post(queue.path + "/errors", {"sole_delivery": True, "error_class": "Reported", "error": "boom"})
        assert reply.status == 204, reply
        if error_class:
            queue.fail(claimed, error_class=error_class, error="boom")
    assert failures(queue, message) == [(1, True, None), (2, False, "rule"), (3, None, None)]


@pytest.mark.parametrize("command", ["show", "attempts"])
def test_the_command_line_marks_free_failures(world, command):
    queue, message = die_after_free_failures(world)
    done = nixie(world, command, queue.name, message["id"], "-o", "table")
    assert done.stdout.count("failed (free: rule)") == 2 and done.stderr.count("a rule of the queue") == 1


def waiting(queue, message):
    found = queue.read(message).get("waiting")
    assert [m.get("waiting") for m in queue.all() if m["id"] == message["id"]] == [found]
    return found and (found["reason"], found.get("ends_at"))


def test_a_delay_and_a_backoff(world):
    queue = world.queue(backoff={"kind": "fixed", "base_seconds": 60})
    message = queue.enqueue(delay_seconds=5)
    assert waiting(queue, message) == ("delay", world.time(5))
    world.wait(5)
    assert waiting(queue, message) is None
    queue.fail(queue.claim())
    assert waiting(queue, message) == ("backoff", world.time(60))
    queue.pause()
    world.wait(60)
    assert waiting(queue, message) == ("paused", None)


@pytest.mark.parametrize("policy, reason", [({"order": "block"}, "key"), ({"max_processing": 1}, "max_processing"), ({"max_rate": 0.01}, "max_rate")])
def test_behind_a_message_in_progress(world, policy, reason):
    queue = world.queue(**policy)
    first, second = queue.enqueue(key="k"), queue.enqueue(key="k")
    queue.claim()
    assert (waiting(queue, first), waiting(queue, second)) == (None, (reason, None))


def test_an_open_breaker(world):
    queue = world.queue(rules=[{"error": "Down", "action": "pause"}])
    first, second = queue.enqueue(), queue.enqueue()
    queue.fail(queue.claim(), error_class="Down")
    assert waiting(queue, second) == ("breaker", None) and failures(queue, first) == [(1, False, "breaker")]


def test_a_suspended_retry(world):
    queue = world.queue(protect=True, outage_seconds=600)
    messages = [queue.enqueue() for _ in range(3)]
    for claimed in queue.claim_many(3):
        queue.fail(claimed)
    world.wait(30)
    probe = queue.claim()
    assert [waiting(queue, m) for m in messages if m["id"] != probe["id"]] == [("suspended", world.time(570))] * 2
    assert queue.info()["suspended"] == 2
    queue.fail(probe)
    assert failures(queue, probe)[-1] == (2, False, "outage")


@pytest.mark.parametrize("policy", [{}, {"outage_seconds": 300}, {"max_deliveries": 5}])
def test_a_lone_bad_message_stays_within_the_plan(world, policy):
    queue = world.queue(protect=True, **policy)
    plan = json.loads(nixie(world, "plan", "--queue", queue.name).stdout)
    message, began = queue.enqueue(), world.seconds
    while queue.read(message)["status"] != "dead":
        if claimed := queue.claim():
            queue.fail(claimed)
        else:
            world.wait(4)
    assert len(failures(queue, message)) <= plan["max_runs"]
    assert "max_deliveries" in policy or world.seconds - began >= plan["outage_survived_seconds"]


def test_the_command_line_shows_no_retry_time_for_a_suspended_message(live, live_queue):
    live_queue.put(protect=True, backoff=AT_ONCE)
    live_queue.batch([{"payload": "x"}] * 3)
    for claimed in live_queue.claim_many(3):
        live_queue.fail(claimed)
    suspended = eventually(lambda: [m for m in live_queue.all() if m.get("waiting", {}).get("reason") == "suspended"])
    shown = nixie(World(live), "show", live_queue.name, suspended[-1]["id"], "-o", "table").stdout
    assert "the retry is suspended" in shown and "retry_after" not in shown
    assert "suspended" in nixie(World(live), "ls", live_queue.name, "-o", "table").stdout
