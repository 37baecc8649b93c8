"""The verdict on a queue's health, and the alert `unhealthy`."""
import json

import pytest

from lib.alert_delivery import DESK, advance, alert, chat, delivered, endpoint, raised, restart, take  # noqa: F401
from lib.alerting import bodies
from lib.client import Client, at
from lib.server import WITHOUT_OBJECTIVES, run

# ruff: noqa: F811

STEP = 5
RETRIES = {"backoff": {"kind": "fixed", "base_seconds": STEP, "jitter": "none"}, "lease_seconds": STEP}
CRASH = "crash"


@pytest.fixture
def serve(start):
    """The inferred rules alone."""
    def connect(*flags):
        client = Client(start("--alerts-private", "--desk-url", DESK, *WITHOUT_OBJECTIVES, *flags))
        advance(client, 0)
        return client

    return connect


class Shop:
    """A queue with traffic. A handler gets the order's number, its attempt and the worker's index, and returns an error class or None."""

    def __init__(self, client, **policy):
        self.client, self.queue = client, client.queue("orders")
        self.queue.put(**{**RETRIES, **policy})
        self.seconds, self.sent, self.states = 0, 0, set()

    def send(self, count):
        self.queue.batch([{"payload": str(n)} for n in range(self.sent, self.sent + count)])
        self.sent += count

    def work(self, handler, worker, version, count):
        items = []
        for m in self.queue.claim_many(count, worker=f"host{worker}:1", worker_version=version):
            error = handler(int(m["payload"]), m["deliveries"], worker)
            if error != CRASH:
                items.append({"id": m["id"], **({"action": "fail", "error_class": error, "error": "no"} if error else {"action": "succeed"})})
        if items:
            self.queue.settle(items)

    def wait(self, seconds):
        self.seconds += seconds
        advance(self.client, self.seconds)
        self.client.now = at(self.seconds)
        return self.health()

    def run(self, seconds, handler=lambda *_: None, orders=12, versions=("1",)):
        for _ in range(seconds // STEP):
            self.wait(STEP)
            for worker, version in enumerate(versions):
                if orders:
                    self.send(orders // len(versions))
                self.work(handler, worker, version, 100)
        return self.health()

    def health(self):
        health = self.queue.info()["health"]
        assert health["state"] != "healthy" or health["reason"] == "no failures or delays need attention"
        self.states.add(health["state"])
        return health

    def documents(self):
        return [json.loads(m["payload"]) for m in raised(self.client)]

    def reported(self):
        return [document["state"] for document in self.documents() if document["kind"] != "new_group"]


def down(*_):
    return "Timeout"


# -- the verdict ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("handler, policy", [
    (lambda n, *_: "Bad" if n in (100, 240, 250) else None, {}),
    (lambda n, *_: "Bad" if n == 100 else None, {"max_retries": 10}),
    (lambda n, attempt, _: "Flaky" if n % 3 == 0 and attempt < 3 else None, {}),
    (lambda n, attempt, _: "Timeout" if 100 <= n < 130 and attempt < 3 else None, {}),
], ids=["occasional bad messages", "ten attempts", "successful retries", "a brief outage"])
def test_failures_without_harm_are_healthy(serve, handler, policy):
    shop = Shop(serve(), **policy)
    assert shop.run(200, handler)["since"] is None and shop.states == {"healthy"}


def test_a_healthy_queue_names_no_error_while_its_retries_begin_to_succeed(serve):
    shop = Shop(serve(), backoff={"kind": "fixed", "base_seconds": 100, "jitter": "none"})
    assert shop.run(200, lambda n, attempt, _: "Flaky" if n % 3 == 0 and attempt == 1 else None)["state"] == "healthy"


def test_a_few_bad_rows_at_the_end_of_a_batch_are_healthy(serve):
    shop = Shop(serve(), max_retries=1)
    shop.run(60, lambda n, *_: "Bad" if n >= 1190 else None, orders=100)
    shop.run(300, orders=0)
    assert shop.states == {"healthy"} and shop.queue.info()["dead_letters"] == 10


