"""The objectives `finish_seconds` and `dead_share`."""
import json
import random

import pytest

from lib.jobs import Jobs
from lib.observe import eventually, metric
from lib.on_call import DAY, DIE, FAIL, FLAGS, HOUR, MINUTE, SUCCEED, OnCall
from lib.server import run
from lib.storage import SMALL, compact_past, server_env
from lib.webhooks import reload

TEN_MINUTES = {"finish_seconds": 600}
NO_DEATHS = {"dead_share": 0}


def backoff(seconds):
    return {"kind": "fixed", "base_seconds": seconds, "jitter": "none"}


# -- declaring them ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("objectives, field", [
    (600, "objectives"), ({"finish_seconds": 0}, "objectives.finish_seconds"), ({"finish_seconds": "soon"}, "objectives.finish_seconds"),
    ({"dead_share": 5}, "objectives.dead_share"), ({"dead_share": -0.1}, "objectives.dead_share"), ({"dead": 0}, "objectives.dead"),
])
def test_a_wrong_objective_is_refused_by_name(client, objectives, field):
    assert client.put("/queues/wrong-objectives", {"objectives": objectives}).json["errors"][0]["field"] == field


def test_durations_and_percentages_are_read_in_the_default_and_by_set(start):
    site = OnCall(start, *FLAGS, "--default.objectives.finish_seconds=1h", "--default.objectives.dead_share=2.5%")
    by_default = site.figures()
    env = server_env(site.server)
    assert run("queues", "jobs", "--set", "objectives.finish_seconds=1h", "--set", "objectives.dead_share=2.5%", env=env).returncode == 0
    assert site.queue.info()["policy"]["objectives"] == {"finish_seconds": 3600, "dead_share": 0.025}
    assert (by_default["finish_seconds"], by_default["dead_share"]) == (3600, 0.025)
    for wrong in "101%", "%", "5%%":
        assert "dead_share must be" in run("queues", "jobs", "--set", f"objectives.dead_share={wrong}", env=env).stderr


def test_a_default_covers_the_work_queues_that_do_not_decline_it(start, tmp_path):
    settings = tmp_path / "nixie.conf"
    settings.write_text("default.objectives.finish_seconds = 10m\n")
    site = OnCall(start, *FLAGS, "--config", str(settings))
    policies = {"jobs": {}, "own": {"objectives": NO_DEATHS}, "exempt": {"objectives": {"finish_seconds": "off"}},
                "letters": {"role": "dead_letters"}}
    for name, policy in policies.items():
        site.client.queue(name).put(**policy)
        site.client.queue(name).enqueue()
    site.wait(600)
    assert [name for name in policies if site.client.queue(name).info()["health"]["state"] == "stalled"] == ["jobs", "own"]
    assert site.figures()["default"] and "objectives" not in site.queue.info()["policy"]
    reload(site.server, settings, "default.objectives.finish_seconds = 1h\n")
    assert site.wait(0) == "healthy"


def test_the_figures_are_shown_beside_the_objectives(start):
    site = OnCall(start, objectives={"finish_seconds": 600, "dead_share": 0.125})
    site.process([SUCCEED] * 3 + [DIE])
    site.send()
    site.wait(700)
    assert site.queue.info()["objectives"] == {"finish_seconds": 600, "oldest_unfinished_seconds": 700, "dead_share": 0.125, "excess": 0.5,
                                               "dead_share_last_hour": 0.25, "missed": ["finish_seconds"], "default": False}
    series = {"oldest_unfinished_age_seconds": 700, "objective_finish_seconds": 600, "dead_share": 0.25, "objective_dead_share": 0.125,
              "dead_excess": 0.5}
    assert {name: metric(site.client, f'nixie_queue_{name}{{queue="jobs"}}') for name in series} == series
    shown = run("queues", "jobs", "--server", f"{site.server.host}:{site.server.port}").stdout
    assert json.loads(shown)["objectives"] == site.figures()
    site.wait(HOUR)
    assert site.figures()["dead_share_last_hour"] is None


