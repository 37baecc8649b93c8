"""A pager in the format json has PagerDuty's life cycle: one key for each problem, and one recovery that resolves it."""
import hmac
import shlex

import pytest

from lib.alerting import SMALL_DISK, bodies, receiver
from lib.pager import Pager
from lib.on_call import DIE, SUCCEED
from lib.receivers import HOUR, MINUTE
from lib.webhooks import Endpoint, reload

PAGERDUTY = {"format": "pagerduty", "routing_key": "0" * 32}
NO_DEATHS = {"objectives": {"dead_share": 0}}
PUNCTUAL = {"objectives": {"finish_seconds": HOUR}, "lease_seconds": 12 * HOUR,
            "backoff": {"kind": "fixed", "base_seconds": 2 * HOUR, "jitter": "none"}}


def fail_in(site, **errors):
    for name, error_class in errors.items():
        site.client.queue(name).put(**NO_DEATHS)
        site.fail(name, error_class)
    site.run(1, MINUTE)


def life_cycle(site):
    return [(d.get("queue"), d["state"], d["incident"]["resolved"]) for d in bodies(site.pager)]


def queues_by_key(site):
    groups = {}
    for page in site.pages():
        groups.setdefault(page["incident"]["key"], []).append(page["queue"])
    return sorted(sorted(queues) for queues in groups.values())


@pytest.mark.parametrize("restarts", [False, True])
def test_only_the_last_recovery_resolves_a_shared_key(new_site, restarts):
    site = new_site()
    fail_in(site, orders="KeyError", mail="KeyError", reports="OSError")
    assert queues_by_key(site) == [["mail", "orders"], ["reports"]]
    assert len({page["incident"]["id"] for page in site.pages()}) == 1
    for name, still_open in ("mail", 2), ("orders", 1), ("reports", 0):
        if restarts:
            site.restart()
        site.discard(name)
        site.run(1, MINUTE)
        assert len(site.open_keys()) == still_open
    assert life_cycle(site)[3:] == [("mail", "healthy", False), ("orders", "healthy", True), ("reports", "healthy", True)]


def test_a_pager_can_decline_shared_keys(new_site):
    site = new_site(share_incidents=False)
    fail_in(site, orders="KeyError", mail="KeyError")
    assert queues_by_key(site) == [["mail"], ["orders"]]


@pytest.mark.parametrize(("members", "keys"), [({}, 2), ({"share_incidents": True}, 1)])
def test_the_own_alerts_of_queues_share_a_key_on_request(new_site, members, keys):
    site = new_site()
    for name in "orders", "mail":
        site.client.queue(name).put(**NO_DEATHS, alerts=[receiver(site.pager, kind="objective", **members)])
        site.fail(name, "KeyError")
    site.restart()
    site.run(1, MINUTE)
    assert len(site.open_keys()) == keys


@pytest.mark.parametrize(("form", "kind"), [("json", "rate"), ("slack", "objective")])
def test_an_alert_without_a_key_cannot_share_it(new_site, form, kind):
    site = new_site()
    reply = site.client.put("/queues/orders", {"alerts": [receiver(site.pager, form, kind=kind, share_incidents=True)]})
    assert reply.status == 422 and "share_incidents" in reply.body.decode()


def test_the_key_is_that_of_pagerduty(new_site):
    site = new_site(**PAGERDUTY)
    fail_in(site, orders="KeyError")
    [event] = bodies(site.pager)
    assert event["dedup_key"] == event["payload"]["custom_details"]["incident"]["key"]


def pagerduty_events(site):
    """The action of each, or the queue of a trigger."""
    return [event["payload"]["source"] if "payload" in event else event["event_action"] for event in bodies(site.pager)]


@pytest.mark.parametrize("is_deleted", [False, True])
def test_pagerduty_gets_one_trigger_and_one_resolution_for_a_shared_key(new_site, is_deleted):
    def end(*names):
        for name in names:
            site.client.queue(name).delete(discard=True) if is_deleted else site.discard(name)
        site.run(1, 1, 1)
    site, others = new_site(**PAGERDUTY), [f"q{i}" for i in range(40)]
    fail_in(site, first="KeyError")
    fail_in(site, **dict.fromkeys(others, "KeyError"), unrelated="OSError")
    end("first")
    fail_in(site, last="KeyError")
    end(*others)
    assert pagerduty_events(site) == ["first", "unrelated"]
    end("last")
    fail_in(site, first="KeyError")
    assert pagerduty_events(site) == ["first", "unrelated", "resolve", "first"]
    first, _, resolution, again = (event["dedup_key"] for event in bodies(site.pager))
    assert first == resolution != again