@pytest.mark.parametrize("policy", [{"max_retries": 1}, {}, {"max_retries": 25}, {"protect": True}])
@pytest.mark.parametrize("every", [1, 4])
def test_an_outage_or_a_bug_is_failing_until_it_ends(serve, policy, every):
    shop = Shop(serve(), **policy)
    shop.run(30)

    def handler(n, *_):
        return "Timeout" if n % every == 0 else None

    first = shop.run(90, handler)
    assert first["state"] == "failing" and first["reason"].endswith(": Timeout: no")
    assert shop.client.group(first["cause"])["retrying"]["failing"]
    assert shop.run(60, handler)["since"] == first["since"]
    assert shop.run(180)["state"] == "healthy"


def test_an_outage_of_a_quiet_queue_is_failing(serve):
    shop = Shop(serve())
    for _ in range(2):
        shop.send(1)
        shop.run(40, down, orders=0)
    assert shop.health()["reason"].startswith("2 messages have failed in a row")


def trickle(shop, count, seconds, handler=lambda *_: None):
    """Sends messages one at a time, and gives each of them one attempt."""
    for _ in range(count):
        shop.wait(seconds)
        shop.send(1)
        shop.work(handler, 0, "1", 1)
    return shop.health()


@pytest.mark.parametrize("every, seconds, state", [(3, 20, "failing"), (25, 2, "failing"), (60, 2, "healthy")])
def test_a_steady_bug_on_a_small_queue_is_judged_by_its_share(serve, every, seconds, state):
    shop = Shop(serve(), max_retries=1)

    def bug(n, *_):
        return "Bug" if n % every == every - 1 else None

    for _ in range(11):
        shop.wait(every * seconds)
        shop.send(every)
        shop.work(bug, 0, "1", 1000)
    assert shop.health()["state"] == state


def test_five_deaths_suffice_on_a_small_queue(serve):
    shop = Shop(serve(), max_retries=1)
    trickle(shop, 14, 10, lambda n, *_: "Bug" if n % 3 == 2 else None)
    assert shop.states == {"healthy"}
    assert trickle(shop, 1, 10, down)["state"] == "failing"


@pytest.mark.parametrize("rows, state", [(40, "failing"), (100, "failing"), (1000, "healthy")])
def test_eight_deaths_at_once_are_failing_in_a_small_batch(serve, rows, state):
    shop = Shop(serve(), max_retries=1)
    shop.send(rows)
    shop.work(lambda n, *_: "Bug" if rows - 40 <= n and n % 5 == 0 else None, 0, "1", 1000)
    assert shop.wait(50)["state"] == state


def test_a_bug_with_a_long_backoff_is_failing_from_its_tenth_message_on(serve):
    shop = Shop(serve(), backoff={"kind": "fixed", "base_seconds": 3600})

    def bug(n, *_):
        return "Bug" if n == 0 or (n >= 6 and n % (3 if n <= 30 else 7) == 0) else None

    assert trickle(shop, 31, STEP, bug)["state"] == "failing"
    shop.states.clear()
    trickle(shop, 60, STEP, bug)
    assert shop.states == {"failing"}


def test_only_enough_successes_end_a_verdict(serve):
    shop = Shop(serve(), max_retries=1)
    trickle(shop, 48, 20, lambda n, *_: "Bug" if n % 4 == 3 else None)
    assert shop.wait(400)["reason"].endswith("Bug: no")
    assert trickle(shop, 20, 20)["state"] == "failing"
    assert trickle(shop, 10, 20)["state"] == "healthy"
    assert trickle(shop, 1, 20, down)["state"] == shop.wait(60)["state"] == "healthy"