# -- finish_seconds ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("policy, hold_up, why", [
    ({}, lambda site: None, "no worker asks for work"),
    ({}, lambda site: site.claim(), "its worker has not finished it"),
    ({}, lambda site: site.settle(site.claim(), [{"action": "release"}]), "no worker asks for work"),
    ({"backoff": backoff(HOUR)}, lambda site: site.settle(site.claim(), [FAIL]), "it is still being retried: KeyError: rate"),
    ({}, lambda site: (site.send(), site.claim()), "the workers have not caught up with the backlog"),
    ({"max_processing": 1}, lambda site: (site.send(), site.claim()), "max_rate or max_processing holds messages back"),
    ({}, lambda site: site.queue.pause(), "the queue is paused"),
    ({"order": "park"}, lambda site: site.queue.park("k"), "its key is parked or blocked by an earlier message"),
], ids=["ready", "running", "released", "retrying", "backlog", "limited", "paused", "parked"])
def test_an_unfinished_message_stalls_the_queue_on_time(start, policy, hold_up, why):
    site = OnCall(start, objectives=TEN_MINUTES, **policy)
    site.send(key="k")
    site.wait(100)
    hold_up(site)
    assert site.wait(499) in ("healthy", "paused") and site.pages() == []
    assert site.wait(1) == "stalled" and site.pages() == ["trigger"]
    assert site.reason() == f"a message has been due for 10m00s (objective: 10m00s), and {why}"


def test_a_suspended_retry_stays_due(start):
    site = OnCall(start, objectives={"finish_seconds": 20}, protect=True)
    site.send(30)
    site.settle(site.claim(30), [FAIL] * 30)
    assert site.wait(20) == "stalled" and site.queue.info()["suspended"] > 0
    assert site.figures()["oldest_unfinished_seconds"] == 20


def test_a_stall_ends_at_half_of_the_time_even_after_a_restart(start):
    site = OnCall(start, objectives=TEN_MINUTES)
    for gap in 299, 1, 300:
        site.send()
        site.wait(gap)
    site.settle(site.claim(), [SUCCEED])
    assert site.wait(0) == site.restart() == "stalled" and "due for 5m01s" in site.reason()
    site.settle(site.claim(), [SUCCEED])
    assert site.wait(0) == "healthy"


def test_it_replaces_the_other_rules_for_stalls(start):
    site = OnCall(start, objectives={"finish_seconds": 2 * HOUR})
    site.send()
    assert [site.wait(30 * MINUTE) for _ in range(4)] == ["healthy"] * 3 + ["stalled"]


@pytest.mark.parametrize("seed, policy", enumerate([{}, {"fair": True}, {"order": "block"}]))
def test_the_age_agrees_with_a_ledger(start, seed, policy):
    """A delay, a redrive and a postponement after a success set a new due time, and nothing else does."""
    site, dice = OnCall(start, objectives=TEN_MINUTES, max_retries=250, redrive_limit=100, backoff=backoff(20), **policy), random.Random(seed)
    due, running, dead, succeeded_at = {}, [], [], -1
    for step in range(250):
        choice, delay = dice.randrange(8), dice.choice([0, 0, 40])
        if choice == 0 or not due:
            message = site.queue.enqueue(key=dice.choice("abc"), priority=dice.randrange(3), delay_seconds=delay)
            due[message["id"]] = site.seconds + delay
        elif choice == 1 and dead:
            due[site.queue.replay(dead.pop())["id"]] = site.seconds
        elif choice <= 3 or not running:
            running += site.claim(2)
        else:
            message = running.pop(dice.randrange(len(running)))
            outcome = dice.choice([SUCCEED, SUCCEED, FAIL, DIE, {"action": "release", "delay_seconds": delay}, {"action": "extend"}])
            site.settle([message], [outcome])
            if outcome in (SUCCEED, DIE):
                del due[message["id"]]
                dead += [message["id"]] * (outcome == DIE)
                succeeded_at = site.seconds if outcome == SUCCEED else succeeded_at
            elif outcome["action"] == "extend":
                running.append(message)
            elif outcome.get("delay_seconds") and succeeded_at >= due[message["id"]]:
                due[message["id"]] = site.seconds + delay
        site.wait(dice.randrange(10))
        if step % 100 == 99:
            site.restart()
        assert site.figures()["oldest_unfinished_seconds"] == site.seconds - min([site.seconds, *due.values()]), step


def take_checkpoint(site):
    for _ in range(25):
        site.client.queue("filler").enqueue("x" * 60000)
    eventually((site.server.data / "checkpoint").exists)


@pytest.mark.parametrize("rewrite", [lambda site: compact_past(site.server, 1), take_checkpoint], ids=["compaction", "checkpoint"])
def test_the_due_time_and_the_excess_outlive_their_records(start, rewrite):
    site = OnCall(start, *SMALL, "--outbound", "off", objectives={**TEN_MINUTES, **NO_DEATHS}, backoff=backoff(HOUR))
    site.process([DIE] * 2)
    site.send(delay_seconds=50)
    site.wait(200)
    site.settle(site.claim(), [FAIL])
    rewrite(site)
    site.restart()
    assert ("and a checkpoint" in site.server.stderr()) == (rewrite == take_checkpoint)
    assert (site.figures()["oldest_unfinished_seconds"], site.figures()["excess"]) == (150, 2)