@pytest.mark.parametrize("fate", ["waits", "dies", "recovers", "is deleted", "restarts"])
def test_a_trigger_that_pagerduty_has_not_accepted_holds_back_no_other(new_site, fate):
    site = new_site(**PAGERDUTY)
    site.client.queue("nixie.alerts").put(max_retries=1 if fate == "dies" else 10, backoff=PUNCTUAL["backoff"])
    site.pager.status = 500
    fail_in(site, first="KeyError")
    site.client.queue("nixie.alerts").pause()
    fail_in(site, second="KeyError", third="KeyError")
    assert pagerduty_events(site) == ["first"]
    if fate == "recovers":
        site.discard("first")
    if fate == "is deleted":
        site.client.queue("first").delete(discard=True)
    if fate == "restarts":
        site.restart()
    site.pager.status = 200
    site.client.queue("nixie.alerts").resume()
    site.run(1, 1)
    assert pagerduty_events(site) in (["first", "second"], ["first", "third"])
    site.run(3 * HOUR, 1)
    assert len(site.pager.received) == 2


def test_a_shared_key_is_repeated_once_in_each_interval(new_site):
    site = new_site(**PAGERDUTY, repeat_seconds=HOUR)
    for name in "first", "second", "third":
        fail_in(site, **{name: "KeyError"})
    site.run(*[20 * MINUTE] * 3)
    assert len(site.pager.received) == 2
    site.discard(pagerduty_events(site)[-1])
    site.run(*[20 * MINUTE] * 3)
    assert len(site.pager.received) == 3 and "resolve" not in pagerduty_events(site)


def test_a_delayed_page_does_not_reopen_a_resolved_key(new_site):
    site = new_site()
    site.pager.status = 500
    fail_in(site, orders="KeyError")
    site.run(15, 30, 60)
    site.run(60 - site.seconds % 60 - 10)
    site.pager.status = 200
    site.pager.received.clear()
    site.client.queue("mail").put(**NO_DEATHS)
    site.fail("mail", "KeyError")
    site.run(10)
    for name in "orders", "mail":
        site.discard(name)
        site.run(1, 2)
    assert life_cycle(site) == [("mail", "failing", False)]
    site.run(*[MINUTE] * 6)
    assert queues_by_key(site) == [["mail", "orders"]] and len(life_cycle(site)) == 4 and site.open_keys() == set()


def test_a_deleted_queue_resolves_the_key_that_it_held_open(new_site):
    site = new_site()
    fail_in(site, orders="KeyError", mail="KeyError")
    site.discard("orders")
    site.run(1, MINUTE)
    site.client.queue("mail").delete(discard=True)
    site.run(1, MINUTE)
    recovery, closure = bodies(site.pager)[2:]
    assert closure["summary"] == "mail: this page is closed without a recovery, because the queue was deleted"
    assert closure.keys() == recovery.keys() and site.open_keys() == set()


@pytest.mark.parametrize("members", [{}, PAGERDUTY])
def test_many_deleted_queues_resolve_all_their_keys(new_site, members):
    """The alerts of only 32 queues are brought up to date in each pass."""
    site = new_site(share_incidents=False, **members)
    names = [f"q{i}" for i in range(100)]
    fail_in(site, **dict.fromkeys(names, "KeyError"))
    for name in names:
        site.client.queue(name).delete(discard=True)
    site.run(1, 1, 1, 1)
    ends = [d for d in bodies(site.pager) if d.get("event_action") == "resolve" or d.get("incident", {}).get("resolved")]
    assert (len(site.pager.received), len(ends)) == (200, 100)


def test_a_closure_is_signed_with_the_latest_secret(new_site):
    site = new_site()
    for name in "first", "second":
        site.client.queue(name).put(**NO_DEATHS, alerts=[receiver(site.pager, kind="objective", secret=name)])
        site.fail(name, "KeyError")
        site.run(1, MINUTE)
        site.client.queue(name).delete(discard=True)
        site.run(1)
    closure = site.pager.received[3]
    signature = dict(part.split("=") for part in closure.headers["Nixie-Signature"].split(","))
    assert signature["v1"] == hmac.new(b"second", signature["t"].encode() + b"." + closure.body, "sha256").hexdigest()