@pytest.mark.parametrize("end", ["success", "purge", "day"])
def test_a_pause_in_the_traffic_is_no_recovery(serve, endpoint, end):
    shop = Shop(serve(), max_retries=1, alerts=[alert(endpoint, "pagerduty", "unhealthy", repeat_seconds=86400)])
    trickle(shop, 1, 3600, down)
    for count in (2, 3):
        assert trickle(shop, 1, 3600, down)["reason"].startswith(f"{count} messages have failed in a row")
        assert shop.wait(800)["reason"] == f"{count} messages have failed in a row: Timeout: no"
        delivered(shop.client)
        assert shop.wait(100)["state"] == shop.wait(100)["state"] == "healthy"
        delivered(shop.client)
    assert [json.loads(request.body)["event_action"] for request in endpoint.received] == ["trigger"]
    if end == "success":
        trickle(shop, 1, STEP)
    elif end == "purge":
        done = run("--server", f"http://127.0.0.1:{shop.client.server.port}", "discard", "orders", "--all", "--why", "test", "--yes")
        assert done.returncode == 0, done
    shop.wait(24 * 3600 if end == "day" else STEP)
    shop.wait(60)
    assert [m["headers"]["action"] for m in raised(shop.client)][-1] == "resolve"


def test_a_brief_outage_does_not_revive_an_earlier_one(serve):
    shop = Shop(serve(), max_retries=25)
    shop.run(90, down)
    shop.run(200)
    shop.states.clear()
    shop.run(10, down)
    shop.run(60)
    assert shop.states == {"healthy"}


@pytest.mark.parametrize("protect", [False, True])
@pytest.mark.parametrize("versions, every, name", [("111", 1, '"host0'), ("211", 3, 'version "2"')])
def test_a_bad_host_or_version_is_named(serve, protect, versions, every, name):
    shop = Shop(serve(), protect=protect)
    health = shop.run(120, lambda n, attempt, worker: "Bug" if worker == 0 and attempt == 1 and n % every == 0 else None, 30, versions)
    assert health["state"] == "degraded" and name in health["reason"]
    assert name in "".join(finding["fact"] for finding in shop.client.get("/doctor").json["findings"])


def test_no_host_is_named_if_all_fail(serve):
    shop = Shop(serve())
    shop.run(60, versions="111")
    assert "host" not in shop.run(120, down, versions="111")["reason"]


def test_a_crash_loop_beside_healthy_traffic_is_degraded(serve):
    shop = Shop(serve(), max_retries=25)
    health = shop.run(120, lambda n, *_: CRASH if n == 20 else None)
    assert health["state"] == "degraded" and "keeps crashing its worker" in health["reason"]
    assert shop.run(15)["state"] == "healthy"


def test_a_muted_cause_does_no_harm(serve):
    shop = Shop(serve(), max_retries=1)
    shop.client.change_group(shop.run(60, down)["cause"], muted=True)
    assert shop.health()["state"] == "healthy"


def test_a_muted_cause_without_an_error_hides_no_outage(serve):
    shop, rejection = Shop(serve(), max_retries=1), {"action": "fail", "error": "rejected"}

    def reject(every):
        for _ in range(20):
            shop.wait(STEP)
            shop.send(10)
            shop.queue.settle([{"id": m["id"], **({"action": "succeed"} if int(m["payload"]) % every else rejection)}
                               for m in shop.queue.claim_many(10)])
        return shop.health()

    shop.client.change_group(reject(5)["cause"], muted=True)
    assert reject(5)["state"] == "healthy"
    assert reject(1)["state"] == "failing"


def test_a_consumer_that_runs_every_15_minutes_is_healthy(serve):
    shop = Shop(serve())
    for _ in range(3):
        shop.wait(10)
        shop.send(20)
        shop.wait(890)
        shop.work(lambda *_: None, 0, "1", 100)
    assert shop.states == {"healthy"}


@pytest.mark.parametrize("claimed_at, state", [(None, "stalled"), (0, "stalled"), (900, "healthy")])
def test_a_stall_outlasts_a_restart(serve, claimed_at, state):
    shop = Shop(serve(), lease_seconds=400)
    shop.send(5)
    held = []
    for seconds in range(0, 1200, 100):
        if seconds == claimed_at:
            held = shop.queue.claim_many(1)
        if seconds == 1000:
            restart(shop.client, shop.seconds)
        shop.wait(100)
        for m in held:
            shop.queue.settle([{"id": m["id"], "action": "extend"}])
    assert shop.health()["state"] == state