def test_a_late_message_that_expires_is_no_recovery(start):
    site = OnCall(start, objectives=TEN_MINUTES)
    site.send(ttl_seconds=700)
    for _ in range(6):
        site.wait(300)
    assert site.pages() == ["trigger"]
    site.process([SUCCEED])
    site.wait(2 * MINUTE)
    assert site.pages() == ["trigger", "resolve"]


# -- dead_share -------------------------------------------------------------------------------------------------------------


def test_the_excess_follows_the_deaths_each_minute(start):
    site = OnCall(start, objectives={"dead_share": 0.1})
    for died, succeeded, excess, state in [(0, 500, 0, "healthy"), (20, 80, 10, "healthy"), (1, 4, 10.5, "failing"), (50, 0, 20, "failing"),
                                           (0, 199, 0.1, "failing"), (0, 1, 0, "degraded"), (10, 0, 9, "degraded")]:
        site.process([DIE] * died + [SUCCEED] * succeeded)
        assert (site.wait(MINUTE), site.figures()["excess"]) == (state, excess)
        if excess == 10.5:
            assert site.reason() == "21 of 105 messages have died (20%; objective: 10%): KeyError: rate"
            assert site.wait(2 * DAY) == site.restart() == "failing" and site.figures()["excess"] == excess
            assert site.pages() == ["trigger"]


@pytest.mark.parametrize("protect", [False, True])
@pytest.mark.parametrize("objectives, pages", [({}, ["trigger"]), ({"dead_share": 0.2}, [])])
def test_bad_messages_within_the_share_do_not_page(start, objectives, pages, protect):
    site = OnCall(start, objectives=objectives, protect=protect, backoff=backoff(10))
    for _ in range(20):
        site.send(60)
        messages = site.claim(1000)
        site.settle(messages, [SUCCEED if m["id"] % 6 else FAIL for m in messages])
        site.wait(10)
    assert site.queue.counts()["dead"] > 100 and site.pages() == pages


def test_an_outage_pages_before_any_death_and_its_lateness_does_not_page_again(start):
    site = OnCall(start, objectives={"finish_seconds": 120, "dead_share": 0.2}, max_retries=100, backoff=backoff(30))
    site.send(10)
    states = []
    for _ in range(6):
        site.settle(site.claim(10), [FAIL] * 10)
        states.append(site.wait(30))
    assert states == ["healthy"] + ["failing"] * 5 and "(objective: 2m00s)" in site.reason()
    assert site.pages() == ["trigger"]


@pytest.mark.parametrize("objectives, state", [({}, "stalled"), ({"finish_seconds": 120}, "stalled"), (NO_DEATHS, "failing"),
                                               ({"finish_seconds": 120, **NO_DEATHS}, "failing")])
def test_workers_that_stop_during_an_outage_page_once_more(start, objectives, state):
    site = OnCall(start, objectives=objectives, max_retries=100, backoff=backoff(30), protect=True)
    site.process([DIE])
    for _ in range(6):
        site.send(10)
        messages = site.claim(100)
        site.settle(messages, [FAIL] * len(messages))
        site.wait(30)
    site.send()
    site.wait(10 * MINUTE)
    assert site.pages() == ["trigger"] * (2 if "finish_seconds" in objectives else 1)
    assert site.wait(6 * MINUTE) == site.wait(10 * MINUTE) == state and site.pages().count("trigger") == 2


def redrive(site, letter, outcome=SUCCEED):
    Jobs(site.client).redrive(queue="jobs", filter=f"id:{letter}")
    site.wait(1)
    site.settle(site.claim(), [outcome])


def redrive_elsewhere(site, letter):
    other = site.client.queue("other")
    other.put()
    Jobs(site.client).redrive(queue="jobs", filter=f"id:{letter}", to="other")
    site.wait(1)
    other.succeed(other.claim())


def edit_and_discard(site, letter):
    site.queue.edit(letter, payload="repaired")
    site.settle(site.claim(), [SUCCEED])
    site.queue.discard(letter)


