"""A webhook's default circuit breaker opens only if no call succeeds, and the retries of an outage follow its end."""
import pytest

from lib.client import T0, Client, at
from lib.webhooks import Endpoint, eventually

ONE_SECOND = {"kind": "fixed", "base_seconds": 1, "jitter": "none"}


class Webhook:
    """Calls are made one at a time. An event is the status that it gets, unless `outage` overrides it."""

    def __init__(self, client, endpoint):
        self.queue, self.endpoint, self.seconds, self.outage = client.queue("orders"), endpoint, 0, None
        self.outages = {}  # by event
        self.headers = {}

    def put(self, **policy):
        self.queue.put(push={"url": self.endpoint.url, "timeout_seconds": 600}, max_processing=1, **policy)

    def step(self, seconds, *statuses):
        self.seconds += seconds
        self.queue.client.now = at(self.seconds)
        if statuses:
            self.queue.batch([{"payload": str(status)} for status in statuses])
        while self._in_flight():
            call = self.endpoint.take()
            path = f"{self.queue.path}/messages/{call.headers['Nixie-Message']}"
            call.respond(self.outage or self.outages.get(int(call.body), int(call.body)), headers=self.headers)
            eventually(lambda path=path, call=call: self._has_ended(path, int(call.headers["Nixie-Attempt"])))

    def _in_flight(self):
        """The first request lets the dispatcher act on everything before it."""
        self.queue.counts()
        return self.queue.counts()["processing"]

    def _has_ended(self, path, attempt):
        message = self.queue.client.get(path).json
        return message["status"] != "processing" or message["deliveries"] > attempt

    def openings(self):
        return (self.queue.info()["breaker"] or {}).get("opened_total", 0)


@pytest.fixture
def webhook(start):
    client = Client(start("--push-allow", "127.0.0.1"), now=T0, timeout=90)
    with Endpoint() as endpoint:
        yield Webhook(client, endpoint)


@pytest.mark.parametrize("policy, opens", [({}, False), ({"breaker": {"share": 0.6}}, True)])
def test_rejected_events_open_only_a_declared_breaker(webhook, policy, opens):
    webhook.put(**policy)
    for _ in range(3):
        webhook.step(1, 200, *[400] * 9)
    assert bool(webhook.openings()) == opens


@pytest.mark.parametrize("seconds", [0, 120])
def test_it_opens_if_no_call_succeeds_at_any_rate(webhook, seconds):
    webhook.put(max_retries=1)
    webhook.step(0, 200)
    for _ in range(19):
        webhook.step(seconds, 500)
    assert webhook.openings() == 0
    webhook.step(seconds, 500)
    assert webhook.openings() == 1


def test_earlier_rejections_delay_it_only_in_proportion(webhook):
    webhook.put(max_retries=1)
    webhook.step(0, *[400, 200, 200, 200, 200] * 2)
    webhook.step(1, *[500] * 24)
    assert webhook.openings() == 0
    webhook.step(1, 500)
    assert webhook.openings() == 1


def test_it_adds_no_attempts_to_a_bug(webhook):
    webhook.put(max_retries=3, backoff=ONE_SECOND)
    for _ in range(12):
        webhook.step(1, 200, 200, 500)
    for _ in range(2):
        webhook.step(1, 200)
    assert [letter["deliveries"] for letter in webhook.queue.all(status="dead")] == [3] * 12


@pytest.mark.parametrize("status, rules, is_slowed", [
    (500, None, False), (502, None, True), (503, None, True), (504, None, True),
    (502, [{"error": "Http502", "action": "retry"}], False), (429, [{"error": "Http429", "action": "retry"}], False)])
def test_an_overloaded_endpoint_gets_slower_calls(webhook, status, rules, is_slowed):
    webhook.put(rules=rules)
    webhook.step(0, status)
    assert ("throttled" in webhook.queue.info()) == is_slowed and webhook.queue.all()[0]["retry_count"] == 1


@pytest.mark.parametrize("status, resumes", [(503, True), (429, False)])
def test_an_unavailable_endpoint_is_called_every_ten_seconds(webhook, status, resumes):
    webhook.put(backoff=ONE_SECOND, max_retries=25)
    webhook.outage = status
    webhook.step(0, 200)
    for _ in range(11):
        webhook.step(60)
    webhook.outage = None
    webhook.step(10)
    assert webhook.queue.counts()["succeeded"] == resumes


@pytest.mark.parametrize("accepts, states", [(True, {"healthy"}), (False, {"healthy", "failing"})])
def test_throttling_is_failing_only_without_successes(webhook, accepts, states):
    webhook.put()
    seen = set()
    for _ in range(6):
        webhook.outage = 429
        webhook.step(10, *[200] * 3)
        for _ in range(4):
            webhook.step(10)
            seen.add(webhook.queue.info()["health"]["state"])
        webhook.outage = None if accepts else 429
        webhook.step(10)
    assert seen == states