@pytest.mark.parametrize("still_bad, states", [(12, {"healthy", "failing"}), (2, {"healthy"})])
def test_repeated_failures_from_before_a_restart_count_beside_successes(serve, still_bad, states):
    shop = Shop(serve(), max_retries=100)
    shop.run(15, lambda n, *_: "Bug" if n < 12 else None)
    restart(shop.client, shop.seconds)
    shop.run(55, lambda n, *_: "Bug" if n < still_bad else None)
    assert shop.states == states


def test_old_failures_with_long_backoffs_do_not_count_after_a_restart(serve):
    shop = Shop(serve(), max_retries=100, backoff={"kind": "exponential", "base_seconds": STEP, "factor": 50, "cap_seconds": 86400,
                                                  "jitter": "none"})
    shop.run(300, lambda n, *_: "Bug" if n < 12 else None)
    shop.queue.put(**RETRIES, max_retries=100)
    restart(shop.client, shop.seconds)
    bad = shop.sent
    shop.states.clear()
    shop.run(70, lambda n, *_: "Bug" if n == bad else None)
    assert shop.states == {"healthy"}


def test_a_stall_says_whether_workers_are_absent_or_hung(serve):
    shop = Shop(serve(), lease_seconds=400)
    shop.send(5)
    assert shop.wait(899)["state"] == "healthy"
    assert shop.wait(1)["reason"] == "5 messages wait, and no worker asks for work"
    m = shop.queue.claim()
    assert "hang" not in shop.health()["reason"]
    for _ in range(3):
        shop.wait(300)
        shop.queue.settle([{"id": m["id"], "action": "extend"}])
    assert shop.health()["state"] == "stalled" and "they hang" in shop.health()["reason"]
    shop.queue.pause()
    assert shop.health()["state"] == "paused"


@pytest.mark.parametrize("arrivals, state", [(0, "healthy"), (6, "stalled")])
def test_a_backlog_is_stalled_unless_the_workers_catch_up(serve, arrivals, state):
    shop = Shop(serve())
    shop.send(500)
    for _ in range(32):
        shop.wait(30)
        if arrivals:
            shop.send(arrivals)
        shop.work(lambda *_: None, 0, "1", 5)
    assert shop.health()["state"] == state and ("too slow" in shop.health()["reason"]) == (state == "stalled")


@pytest.mark.parametrize("has_recovered", [False, True])
def test_celery_retries_are_failures(serve, has_recovered):
    shop = Shop(serve())
    for _ in range(24):
        shop.wait(STEP)
        shop.queue.batch([{"payload": "x", "headers": {"task": "bill", "retries": 0}}] * 2)
        for m in shop.queue.claim_many(100):
            retries = m["headers"]["retries"] + 1
            if retries < 3 or not has_recovered:
                shop.queue.enqueue("x", headers={"task": "bill", "retries": retries})
            shop.queue.succeed(m)
    assert shop.health()["state"] == ("healthy" if has_recovered else "failing")


def test_the_metric_and_the_command_show_the_verdict(serve):
    shop = Shop(serve())
    reason = shop.run(60, down)["reason"]
    assert b'nixie_queue_health{queue="orders"} 4' in shop.client.raw("GET", "/metrics").body
    done = run("--server", f"http://127.0.0.1:{shop.client.server.port}", "queues", "--output", "table")
    assert " failing " in done.stdout and reason in done.stderr


def test_a_recovered_cause_keeps_its_page(serve):
    shop = Shop(serve(), max_retries=25)
    key = shop.run(60, down)["cause"]
    shop.run(60)
    shop.wait(1200)
    cause = shop.client.group(key)
    assert (cause["state"], cause["retrying"]["count"]) == ("resolved", 0) and sum(cause["retrying"]["failures_by_minute"]) > 100
    assert shop.queue.groups(retrying="yes") == []


# -- the alert --------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("is_default", [False, True])
def test_each_incident_and_each_recovery_is_reported_once(serve, endpoint, is_default):
    alerts = [alert(endpoint, "json", "unhealthy")]
    shop = Shop(serve(*chat(endpoint) if is_default else ()), alerts=None if is_default else alerts)
    for _ in range(2):
        shop.run(200, down)
        assert shop.reported()[-1] == "failing"
        shop.run(200)
    assert shop.reported() == ["failing", "healthy"] * 2
    delivered(shop.client)
    page, recovery, *_ = (body["summary"] for body in bodies(endpoint) if body["kind"] == "unhealthy")
    assert page.startswith("Timeout: no - orders is failing: ") and recovery == "orders has recovered"


