"""push.external: a customer's failure goes to the chat, and the failure of most customers pages once."""
import contextlib
import json

import pytest

from lib import guides, runbook
from lib.alerting import bodies, receiver
from lib.observe import findings
from lib.receivers import DAY, HOUR, MINUTE
from lib.server import run
from lib.storage import server_env
from lib.webhooks import Endpoint, reload

SETTINGS = "push-allow = 127.0.0.1\ndefault.objectives.finish_seconds = 1h\n"


class Customers:
    def __init__(self, site, endpoints, **policy):
        self.site, self.endpoints = site, endpoints
        for i, endpoint in enumerate(endpoints):
            site.client.queue(f"c{i}").put(push={"url": endpoint.url, "external": True}, **policy)

    def answer(self, status, indexes):
        for i in indexes:
            self.endpoints[i].status = status

    def send(self, indexes=None):
        for i in range(len(self.endpoints)) if indexes is None else indexes:
            self.site.client.queue(f"c{i}").enqueue("x")
        self.site.run(0)

    def break_after_a_success(self, indexes, status=500):
        self.send()
        self.site.run(MINUTE)
        self.answer(status, indexes)
        self.send()


@pytest.fixture
def site(new_site):
    site = new_site(settings=SETTINGS)
    site.run(1)
    return site


@pytest.fixture
def customers(site):
    with contextlib.ExitStack() as stack:
        yield lambda count, **policy: Customers(site, [stack.enter_context(Endpoint(200)) for _ in range(count)], **policy)


def states(site):
    return [(document.get("problem", document["kind"]), document["state"]) for document in bodies(site.pager)]


def incidents(endpoint):
    return [(d["queue"], d["state"]) for d in bodies(endpoint) if d["kind"] == "objective"]


PAGE, RECOVERY = ("external_endpoints", "failing"), ("external_endpoints", "healthy")


def test_the_incidents_go_to_the_chat(site, customers):
    some = customers(1)
    some.break_after_a_success([0])
    site.run(HOUR, MINUTE)
    assert (states(site), incidents(site.chat)) == ([], [("c0", "stalled")])
    assert site.client.queue("c0").info()["server_receivers"] == [
        {"setting": "chat", "kinds": ["new_group", "regressed_group", "unhealthy", "objective"]}]
    some.answer(200, [0])
    site.run(HOUR, HOUR, 15 * MINUTE)
    assert (states(site), incidents(site.chat)) == ([], [("c0", "stalled"), ("c0", "healthy")])


def test_its_own_alerts_stay(site, customers):
    customers(1, alerts=[receiver(site.pager, kind="objective")]).break_after_a_success([0])
    site.run(HOUR, MINUTE)
    assert (incidents(site.pager), incidents(site.chat)) == ([("c0", "stalled")], [])


def test_an_own_alert_of_another_kind_keeps_the_incidents_in_the_chat(site, customers):
    customers(1, alerts=[receiver(site.chat, kind="rate")]).break_after_a_success([0])
    site.run(HOUR, MINUTE)
    assert (incidents(site.pager), incidents(site.chat)) == ([], [("c0", "stalled")])


def test_without_a_chat_the_pager_keeps_the_incidents(site, customers):
    reload(site.server, site.config, f"{SETTINGS}pager = json:{site.pager.url}\n")
    customers(1).break_after_a_success([0])
    site.run(HOUR, MINUTE)
    assert incidents(site.pager) == [("c0", "stalled")]


def test_the_command_moves_an_open_page_to_the_chat(site):
    def push(*args):
        done = run("push", *args, env=server_env(site.server))
        return json.loads(done.stdout) if done.returncode == 0 else done.stderr
    with Endpoint(500) as endpoint:
        assert "external" not in push("acme", endpoint.url)
        site.client.queue("acme").enqueue("x")
        site.run(1, HOUR, MINUTE)
        assert len(site.open_keys()) == 1
        assert push("acme", "--external") == {"queue": "acme", "url": endpoint.url, "secrets": 1, "external": True}
        site.run(1, 1)
        assert (site.open_keys(), incidents(site.chat)) == (set(), [("acme", "stalled")])
        assert push("acme", "--rotate")["external"] and push("acme", "https://acme.invalid/")["external"]
        assert push("new", endpoint.url, "--external")["external"]
    site.client.queue("plain").put()
    assert "has no push endpoint" in push("plain", "--external")
    assert "cannot be combined" in push("acme", "--external", "--off")


def test_the_example_of_the_guide(site):
    [commands] = guides.samples("webhooks.md#your-customers'-endpoints", "sh", "docs/guides")
    with Endpoint(200) as endpoint:
        runbook.run_commands(guides.replaced(commands, "https://acme.example/hooks", endpoint.url), env=server_env(site.server))
        assert endpoint.take().body == b'{"order": 17}'
    assert [entry["setting"] for entry in site.client.queue("acme").info()["server_receivers"]] == ["chat"]


