"""What a consumer's copy of a message means for its job and its breaker (src/engine/redrive/README.md#republished-copies)."""
import pytest

from lib.jobs import Jobs, bury

ERROR = {"x-error-class": "KeyError", "x-error": "currency"}
REPEATS_MAX = 5


def leads_to(queue, ttl_seconds):
    return {"amqp": {"arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue.name,
                                   "x-message-ttl": ttl_seconds * 1000}}}


class Shop:
    def __init__(self, world):
        self.world, self.jobs = world, Jobs(world.client)
        self.work = world.queue(max_retries=1)
        self.wait = world.queue(protocols=leads_to(self.work, 45))

    def redrive(self, letters=1, **fields):
        for n in range(letters):
            bury(self.work, 1, payload=f"order {n}")
        self.job = self.jobs.redrive(queue=self.work.name, **fields)

    def copy(self, to, headers=None, **fields):
        """Claims a message, publishes a copy and acknowledges the original."""
        message = self.work.claim()
        to.enqueue(message["payload"], headers=headers or {}, **fields)
        self.work.succeed(message)

    def fail(self, queue=None):
        queue = queue or self.work
        queue.fail(queue.claim(), permanent=True)

    def consumed_queue(self):
        queue = self.world.queue()
        queue.enqueue()
        queue.succeed(queue.claim())
        return queue

    def outcome(self):
        job = self.jobs.read(self.job)
        return {name: job[name] for name in ("open", "succeeded", "unverified", "died_again") if job.get(name)}

    def protect(self, **policy):
        self.work.put(retry_rejected=True, breaker={"min_outcomes": 2, "open_seconds": 3600, "window_seconds": 3600}, **policy)

    def breaker(self):
        return (self.work.info()["breaker"] or {}).get("state", "closed")


@pytest.fixture
def shop(world):
    shop = Shop(world)
    yield shop
    shop.jobs.cancel_all()
    world.wait(46)


def route_back(shop, way):
    world = shop.world
    if way == "two delays":
        return world.queue(protocols=leads_to(shop.wait, 1))
    if way == "forwarded":
        return world.queue(forward_to=shop.wait.name)
    if way == "forwarded to a topic":
        topic = f"{shop.work.name}-retries"
        world.client.put(f"/topics/{topic}", {})
        world.client.put(f"/topics/{topic}/subscriptions/{shop.wait.name}", {})
        return world.queue(forward_to=topic)
    return shop.work if way == "same queue" else shop.wait


# -- periodic jobs


@pytest.mark.parametrize("headers", [{}, ERROR | {"x-retry-count": 2}], ids=["plain", "marks of an old failure"])
def test_a_periodic_job_neither_opens_the_breaker_nor_holds_its_key(shop, headers):
    shop.protect(order="park")
    shop.work.enqueue("tick", key="a", headers=headers)
    for n in range(3):
        shop.work.enqueue(f"event {n}", key="a")
        shop.copy(shop.wait, headers, key="a")
        assert shop.work.succeed(shop.work.claim())["payload"] == f"event {n}"
        shop.world.wait(46)
    assert shop.breaker() == "closed"


@pytest.mark.parametrize("way", ["same queue", "delay queue", "forwarded"])
def test_the_redrive_of_a_periodic_job_ends(shop, way):
    entrance = route_back(shop, way)
    shop.protect()
    shop.redrive()
    for _ in range(REPEATS_MAX + 1):
        assert shop.outcome() == {"open": 1}
        shop.copy(entrance)
        shop.world.wait(46)
    assert (shop.outcome(), shop.jobs.is_done(shop.job), shop.breaker()) == ({"unverified": 1}, True, "closed")
    assert shop.work.claim()


def test_only_the_first_round_waits_for_periodic_jobs(shop):
    shop.redrive(2, sample=1, without_evidence=True)
    for _ in range(REPEATS_MAX + 1):
        shop.world.wait(46)
        shop.copy(shop.wait)
    assert shop.outcome() == {"unverified": 1, "open": 1}
    shop.copy(shop.wait)
    assert shop.outcome() == {"unverified": 2}


def test_an_endless_retry_with_one_error_is_no_periodic_job(shop):
    shop.redrive(2, sample=1)
    for _ in range(REPEATS_MAX + 2):
        shop.copy(shop.work, ERROR)
    assert (shop.jobs.read(shop.job)["state"], shop.outcome()) == ("stopped", {"unverified": 1})