@pytest.mark.parametrize("form", ["slack", "teams"])
def test_a_chat_hears_of_the_recovery(serve, endpoint, form):
    shop = Shop(serve(), alerts=[alert(endpoint, form, "unhealthy")])
    shop.run(60, down)
    shop.run(200)
    assert "orders is failing" in json.dumps(take(endpoint)) and "orders has recovered" in json.dumps(take(endpoint))


def test_a_new_cause_pages_again_and_all_resolve_together(serve, endpoint):
    shop = Shop(serve(), alerts=[alert(endpoint, "pagerduty", "unhealthy")])
    shop.run(90, lambda n, *_: "First" if n % 4 == 0 else None)
    shop.run(90, lambda n, *_: ("First", "Second", None, None)[n % 4])
    delivered(shop.client)
    shop.run(200)
    first, second, *resolutions = (take(endpoint) for _ in range(4))
    assert [body["payload"]["summary"].partition(":")[0] for body in (first, second)] == ["First", "Second"]
    assert {(body["event_action"], body["dedup_key"]) for body in resolutions} == {("resolve", body["dedup_key"]) for body in (first, second)}


def test_a_stall_pages(serve, endpoint):
    shop = Shop(serve(*chat(endpoint)))
    shop.send(3)
    shop.wait(900)
    assert take(endpoint)["summary"] == "orders is stalled: 3 messages wait, and no worker asks for work"


@pytest.mark.parametrize("key, state", [("a", "degraded"), ("c", "healthy")])
def test_a_message_that_keeps_others_of_its_key_waiting_degrades_the_queue(serve, key, state):
    shop = Shop(serve(), order="block", max_retries=10, backoff={"kind": "fixed", "base_seconds": 120, "jitter": "none"})
    shop.queue.batch([{"payload": "-1", "key": "a"}, {"payload": "-2", "key": key}])
    assert shop.run(200, lambda n, *_: n == -1 and "Bad")["state"] == "healthy"
    assert shop.run(200, lambda n, *_: n == -1 and "Bad")["state"] == state
    assert shop.run(200)["state"] == "healthy"


@pytest.mark.parametrize("kind", ["unhealthy", "failing"])
@pytest.mark.parametrize("event", ["restart", "mask", "pause"])
def test_only_a_recovery_ends_an_incident(serve, endpoint, kind, event):
    shop = Shop(serve(), max_retries=1 if event == "restart" else 100, alerts=[alert(endpoint, "pagerduty", kind)])
    shop.run(60, down)
    delivered(shop.client)
    if event == "restart":
        restart(shop.client, shop.seconds)
        shop.send(3)
    elif event == "mask":
        shop.client.call("PATCH", shop.queue.path, {"mask": ["payload.card"]})
    else:
        shop.queue.pause()
    shop.run(300, orders=0, versions=())
    if event != "pause":
        shop.run(100, down)
    assert [m["headers"]["action"] for m in raised(shop.client)] == ["trigger"]


@pytest.mark.parametrize("kind", ["unhealthy", "failing"])
def test_an_outage_of_a_quiet_queue_pages_once(serve, endpoint, kind):
    shop = Shop(serve(), max_retries=1, alerts=[alert(endpoint, "pagerduty", kind)])
    for _ in range(6):
        trickle(shop, 1, 250, down)
        shop.wait(250)
        delivered(shop.client)
    assert [m["headers"]["action"] for m in raised(shop.client)] == ["trigger"]


def test_muting_is_not_called_a_recovery(serve, endpoint):
    shop = Shop(serve(), max_retries=1, alerts=[alert(endpoint, "json", "unhealthy")])
    shop.client.change_group(shop.run(60, down)["cause"], muted=True)
    shop.run(90, down)
    assert [document["summary"] for document in shop.documents()[1:]] == ["orders still fails, but its causes are muted"]