@pytest.mark.parametrize(("failing", "count", "pages"), [(2, 2, 0), (3, 6, 0), (3, 5, 1), (8, 8, 1)])
def test_more_than_half_and_at_least_three_page_after_five_minutes(site, customers, failing, count, pages):
    customers(count).break_after_a_success(range(failing))
    site.run(5 * MINUTE - 1)
    assert states(site) == []
    site.run(1, HOUR, MINUTE)
    assert states(site) == [PAGE] * pages and ("D186" in findings(site.client)) == bool(pages)
    for page in site.pages():
        assert f"{failing} of the {count} external endpoints in use are failing" in page["summary"] and "(Http500)" in page["summary"]


def test_the_operators_own_endpoints_do_not_count(site, customers):
    some = customers(4)
    for i in 0, 1:
        assert site.client.patch(f"/queues/c{i}", {"push": {"external": False}}).status == 200
    some.break_after_a_success(range(4))
    site.run(10 * MINUTE)
    assert states(site) == []


def test_endpoints_without_a_recent_call_do_not_hide_an_outage(site, customers):
    some = customers(8)
    some.send()
    some.answer(500, range(8))
    site.run(30 * MINUTE)
    some.send(range(3))
    site.run(29 * MINUTE)
    assert states(site) == []
    site.run(2 * MINUTE)
    assert states(site) == [PAGE]


@pytest.mark.parametrize(("seconds_since_success", "pages"), [(None, [0, 0]), (3 * DAY, [0, 1]), (DAY - MINUTE, [1, 1])])
def test_a_dormant_endpoint_counts_after_an_hour_and_a_new_one_never(site, customers, seconds_since_success, pages):
    some = customers(3)
    if seconds_since_success is not None:
        some.send()
        site.run(seconds_since_success)
    some.answer(500, range(3))
    some.send()
    site.run(30 * MINUTE, 29 * MINUTE)
    assert states(site) == [PAGE] * pages[0]
    site.run(MINUTE)
    assert states(site) == [PAGE] * pages[1]


def test_successes_from_before_the_declaration_count(site, customers):
    some = customers(3)

    def declare(is_external):
        for i in range(3):
            assert site.client.patch(f"/queues/c{i}", {"push": {"external": is_external}}).status == 200
    declare(False)
    some.send()
    site.run(2 * DAY)
    site.restart()
    declare(True)
    some.answer(500, range(3))
    some.send()
    site.run(30 * MINUTE, 30 * MINUTE)
    assert states(site) == [PAGE]


def test_the_retries_after_a_batch_do_not_page_and_hide_no_outage(site, customers):
    some = customers(9)
    some.break_after_a_success(range(2))
    site.run(10)
    some.answer(500, range(9))
    some.send([2])
    site.run(*[30 * MINUTE] * 8)
    assert states(site) == []
    some.send(range(3, 6))
    site.run(5 * MINUTE)
    assert states(site) == [PAGE]


def test_broken_customers_and_one_more_failure_do_not_page_in_a_quiet_night(site, customers):
    some = customers(9)
    some.break_after_a_success(range(3))
    site.run(HOUR)
    some.send()
    site.run(2 * HOUR)
    some.answer(500, [3])
    some.send(range(4))
    site.run(10 * MINUTE, HOUR)
    assert states(site) == []


def test_a_spreading_outage_is_one_page(site, customers):
    some = customers(9)
    some.send()
    site.run(2 * HOUR)
    some.answer(500, range(6))
    some.send(range(3))
    site.run(5 * MINUTE)
    some.send(range(6, 9))
    site.run(2 * MINUTE, 2 * MINUTE)
    some.send()
    site.run(10 * MINUTE, 10 * MINUTE)
    assert states(site) == [PAGE]


def test_an_outage_that_begins_with_a_restart_pages(site, customers):
    some = customers(3)
    some.send()
    site.run(MINUTE)
    some.answer(500, range(3))
    site.restart()
    some.send()
    site.run(6 * MINUTE)
    assert states(site) == [PAGE]


def test_a_missing_secret_is_a_failure(site, customers):
    some = customers(3)
    some.send()
    for i in range(3):
        assert site.client.patch(f"/queues/c{i}", {"push": {"secrets": [{"name": "missing"}]}}).status == 200
    some.send()
    site.run(6 * MINUTE)
    assert states(site) == [PAGE] and "(Configuration)" in site.pages()[0]["summary"]


def test_only_successes_end_the_problem(site, customers):
    """A 410 pauses the queues, so their endpoints are not called any more."""
    some = customers(5)
    some.break_after_a_success(range(4), 410)
    site.run(6 * MINUTE, 2 * HOUR, 2 * MINUTE)
    site.restart()
    site.run(3 * DAY)
    some.send([4])
    some.answer(200, range(4))
    site.client.post("/queues/c0/resume", {})
    site.run(1, 2 * MINUTE, 2 * MINUTE)
    assert states(site) == [PAGE]
    site.client.post("/queues/c1/resume", {})
    site.run(1, 2 * MINUTE, 2 * MINUTE)
    assert states(site) == [PAGE, RECOVERY] and site.open_keys() == set()