@pytest.mark.parametrize("headers, outcome", [({}, {"unverified": 1}), ({"retries": 1}, {"open": 1})])
def test_a_job_waits_an_hour_only_for_a_copy_that_has_failed(shop, headers, outcome):
    shop.redrive()
    shop.copy(shop.work, headers, delay_seconds=3600)
    assert shop.outcome() == outcome


def test_a_repeat_does_not_overtake_the_messages_of_its_key(shop):
    shop.work.put(order="park")
    shop.work.enqueue("tick", key="a")
    shop.fail()
    shop.work.enqueue("event", key="a")
    shop.job = shop.jobs.redrive(queue=shop.work.name)
    shop.copy(shop.work, key="a")
    assert shop.work.claim()["payload"] == "event"


# -- retries


@pytest.mark.parametrize("way, headers", [("same queue", {}), ("delay queue", {}), ("delay queue", ERROR), ("delay queue", {"x-tries": 1}),
                                          ("two delays", {}), ("forwarded", {}), ("forwarded to a topic", {})])
def test_a_copy_that_returns_is_a_retry(shop, way, headers):
    entrance = route_back(shop, way)
    shop.redrive(2)
    for _ in range(2):
        shop.copy(entrance, headers, **({"delay_seconds": 45} if way == "same queue" else {}))
    for _ in range(2):
        assert shop.outcome() == {"open": 2}
        shop.world.wait(46)
    shop.fail()
    shop.work.succeed(shop.work.claim())
    assert shop.outcome() == {"succeeded": 1, "died_again": 1}


@pytest.mark.parametrize("way, fields, outcome", [
    ("same queue", {"properties": {"message_id": "other"}}, "succeeded"),
    ("same queue", {"properties": {"message_id": "first"}}, "open"),
    ("same queue", {}, "open"),
    ("same queue", {"properties": {"message_id": "other"}, "headers": {"retries": 1}}, "open"),
    ("same queue", {"properties": {"message_id": "other"}, "delay_seconds": 45}, "open"),
    ("delay queue", {"properties": {"message_id": "other"}}, "open")])
def test_a_producer_may_send_the_same_content_with_another_id(shop, way, fields, outcome):
    shop.work.enqueue("tick", properties={"message_id": "first"})
    shop.fail()
    shop.job = shop.jobs.redrive(queue=shop.work.name)
    shop.copy(route_back(shop, way), **fields)
    assert shop.outcome() == {outcome: 1}


def test_a_sample_waits_for_a_plain_retry(shop):
    shop.redrive(3, sample=1)
    shop.copy(shop.wait)
    assert shop.work.claim() is None
    shop.world.wait(46)
    shop.fail()
    job = shop.jobs.read(shop.job)
    assert (job["state"], job["sent"], job["succeeded"]) == ("stopped", 1, 0)


def test_a_declared_delay_may_have_a_consumer_instead_of_a_route(shop):
    delay = shop.world.queue(role="delay")
    shop.redrive()
    shop.copy(delay)
    waiting = delay.claim()
    shop.work.enqueue(waiting["payload"])
    delay.succeed(waiting)
    assert shop.outcome() == {"open": 1}
    shop.work.succeed(shop.work.claim())
    assert shop.outcome() == {"succeeded": 1}


def test_a_retry_belongs_to_the_queue_that_it_returns_to(shop):
    other = Shop(shop.world)
    for each in other, shop:
        each.redrive()
    held = other.work.claim()
    shop.copy(shop.wait)
    other.work.succeed(held)
    assert (shop.outcome(), other.outcome()) == ({"open": 1}, {"succeeded": 1})


def test_a_copy_for_another_queue_does_not_hide_the_retry(shop):
    shop.redrive()
    message = shop.work.claim()
    for queue in shop.world.queue(), shop.wait:
        queue.enqueue(message["payload"])
    shop.work.succeed(message)
    assert shop.outcome() == {"open": 1}


@pytest.mark.parametrize("headers", [ERROR, {"retries": 1}])
def test_a_retry_that_shows_its_failure_reaches_the_breaker(shop, headers):
    shop.protect()
    for _ in range(2):
        shop.work.enqueue()
        shop.copy(shop.wait, headers)
    assert shop.breaker() == "open"


# -- copies that do not return


