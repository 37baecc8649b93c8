"""Routes and declarations decide whether a queue is a delay or a DLQ (src/engine/delivery/dead_letters/README.md#queue-roles)."""
import pytest


def leads_to(queue, ttl_seconds=None):
    ttl = {"x-message-ttl": ttl_seconds * 1000} if ttl_seconds else {}
    return {"amqp": {"arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue.name, **ttl}}}


def work_on(queue, count=1):
    queue.batch([{"payload": "x"}] * count)
    queue.settle([{"id": m["id"], "lease": m["lease"], "action": "succeed"} for m in queue.claim_many(count)])


def reject(queue):
    queue.enqueue("bad")
    queue.fail(queue.claim(worker_version="1"), permanent=True, error_class="KeyError")


def role(queue):
    info = queue.info()
    return info["role"], info["role_reason"]


def test_each_role_has_a_reason(world):
    dlq, lot, new, unread = (world.queue(max_retries=3) for _ in range(4))
    orders = world.queue(dead_target={"queue": dlq.name})
    billing = world.queue(protocols=leads_to(lot))
    delay = world.queue(protocols=leads_to(unread, 10))
    reject(orders)
    reject(billing)
    work_on(dlq)
    delay.enqueue()
    world.wait(11)
    assert [role(queue) for queue in (new, orders, dlq, lot, delay, unread)] == [
        ("work", "the default"), ("work", "has had consumers"), ("dead_letters", "a dead-letter target"),
        ("dead_letters", "holds dead letters"), ("delay", "passes on expired messages"), ("unknown", "no senders or consumers")]
    assert role(world.queue(error_queue=True)) == ("dead_letters", "an error queue")
    assert role(world.queue(forward_to=new.name)) == ("delay", "forwards its messages")


def test_a_declared_role_outlasts_use_and_restarts(world):
    queues = {declared: world.queue(role=declared) for declared in ("work", "delay", "dead_letters")}
    for queue in queues.values():
        work_on(queue)
    world.restart()
    assert [role(queue) for queue in queues.values()] == [(declared, "declared by its policy") for declared in queues]


@pytest.mark.parametrize("value", ["unknown", "", 1, True])
def test_other_roles_are_refused(world, value):
    reply = world.client.put(world.queue().path, {"role": value})
    assert reply.status == 422 and b"must be one of work, delay, dead_letters" in reply.body


@pytest.mark.parametrize("sent", [1, 50])
def test_no_use_of_a_parking_lot_hides_a_letter(world, sent):
    lot = world.queue(max_retries=3)
    orders = world.queue(protocols=leads_to(world.queue(protocols=leads_to(lot, 3600))))
    work_on(lot, sent)
    lot.enqueue()
    assert lot.claim()
    reject(orders)
    assert len(orders.letters()) == 1


@pytest.mark.parametrize("declared, waiting, arrived", [({}, 1, 1), ({"role": "work"}, 0, 0)])
def test_a_retry_in_another_queue_is_listed_unless_that_is_declared(world, declared, waiting, arrived):
    second = world.queue(max_retries=3, **declared)
    orders = world.queue(protocols=leads_to(world.queue(protocols=leads_to(second, 10))))
    work_on(second)
    reject(orders)
    assert len(orders.letters()) == waiting
    world.wait(11)
    assert (len(orders.letters()), second.claim()["payload"]) == (arrived, "bad")


@pytest.mark.parametrize("declared, listed", [({}, 0), ({"role": "dead_letters"}, 1)])
def test_a_queue_that_returns_its_letters_is_a_dlq_only_if_declared(world, declared, listed):
    orders = world.queue(max_retries=3)
    orders.put(protocols=leads_to(world.queue(protocols=leads_to(orders, 10), **declared)))
    reject(orders)
    assert len(orders.letters()) == listed
    world.wait(11)
    assert (orders.letters(), orders.claim()["payload"]) == ([], "bad")


@pytest.mark.parametrize("declared, listed", [({}, 0), ({"role": "work"}, 1)])
def test_expiries_before_the_first_worker_are_letters_in_a_declared_work_queue(world, declared, listed):
    orders = world.queue(protocols=leads_to(world.queue(max_retries=3), 10), **declared)
    orders.enqueue()
    world.wait(11)
    assert len(orders.letters()) == listed


@pytest.mark.parametrize("declared, listed", [({}, 1), ({"role": "delay"}, 0)])
def test_a_declared_delay_may_be_read(world, declared, listed):
    delay = world.queue(protocols=leads_to(world.queue(max_retries=3), 10), **declared)
    work_on(delay)
    delay.enqueue()
    world.wait(11)
    assert len(delay.letters()) == listed


@pytest.mark.parametrize("ending", ["release", "lease expiry"])
def test_a_letter_that_is_only_read_keeps_its_cause_in_the_next_dlq(world, ending):
    lot = world.queue(max_retries=3)
    dlq = world.queue(max_deliveries=1, dead_target={"queue": lot.name})
    orders = world.queue(dead_target={"queue": dlq.name})
    reject(orders)

    def causes():
        return [(m["reason"], m["error_class"], m["death"]["group"], m["death"].get("worker_version")) for m in orders.letters()]

    before, message = causes(), dlq.claim(lease_seconds=10, worker_version="reader")
    if ending == "release":
        dlq.release(message)
    world.wait(11)
    assert dlq.claim() is None
    assert (causes(), lot.counts()["pending"]) == (before, 1)


def test_a_parked_letter_that_names_a_delay_queue_does_not_give_it_workers(world):
    orders, errors = world.queue(max_retries=3), world.queue(error_queue=True)
    delay = world.queue(protocols=leads_to(orders, 10))
    delay.enqueue("scheduled")
    world.wait(11)
    orders.fail(orders.claim(), permanent=True)
    errors.enqueue("parked", headers={"NServiceBus.FailedQ": delay.name})
    assert len(delay.letters()) == 1
    assert role(delay) == ("delay", "passes on expired messages")
    delay.enqueue("scheduled later")
    world.wait(11)
    assert (len(delay.letters()), orders.claim()["payload"]) == (1, "scheduled later")