@pytest.mark.parametrize("policy", [{}, {"dead_target": {"queue": "letters"}}], ids=["in place", "in a DLQ"])
@pytest.mark.parametrize("act, excess", [
    (lambda site, letter: site.queue.discard(letter), 29),
    (lambda site, letter: (site.queue.discard(letter), site.queue.undiscard(letter)), 30),
    (lambda site, letter: Jobs(site.client).discard(queue="jobs", why="other"), 0),
    (lambda site, letter: Jobs(site.client).purge(site.queue), 0),
    (lambda site, letter: site.queue.replay(letter), 30),
    (redrive, 29),
    (redrive_elsewhere, 29),
    (lambda site, letter: redrive(site, letter, DIE), 30),
    (edit_and_discard, 29),
    (lambda site, letter: site.process([SUCCEED] * 100), 30),
], ids=["discard", "undone discard", "discard job", "purge", "unfinished redrive", "redrive", "redrive elsewhere",
        "failed redrive", "edit", "other successes"])
def test_with_a_share_of_0_each_letter_counts_until_it_is_resolved(start, policy, act, excess):
    site = OnCall(start, objectives=NO_DEATHS)
    site.client.queue("letters").put()
    assert site.client.patch("/queues/jobs", policy).status == 200
    letters = site.process([DIE] * 30)
    assert site.wait(MINUTE) == "failing" and site.reason() == "30 messages have died (objective: 0%): KeyError: rate"
    act(site, letters[0])
    site.wait(MINUTE)
    assert site.figures()["excess"] == excess
    assert site.restart() == ("failing" if excess else "healthy") and site.figures()["excess"] == excess


def test_one_death_pages_even_if_the_server_is_killed_at_once(start):
    site = OnCall(start, "--outbound", "off", objectives=NO_DEATHS)
    [letter] = site.process([DIE])
    site.restart()
    assert site.wait(MINUTE) == site.wait(3 * DAY) == "failing" and site.pages() == ["trigger"]
    site.queue.discard(letter)
    site.wait(2 * MINUTE)
    assert site.pages() == ["trigger", "resolve"]


def test_an_open_excess_hides_no_new_cause_or_stall(start):
    site = OnCall(start, objectives={**TEN_MINUTES, **NO_DEATHS})
    site.process([DIE] * 30)
    site.wait(HOUR)
    site.process([{**DIE, "error_class": "CardError"}])
    site.wait(HOUR)
    assert site.pages() == ["trigger"] * 2
    site.send()
    assert site.wait(600) == "failing" and site.pages() == ["trigger"] * 3


def test_an_excess_without_letters_ends_after_a_day(start):
    site = OnCall(start, objectives=NO_DEATHS, retention={"dead_seconds": HOUR})
    site.process([DIE])
    assert site.wait(DAY - 1) == "failing" and site.queue.counts()["dead"] == 0
    assert site.wait(1) == "healthy"


@pytest.mark.parametrize("remove", [lambda queue: queue.put(), lambda queue: queue.delete(discard=True)], ids=["objective", "queue"])
def test_a_removal_clears_the_excess(start, remove):
    site = OnCall(start, objectives=NO_DEATHS)
    site.process([DIE])
    assert site.wait(MINUTE) == "failing"
    remove(site.queue)
    site.queue.put(objectives=NO_DEATHS)
    assert site.wait(MINUTE) == site.restart() == "healthy"


def test_each_stall_and_outage_beside_an_open_excess_pages(start):
    site = OnCall(start, objectives={**TEN_MINUTES, **NO_DEATHS})
    site.process([DIE])
    site.wait(HOUR)
    for _ in range(2):
        site.send()
        site.wait(HOUR)
        site.settle(site.claim(), [SUCCEED])
        site.wait(HOUR)
        site.process([DIE] * 50)
        site.wait(MINUTE)
        site.process([SUCCEED] * 50)
        site.wait(HOUR)
        site.wait(HOUR)
    assert site.pages() == ["trigger"] + ["trigger", "resolve"] * 4


def test_a_letter_from_before_the_objective_stands_in_for_no_new_one(start):
    site = OnCall(start)
    [old] = site.process([DIE])
    site.wait(1)
    site.queue.put(objectives=NO_DEATHS)
    [new] = site.process([DIE])
    site.queue.discard(old)
    assert site.wait(MINUTE) == "failing"
    site.queue.discard(new)
    assert site.wait(0) == "healthy"


def test_a_worse_minute_of_a_steady_bug_does_not_page_again(start):
    site = OnCall(start, objectives={"dead_share": 0.02})
    for outcomes in [[DIE, SUCCEED]] * 40 + [[DIE] * 12]:
        site.process(outcomes)
        site.wait(MINUTE)
    assert "in a row" in site.reason() and site.pages() == ["trigger"]
