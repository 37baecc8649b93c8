"""A dead letter has the same reason, cause and version in every list, count and filter, wherever it is stored."""
import pytest

from lib.client import Client

DAY = 86400
CARD = "4000123412341234"


def declare(queue, to=None, **arguments):
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": to.name} if to else {}
    named = {"x-" + name.replace("_", "-"): value for name, value in arguments.items()}
    queue.put(protocols={"amqp": {"arguments": {**route, **named}}})


def fail_one(queue, permanent=True, **fields):
    queue.enqueue("x", **fields)
    return queue.fail(queue.claim(worker="w", worker_version="1.4"), permanent=permanent, error_class="KeyError", error="no currency")


def work_on(queue):
    queue.enqueue("x")
    queue.succeed(queue.claim())


def identity(queue):
    """The reason and cause of the queue's only letter, on which all views agree."""
    [letter], [cause] = queue.letters(), queue.groups()
    assert letter["death"]["worker_version"] == "1.4"
    assert [(v["version"], v["count"]) for v in cause["versions"]] == [("1.4", 1)]
    assert queue.info()["dead_letters_by_reason"] == {letter["reason"]: 1}
    for term in "version:1.4", f"reason:{letter['reason']}", f"group:{cause['key']}", "error:KeyError":
        assert (len(queue.letters(term)), len(queue.letters("-" + term))) == (1, 0), term
    return letter["reason"], cause["key"]


@pytest.mark.parametrize("has_consumer", [False, True])
@pytest.mark.parametrize("route", ["exchange", "target", "none"])
def test_a_letter_that_expires_in_its_dlq(world, route, has_consumer):
    orders, dlq, lot = (world.queue(max_retries=3) for _ in range(3))
    declare(orders, dlq)
    declare(dlq, lot if route == "exchange" else None, message_ttl=DAY * 1000, nixie_keep=True)
    if route == "target":
        dlq.put(dead_target={"queue": lot.name})
    if has_consumer:
        work_on(dlq)
    fail_one(orders)
    before = identity(orders)
    assert identity(dlq) == before
    world.wait(2 * DAY)
    assert identity(orders) == identity(dlq if route == "none" else lot) == before
    world.restart()
    assert identity(orders) == before


@pytest.mark.parametrize("has_lot", [False, True])
def test_a_letter_that_overflows_its_dlq(world, has_lot):
    orders, dlq, lot = (world.queue(max_retries=3) for _ in range(3))
    declare(orders, dlq)
    declare(dlq, lot if has_lot else None, max_length=1, nixie_keep=True)
    fail_one(orders)
    before = identity(orders)
    dlq.enqueue("newer")
    world.wait(1)
    assert dlq.counts()["pending"] == 1
    assert identity(orders) == before


@pytest.mark.parametrize("ending", ["release", "lease"])
def test_a_letter_that_is_inspected_too_often(world, ending):
    dlq = world.queue(max_deliveries=1)
    orders = world.queue(dead_target={"queue": dlq.name})
    fail_one(orders)
    before = identity(orders)
    held = dlq.claim(worker="inspector", worker_version="9")
    if ending == "release":
        dlq.release(held)
    world.wait(DAY)
    assert dlq.claim() is None
    assert identity(orders) == before


@pytest.mark.parametrize("max_retries", [1, 3])
@pytest.mark.parametrize("has_error", [False, True])
def test_a_letter_does_not_get_the_version_of_its_reader(world, has_error, max_retries):
    dlq = world.queue(max_retries=max_retries)
    orders = world.queue(dead_target={"queue": dlq.name})
    orders.enqueue("x", ttl_seconds=60)
    if has_error:
        orders.fail(orders.claim(), permanent=True)
    world.wait(90)
    assert dlq.claim(worker="inspector", worker_version="9")
    world.wait(DAY)
    [letter], [cause] = orders.letters(), orders.groups()
    assert (letter["death"].get("worker_version"), cause["versions"], orders.letters("version:9")) == (None, [], [])
    assert len(orders.letters("error:lease_expired")) == (letter.get("error_class") == "lease_expired")


def test_a_cause_counts_a_version_that_failed_only_in_the_dlq(world):
    dlq = world.queue(max_retries=3)
    orders = world.queue(dead_target={"queue": dlq.name})
    fail_one(orders)
    dlq.fail(dlq.claim(worker="w", worker_version="2"), permanent=True, error_class="KeyError", error="no currency")
    [cause] = orders.groups()
    assert {v["version"]: v["count"] for v in cause["versions"]} == {"1.4": 0, "2": len(orders.letters("version:2"))}