def test_a_removed_alert_resolves_its_key(new_site):
    site = new_site()
    site.client.queue("orders").put(**NO_DEATHS, alerts=[receiver(site.pager, kind="objective")])
    site.fail("orders", "KeyError")
    site.run(1, MINUTE)
    site.client.queue("orders").put(**NO_DEATHS, alerts=[])
    site.run(1)
    assert life_cycle(site) == [("orders", "failing", False), ("orders", "healthy", True)]
    assert "closed without a recovery" in bodies(site.pager)[1]["summary"]


def test_a_replaced_pager_has_all_its_keys_resolved(new_site):
    site = new_site(*SMALL_DISK)
    fail_in(site, orders="KeyError")
    site.client.put("/queues/backlog", {"alerts": []})
    site.fill(20000, 1)
    site.run(1)
    assert len(site.open_keys()) == 2
    with Endpoint(200) as successor:
        reload(site.server, site.config, f"pager = json:{successor.url}\n")
        site.run(1, 1)
        assert site.open_keys() == set() and len(successor.received) == 2


def test_a_problem_that_returns_before_its_recovery_arrives_leaves_no_key_open(new_site):
    site = new_site(*SMALL_DISK)

    def fill():
        site.client.put("/queues/backlog", {"alerts": []})
        site.fill(20000, 1)
        site.run(1)

    def empty():
        site.client.queue("backlog").delete(discard=True)
        site.run(*[10] * 9)
    fill()
    site.pager.status = 500
    empty()
    assert len(site.pager.received) > 1
    del site.pager.received[1:]
    site.pager.status = 200
    fill()
    site.run(HOUR)
    assert [state for _, state, _ in life_cycle(site)] == ["failing", "failing"] and len(site.open_keys()) == 2
    site.restart()
    empty()
    assert site.open_keys() == set()


def test_merged_pages_are_resolved_in_the_end(start):
    site = Pager(start, objectives={"dead_share": 0})
    for _ in range(30):
        site.process([DIE])
        site.wait(MINUTE)
        site.process([SUCCEED])
        site.wait(HOUR)
    closures = [d for d in site.documents() if d["state"] == "healthy"]
    assert len(closures) == 6 and all(d["summary"].endswith("an older page continues it") for d in closures)
    assert site.client.post("/queues/jobs/purge", {"confirm": "jobs"}).status == 202
    site.wait(MINUTE)
    opened, resolved = ({d["incident"]["key"] for d in site.documents() if d["incident"]["resolved"] == is_end} for is_end in (False, True))
    assert len(opened) == 30 and resolved == opened


def test_late_queues_share_a_key_only_for_the_same_error_or_reason(new_site):
    site = new_site()
    names = ["absent1", "absent2", "paused", "hung", "database1", "database2", "bug"]
    for name in names:
        site.client.queue(name).put(**PUNCTUAL)
    for name in names[:4]:
        site.client.queue(name).enqueue("x")
    site.client.queue("paused").pause()
    site.client.queue("hung").claim()
    for name, error_class in ("database1", "OSError"), ("database2", "OSError"), ("bug", "KeyError"):
        site.fail(name, error_class, permanent=False)
    site.run(HOUR - MINUTE)
    site.client.queue("dying").put(**NO_DEATHS)
    site.fail("dying", "OSError")
    site.run(MINUTE, MINUTE)
    assert queues_by_key(site) == [["absent1", "absent2"], ["bug"], ["database1", "database2", "dying"], ["hung"], ["paused"]]


def test_the_commands_of_a_page_quote_the_name_of_the_queue(new_site):
    site, name = new_site(settings="default.objectives.triage_seconds = 1d\n"), "it's $HOME; id"
    fail_in(site, **{name: "KeyError"})
    [page] = site.pages()
    [redrive] = [command for command in page["incident"]["next_step"].split("`") if command.startswith("nixie redrive")]
    assert shlex.split(redrive)[2] == name


@pytest.mark.parametrize("succeeds", [None, "urgent", "batch"])
def test_an_outage_is_one_key_although_the_objectives_differ(new_site, succeeds):
    site = new_site()
    for name, seconds in ("urgent", 5 * MINUTE), ("batch", HOUR):
        site.client.queue(name).put(**{**PUNCTUAL, "objectives": {"finish_seconds": seconds}})
        site.fail(name, "OSError", permanent=False)
    site.run(5 * MINUTE, MINUTE)
    if succeeds:
        queue = site.client.queue(succeeds)
        queue.enqueue("x")
        queue.succeed(queue.claim())
    site.run(HOUR, MINUTE)
    assert queues_by_key(site) == ([["batch"], ["urgent"]] if succeeds else [["batch", "urgent"]])