@pytest.mark.parametrize("destination, headers, outcome, breaker", [
    ("consumed", {}, "succeeded", "closed"),
    ("consumed", {"x-max-retries": 3}, "succeeded", "closed"),
    ("consumed", {"x-retry-count": 2}, "unverified", "closed"),
    ("consumed", ERROR, "unverified", "closed"),
    ("unread", {}, "unverified", "closed"),
    ("unread", {"x-retry-count": 2}, "unverified", "closed"),
    ("unread", {"NServiceBus.ProcessingEnded": "now"}, "succeeded", "closed"),
    ("unread", ERROR, "died_again", "open"),
    ("consumed", {"NServiceBus.FailedQ": "work"}, "died_again", "open"),
    ({"role": "dead_letters"}, {}, "died_again", "open"),
    ({"error_queue": True}, {}, "died_again", "open")])
def test_a_copy_that_does_not_return(shop, destination, headers, outcome, breaker):
    world = shop.world
    to = shop.consumed_queue() if destination == "consumed" else world.queue() if destination == "unread" else world.queue(**destination)
    shop.redrive(2)
    shop.protect()
    for _ in range(2):
        shop.copy(to, headers)
    assert (shop.outcome(), shop.breaker()) == ({outcome: 2}, breaker)


@pytest.mark.parametrize("is_copy, headers, outcome, state", [
    (True, {}, "unverified", "stopped"), (True, {"x-retry-count": 1}, "unverified", "stopped"), (True, ERROR, "unverified", "stopped"),
    (False, ERROR, "succeeded", "running")])
def test_a_copy_that_reaches_no_queue(shop, is_copy, headers, outcome, state):
    topic = f"/topics/{shop.work.name}-unbound"
    shop.world.client.put(topic, {})
    shop.redrive(2, sample=1)
    message = shop.work.claim()
    published = {"payload": message["payload"] if is_copy else "event", "headers": headers}
    assert shop.world.client.post(topic + "/messages", published).status < 300
    shop.work.succeed(message)
    assert (shop.outcome()[outcome], shop.jobs.read(shop.job)["state"]) == (1, state)


@pytest.mark.parametrize("is_consumed, headers", [(False, {}), (False, {"x-max-retries": 3}), (True, {"x-attempt": 1})])
def test_letters_that_are_passed_on_hold_their_sample_but_are_no_failures(shop, is_consumed, headers):
    shop.redrive(3, sample=1)
    reporting = shop.consumed_queue() if is_consumed else shop.world.queue()
    shop.copy(reporting, headers)
    job = shop.jobs.read(shop.job)
    assert job["state"] == "stopped" and reporting.name in job["stop_reason"] and reporting.name in job["missing_proof"]
    shop.jobs.change(shop.job, state="running")
    for _ in range(2):
        shop.copy(reporting, headers)
    assert "suspected_failure" not in shop.jobs.read(shop.job)
    shop.world.restart()
    assert (shop.outcome(), shop.jobs.is_done(shop.job)) == ({"unverified": 3}, True)
    assert "0 succeeded, 3 unverified" in str(shop.world.client.get(f"/audit?queue={shop.work.name}").json)


@pytest.mark.parametrize("was_read", [False, True])
@pytest.mark.parametrize("retries", [0, 2])
def test_a_sample_that_is_parked_after_a_failure_stops_its_job(shop, retries, was_read):
    parking_lot = shop.consumed_queue() if was_read else shop.world.queue()
    shop.world.wait(3600)
    shop.redrive(3, sample=1)
    for n in range(retries):
        shop.copy(shop.work, {"x-retry-count": n + 1})
    shop.copy(parking_lot, {"x-retry-count": 2})
    job = shop.jobs.read(shop.job)
    assert (job["state"], shop.outcome()) == ("stopped", {"unverified": 1})
    assert "after a failure" in job["stop_reason"] and "after a failure" in job["suspected_failure"]


def test_a_few_letters_that_needed_a_retry_do_not_stop_a_pipeline(shop):
    reporting = shop.world.queue(role="work")
    shop.redrive(30, sample=10)
    shop.copy(shop.work, {"x-retry-count": 1})
    for _ in range(30):
        shop.jobs.read(shop.job)
        message = shop.work.claim()
        reporting.enqueue(message["payload"], headers=message.get("headers", {}))
        shop.work.succeed(message)
    assert (shop.outcome(), shop.jobs.is_done(shop.job)) == ({"succeeded": 29, "unverified": 1}, True)


def test_an_original_that_fails_after_it_was_passed_on_has_died_again(shop):
    shop.redrive()
    message = shop.work.claim()
    shop.world.queue().enqueue(message["payload"])
    shop.work.fail(message, permanent=True)
    assert shop.outcome() == {"died_again": 1}