@pytest.mark.parametrize("policy, follows", [
    ({}, True), ({"breaker": None}, True),
    ({"backoff": {"kind": "exponential", "base_seconds": 5, "factor": 50}}, False),
    ({"rules": [{"error": "Http500", "action": "retry"}]}, False)])
def test_the_retries_of_an_outage_follow_unless_their_wait_is_declared(webhook, policy, follows):
    webhook.put(**policy)
    webhook.outage = 500
    webhook.step(0, 200, 200)
    for seconds in (5, 300):
        webhook.step(seconds)
    webhook.outage = None
    webhook.step(1, 200)
    webhook.step(1)
    assert webhook.queue.counts()["succeeded"] == (3 if follows else 1)


def test_the_retries_of_long_throttling_follow_once_retry_after_has_passed(webhook):
    """Failures count after an hour. At any jitter, the third has happened after 70 minutes, and its retry is far from due."""
    webhook.put()
    webhook.outage, webhook.headers = 429, {"Retry-After": 60}
    webhook.step(0, 200)
    for _ in range(70):
        webhook.step(60)
    webhook.step(0, 200)
    webhook.outage, webhook.headers = None, {}
    webhook.step(59)
    assert webhook.queue.counts()["succeeded"] == 0
    for _ in range(3):
        webhook.step(2)
    assert webhook.queue.counts()["succeeded"] == 2


def test_the_retries_of_a_partial_outage_follow_the_first_that_succeeds(webhook):
    webhook.put()
    webhook.outages = {201: 500}
    webhook.step(0, 201, 201, 400)
    for _ in range(13):
        webhook.step(25, 200)
    webhook.step(0, 201)
    webhook.step(5, 200)
    webhook.outages = {}
    for _ in range(12):
        webhook.step(25, 200)
    assert [(message["payload"], message["deliveries"]) for message in webhook.queue.all(status="pending")] == [("400", 4)]


def test_a_rejected_event_keeps_its_backoff_while_others_succeed(webhook):
    webhook.put()
    webhook.step(0, 400)
    for seconds in (5, 5, 290, 5, 5):
        webhook.step(seconds)
        webhook.step(1, 200)
    assert [message["deliveries"] for message in webhook.queue.all(status="pending")] == [3]


def fail_in_two_outages(webhook):
    """Thirty events fail, also in the early retry after another event's success."""
    webhook.put(breaker=None)
    webhook.outages = {201: 500}
    webhook.step(0, *[201] * 30)
    for seconds in (5, 300):
        webhook.step(seconds)
    webhook.step(1, 200)
    webhook.step(1)
    webhook.step(60, 201)


def test_a_rejected_batch_is_retried_early_only_once(webhook):
    fail_in_two_outages(webhook)
    for _ in range(3):
        webhook.step(60, 200)
        webhook.step(1)
        webhook.step(60, 201)
    assert [message["deliveries"] for message in webhook.queue.all(status="pending")][:30] == [4] * 30


def test_it_is_retried_early_again_once_a_retry_has_succeeded(webhook):
    fail_in_two_outages(webhook)
    webhook.step(5)
    webhook.outages = {}
    for seconds in (300, 1):
        webhook.step(seconds)
    assert webhook.queue.counts()["pending"] == 0


def blocked(webhook, status=200, **policy):
    """An event fails, and another waits behind it."""
    webhook.put(order="block", **policy)
    webhook.step(0, 200)
    webhook.outage = 500
    first, _ = webhook.queue.batch([{"payload": str(each), "key": "k"} for each in (status, 200)])["ids"]
    return first


@pytest.mark.parametrize("protect", [False, True])
@pytest.mark.parametrize("restarts", [False, True])
def test_an_ordered_queue_resumes_soon_after_a_long_outage(webhook, protect, restarts):
    blocked(webhook, **({"protect": True} if protect else {}))
    for _ in range(12 * 12):
        webhook.step(300)
    if restarts:
        webhook.queue.client.close()
        webhook.queue.client.server.restart()
    webhook.outage = None
    for _ in range(9):
        webhook.step(300)
    assert webhook.queue.counts()["pending"] == 0 and webhook.queue.counts()["dead"] == 0


def test_probes_neither_hasten_nor_prevent_the_death_of_a_bad_event(webhook):
    first = blocked(webhook, 400)
    webhook.outage = None
    while not webhook.queue.counts()["dead"]:
        webhook.step(900)
        assert webhook.seconds < 80 * 3600
    assert webhook.seconds > 37 * 3600 and webhook.openings() == 0
    assert webhook.queue.client.get(f"{webhook.queue.path}/messages/{first}").json["retry_count"] == 10


@pytest.mark.parametrize("policy", [{"max_deliveries": 50}, {"backoff": {"kind": "exponential", "base_seconds": 5, "factor": 50}}])
def test_a_declared_limit_or_backoff_gets_no_probes(webhook, policy):
    first = blocked(webhook, **policy)
    for _ in range(36):
        webhook.step(300)
    message = webhook.queue.client.get(f"{webhook.queue.path}/messages/{first}").json
    assert message["deliveries"] == message["retry_count"]