def test_removing_the_failing_endpoints_ends_the_problem(site, customers):
    customers(3).break_after_a_success(range(3))
    site.run(6 * MINUTE)
    site.client.queue("c0").delete(discard=True)
    site.run(2, 2 * MINUTE, 2 * MINUTE)
    assert states(site) == [PAGE, RECOVERY]


@pytest.mark.parametrize(("affected", "pages"), [(3, [PAGE]), (2, [])])
def test_endpoints_that_reject_only_some_events_count_once_those_are_late(site, customers, affected, pages):
    some = customers(5, backoff={"kind": "fixed", "base_seconds": DAY})
    for _ in range(8):
        some.answer(400, range(affected))
        some.send()
        some.answer(200, range(5))
        some.send()
        assert states(site) == [] or site.seconds >= HOUR
        site.run(10 * MINUTE)
    assert states(site) == pages


@pytest.mark.parametrize("is_snoozed", [False, True])
def test_a_server_that_makes_no_calls_pages(site, customers, is_snoozed):
    some = customers(3)
    some.send()
    reload(site.server, site.config, site.config.read_text() + "push = off\n")
    for i in range(3 * is_snoozed):
        assert run("snooze", f"c{i}", "1d", env=server_env(site.server)).returncode == 0
    some.send()
    site.run(HOUR, MINUTE, MINUTE)
    assert states(site) == [PAGE] * (not is_snoozed)
    assert "the setting push is on" in site.client.queue("c0").info()["health"]["incidents"][0]["next_step"]


def reject_one_event(some, indexes):
    """It keeps failing, and the next event succeeds."""
    some.answer(422, indexes)
    some.send()
    some.answer(200, indexes)
    some.send()


def test_the_evening_retries_of_a_few_customers_do_not_page(site, customers):
    some = customers(8)
    reject_one_event(some, range(3))
    site.run(1)
    some.answer(422, range(3))
    site.run(*[20 * MINUTE] * 24)
    assert states(site) == []


def test_the_page_lasts_while_its_events_wait_and_hides_no_later_outage(site, customers):
    some = customers(4, backoff={"kind": "fixed", "base_seconds": DAY, "jitter": "none"})
    some.break_after_a_success(range(4))
    site.run(6 * MINUTE)
    some.answer(200, range(4))
    for _ in range(12):
        some.send()
        site.run(20 * MINUTE)
    assert states(site) == [PAGE]
    some.answer(500, range(4))
    for _ in range(3):
        some.send()
    site.run(2 * MINUTE)
    site.restart()
    site.run(6 * MINUTE)
    assert states(site) == [PAGE, PAGE] and len(site.open_keys()) == 2
    some.answer(200, range(4))
    site.run(DAY, MINUTE, 2 * MINUTE, 2 * MINUTE)
    assert site.open_keys() == set()


def test_a_share_that_hovers_around_one_half_keeps_one_page(site, customers):
    some = customers(8, backoff={"kind": "fixed", "base_seconds": 600, "jitter": "none"})
    some.break_after_a_success(range(5))
    site.run(6 * MINUTE, 20 * MINUTE)
    for status in 200, 500, 200:
        some.answer(status, [0, 1])
        for _ in range(3):
            some.send()
            site.run(11 * MINUTE, MINUTE)
    assert states(site) == [PAGE]
    some.answer(200, [2])
    site.run(11 * MINUTE, 20 * MINUTE, 2 * MINUTE, 2 * MINUTE)
    assert states(site) == [PAGE, RECOVERY]


def test_abandoned_endpoints_do_not_keep_a_later_page_open(site, customers):
    some = customers(12, backoff={"kind": "fixed", "base_seconds": 600, "jitter": "none"})
    some.break_after_a_success(range(4), 404)
    for _ in range(9):
        site.run(20 * MINUTE)
        some.send()
    some.answer(500, range(4, 12))
    some.send()
    site.run(6 * MINUTE)
    assert states(site) == [PAGE]
    some.answer(200, range(4, 12))
    site.run(11 * MINUTE, 11 * MINUTE, 2 * MINUTE, 2 * MINUTE)
    assert states(site) == [PAGE, RECOVERY]


def test_the_chat_hears_once_of_an_endpoint_that_rejects_some_events(site, customers):
    shop = customers(1, max_retries=100, backoff={"kind": "fixed", "base_seconds": 12 * HOUR, "jitter": "none"})
    for _ in range(6):
        shop.break_after_a_success([0], 400)
        shop.answer(200, [0])
        for _ in range(11):
            shop.send()
            site.run(4 * MINUTE)
    assert [document["kind"] for document in bodies(site.chat)] == ["objective"]