# -- late failures


@pytest.mark.parametrize("ending", ["rejected", "moved to a DLQ", "error queue"])
def test_a_new_letter_with_the_content_of_a_sent_one_counts_against_its_job(shop, ending):
    world = shop.world
    shop.redrive(2)
    if ending == "moved to a DLQ":
        shop.work.put(dead_target={"queue": world.queue(max_retries=3).name})
    payload, _ = (shop.work.succeed(shop.work.claim())["payload"] for _ in range(2))
    world.wait(600)
    for _ in range(2):  # one success is revoked only once
        if ending == "error queue":
            world.queue(error_queue=True).enqueue(payload, headers={"NServiceBus.FailedQ": shop.work.name})
        else:
            shop.work.enqueue(payload)
            shop.fail()
    if ending == "rejected":
        world.restart()
    assert shop.outcome() == {"succeeded": 1, "died_again": 1}


@pytest.mark.parametrize("ending", ["rejected", "error queue"])
@pytest.mark.parametrize(("failed", "left"), [(0, "unverified"), (1, "succeeded")])
def test_a_late_failure_revokes_the_outcome_of_its_own_letter(shop, ending, failed, left):
    shop.redrive(2)
    shop.work.succeed(shop.work.claim())
    shop.copy(shop.world.queue())
    assert shop.outcome() == {"succeeded": 1, "unverified": 1}
    if ending == "error queue":
        shop.world.queue(error_queue=True).enqueue(f"order {failed}", headers={"NServiceBus.FailedQ": shop.work.name})
    else:
        shop.work.enqueue(f"order {failed}")
        shop.fail()
    shop.world.restart()
    assert shop.outcome() == {left: 1, "died_again": 1}


def test_late_failures_stop_a_running_job(shop):
    shop.redrive(30, sample=1, rate=0.1)
    for _ in range(25):
        if message := shop.work.claim():
            shop.work.succeed(message)
            shop.work.enqueue(message["payload"])
            shop.fail()
        shop.world.wait(10)
    job = shop.jobs.read(shop.job)
    assert (job["state"], job["succeeded"]) == ("stopped", 0) and job["remaining"] > 0


@pytest.mark.parametrize("difference", ["content", "key", "queue", "an hour later", "older than the job"])
def test_other_letters_do_not_count(shop, difference):
    if difference == "older than the job":
        shop.work.enqueue("order 0", delay_seconds=20)
        shop.world.wait(10)
    shop.redrive()
    shop.work.succeed(shop.work.claim())
    shop.world.wait(3601 if difference == "an hour later" else 10)
    queue = shop.world.queue() if difference == "queue" else shop.work
    if difference != "older than the job":
        queue.enqueue("other" if difference == "content" else "order 0", **({"key": "a"} if difference == "key" else {}))
    shop.fail(queue)
    assert shop.outcome() == {"succeeded": 1}


def test_content_that_several_letters_share_identifies_none(shop):
    bury(shop.work, 2, payload="tick")
    shop.job = shop.jobs.redrive(queue=shop.work.name)
    for _ in range(2):
        shop.work.succeed(shop.work.claim())
    bury(shop.work, 1, payload="tick")
    assert shop.outcome() == {"succeeded": 2}


def test_a_letter_that_was_passed_on_may_die_in_another_queue(shop):
    retries = shop.consumed_queue()
    shop.redrive()
    shop.copy(retries, {"retries": 1})
    shop.fail(retries)
    assert shop.outcome() == {"died_again": 1}


@pytest.mark.parametrize("is_declared", [True, False])
def test_a_sample_of_parked_letters_awaits_a_copy_that_its_acknowledgement_has_overtaken(shop, is_declared):
    lot, headers = shop.world.queue(error_queue=True), {"NServiceBus.FailedQ": shop.work.name}
    headers["NServiceBus.ExceptionInfo.Message"] = "no answer"
    for n in range(3):
        lot.enqueue(f"order {n}", headers=headers)
    shop.job = shop.jobs.redrive(queue=shop.work.name, sample=1)
    message = shop.work.claim()
    shop.work.succeed(message)
    (lot if is_declared else shop.world.queue()).enqueue(message["payload"], headers=headers)
    shop.world.wait(1)
    job = shop.jobs.read(shop.job)
    assert (job["state"], job["sent"], shop.outcome()) == ("stopped", 1, {"died_again": 1})