def test_a_dlq_with_a_letter_in_flight_does_not_count_those_stored_elsewhere(world):
    orders, dlq = world.queue(), world.queue(max_retries=3)
    fail_one(orders)
    orders.put(dead_target={"queue": dlq.name})
    fail_one(orders)
    assert dlq.claim()
    [cause] = world.client.get(f"/groups?q=queue:{dlq.name}").json["groups"]
    assert (cause["count"], cause["open"], dlq.letters()) == (0, 1, [])


def test_a_late_error_takes_its_death_out_of_the_rates(world):
    dlq = world.queue(max_retries=1)
    orders = world.queue(max_retries=1, dead_target={"queue": dlq.name})
    for name in "ab":
        orders.enqueue("x", properties={"message_id": name})
    for queue in orders, dlq:
        assert queue.claim(lease_seconds=30) and queue.claim(lease_seconds=30)
        world.wait(120)
    assert world.client.post(orders.path + "/errors", {"message_id": "a", "error": "no currency"}).status == 204
    assert [(cause["total"], cause["last_day"], cause["last_hour"]) for cause in orders.groups()] == [(1, 1, 1)] * 2


def test_a_late_error_leaves_the_totals_of_a_recreated_queue(world):
    dlq = world.queue(max_retries=3)
    orders = world.queue(max_retries=1)
    for name in "ab":
        orders.delete()
        world.wait(1)
        orders.put(max_retries=1, dead_target={"queue": dlq.name})
        orders.enqueue("x", properties={"message_id": name})
        assert orders.claim(lease_seconds=30)
        world.wait(120)
        assert orders.letters()
    assert world.client.post(orders.path + "/errors", {"message_id": "a", "error": "no currency"}).status == 204
    assert [(cause["total"], cause["last_hour"]) for cause in orders.groups()] == [(1, 1)] * 2


@pytest.mark.parametrize("has_dlq", [False, True])
def test_a_message_that_expires_before_its_retry(world, has_dlq):
    target = {"queue": world.queue(max_retries=3).name} if has_dlq else None
    orders = world.queue(backoff={"kind": "fixed", "base_seconds": 120}, dead_target=target)
    fail_one(orders, permanent=False, ttl_seconds=60)
    world.wait(90)
    assert identity(orders)[0] == "expired"


def test_a_cancelled_retry_that_is_restored(world):
    orders = world.queue()
    retry = fail_one(orders, permanent=False)
    world.client.delete(f"{orders.path}/messages/{retry['id']}")
    orders.undiscard(retry)
    assert identity(orders)[0] == "manual"


def test_an_expired_letter_that_is_imported(world, start):
    orders = world.queue()
    fail_one(orders, permanent=False, ttl_seconds=60)
    world.wait(90)
    other = Client(start(), now=world.time())
    other.take_in(orders.name, orders.letters(attempts="yes", exact="yes"))
    assert identity(other.queue(orders.name)) == identity(orders)


@pytest.mark.parametrize("end", ["source", "other work", "new work", "parking lot", "tested parking lot", "nowhere"])
def test_a_chain_is_a_delay_only_if_it_ends_at_work(world, end):
    orders, first, second, other = (world.queue(max_retries=3) for _ in range(4))
    declare(orders, first)
    declare(first, second, message_ttl=1000)
    declare(second, {"source": orders, "nowhere": None}.get(end, other), message_ttl=1000)
    for _ in range({"other work": 11, "tested parking lot": 1}.get(end, 0)):
        work_on(other)
    if end == "new work":
        other.enqueue("x")
        other.claim()
    fail_one(orders)
    assert len(orders.letters()) == (end != "source")


def test_an_error_queue_applies_the_mask_of_a_deleted_origin(world):
    errors, orders = world.queue(error_queue=True), world.queue(mask=["payload.card"])
    orders.delete()
    errors.enqueue(f'{{"card": "{CARD}"}}', headers={
        "NServiceBus.FailedQ": orders.name, "NServiceBus.ExceptionInfo.ExceptionType": "Declined",
        "NServiceBus.ExceptionInfo.Message": f"card {CARD}"})
    [letter] = errors.letters()
    assert CARD not in str([letter, errors.groups()])


def test_a_letter_regains_its_priority_in_a_queue_that_ignores_amqp_priorities(world):
    orders, dlq = world.queue(max_retries=3), world.queue(max_retries=3)
    declare(orders, dlq)
    orders.replay(fail_one(orders, priority=7))
    assert orders.claim()["priority"] == 7