def test_stopping_the_workers_is_no_recovery(serve, endpoint):
    shop = Shop(serve(), max_retries=1, alerts=[alert(endpoint, "json", "unhealthy")])
    shop.run(90, lambda n, *_: "Bug" if n % 5 == 0 else None)
    shop.send(5)
    shop.run(400, orders=0, versions=())
    assert shop.reported() == ["failing"]


def test_workers_that_stop_in_an_incident_page_again(serve, endpoint):
    shop = Shop(serve(), max_retries=25, alerts=[alert(endpoint, "json", "unhealthy")])
    shop.run(90, lambda n, *_: "Bug" if n % 5 == 0 else None)
    shop.send(5)
    shop.wait(900)
    shop.wait(60)
    assert shop.reported() == ["failing", "stalled"]


def test_a_redrive_without_workers_is_no_recovery(serve, endpoint):
    shop = Shop(serve(), max_retries=1, alerts=[alert(endpoint, "json", "unhealthy")])
    shop.run(60, down)
    for letter in shop.queue.all(status="dead"):
        shop.queue.replay(letter["id"])
    shop.run(400, orders=0, versions=())
    assert shop.reported() == ["failing"]


def test_a_restart_without_traffic_is_no_recovery(serve, endpoint):
    shop = Shop(serve(), max_retries=1, alerts=[alert(endpoint, "json", "unhealthy")])
    shop.run(60, down)
    delivered(shop.client)
    restart(shop.client, shop.seconds)
    for seconds in (STEP, 300, 3600, 300):
        shop.wait(seconds)
    assert len(endpoint.received) == 1 and shop.reported() == []
    shop.run(90)
    assert shop.reported() == ["healthy"]


def test_the_probes_of_an_outage_do_not_report_its_breaker_again(serve, endpoint):
    shop = Shop(serve(), breaker={}, alerts=[alert(endpoint, "json", "breaker_opened")])
    shop.run(200, down)
    shop.run(300)
    assert shop.queue.counts()["ready"] == 0 and len(raised(shop.client)) == 1


def test_a_trigger_blames_no_process_when_all_fail(serve, endpoint):
    shop = Shop(serve(), max_retries=1, alerts=[alert(endpoint, "json", "new_group")])
    shop.queue.batch([{"payload": "1"}] * 60)
    shop.work(lambda *_: None, 0, "1", 30)
    shop.work(down, 1, "1", 30)  # the only worker was restarted
    shop.wait(30)
    assert "trigger" not in take(endpoint)["causes"][0]


def test_a_recurrence_is_no_repetition(serve, endpoint):
    shop = Shop(serve(), alerts=[alert(endpoint, "slack", "waiting", after_seconds=100)])
    for _ in range(2):
        shop.send(1)
        shop.run(150, orders=0, versions=())
        shop.run(80)
    assert len(raised(shop.client)) == 2


def test_a_cause_whose_letters_have_all_been_redriven_is_not_new_when_it_goes_on(serve, endpoint):
    shop = Shop(serve(), max_retries=1, alerts=[alert(endpoint, "json", "unhealthy")])
    shop.run(STEP, down)
    for letter in shop.queue.all(status="dead"):
        shop.queue.replay(letter["id"])
    shop.run(60, orders=0)
    shop.run(60, down)
    assert [document["summary"].partition(" - ")[0] for document in shop.documents()] == ["Timeout: no"]


@pytest.mark.parametrize("attempts", range(11, 18))
def test_no_recovery_comes_between_a_crash_loop_and_the_judgement_of_its_death(serve, endpoint, attempts):
    shop = Shop(serve(), max_retries=attempts, objectives={"dead_share": 0}, alerts=[alert(endpoint, "json", "unhealthy")])
    report = {"message_id": "unknown", "error_class": "Timeout", "error": "no"}  # from now on, a death without an error waits for one
    assert shop.client.post(shop.queue.path + "/errors", report).status < 300
    while not shop.queue.counts()["dead"]:
        shop.run(STEP, lambda n, *_: CRASH if n == 20 else None)
    shop.run(150)
    assert [document["state"] for document in shop.documents()] == ["degraded"]
