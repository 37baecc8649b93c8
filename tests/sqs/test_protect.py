"""`protect` within maxReceiveCount: the groups of a FIFO queue, and one failing tenant."""
import collections

import pytest

from lib.sqs_queue import Queue

pytestmark = pytest.mark.parametrize("raw", ["json"], indirect=True)

GROUPS = 10


def protected_queue(raw, client, name, suffix=""):
    fifo = {"FifoQueue": "true", "ContentBasedDeduplication": "true"} if suffix else {}
    queue, dead = Queue(raw, client, name + suffix, **fifo), Queue(raw, client, f"{name}-dead{suffix}", **fifo)
    queue.dies_into(dead, 3)
    assert client.patch(f"/queues/{queue.name}", {"protect": True}).status == 200
    return queue, dead


def receive_all(queue, count=10, keeps_alive=True):
    while messages := queue.receive(MaxNumberOfMessages=count):
        if not keeps_alive:
            queue.raw.close()
        yield from messages


def idle_seconds_after_outage(queue, batch_size, outage_seconds, keeps_alive):
    """Each group starts with a backlog. Failed and skipped messages time out."""
    for number in range(3 * GROUPS):
        queue.send(str(number), MessageGroupId=f"group-{number % GROUPS}")
    for second in range(0, 3 * outage_seconds, 2):
        if (messages := list(receive_all(queue, batch_size, keeps_alive))) and second >= outage_seconds:
            break
        queue.pass_time(2)
    finished = []
    for _ in range(3 * GROUPS):
        for message in messages:
            queue.delete(message)
            finished.append(int(message["Body"]))
        queue.pass_time(1)
        messages = list(receive_all(queue, batch_size))
    assert sorted(finished, key=lambda number: number % GROUPS) == sorted(range(3 * GROUPS), key=lambda number: number % GROUPS)
    return second - outage_seconds


@pytest.mark.parametrize("outage_seconds, keeps_alive", [(90, True), (180, True), (180, False)])
def test_a_fifo_queue_resumes_no_later_with_batches_and_loses_nothing(raw, client, name, outage_seconds, keeps_alive):
    queues = {size: protected_queue(raw, client, f"{name}-{size}", ".fifo")[0] for size in (1, 10)}
    single, batches = (idle_seconds_after_outage(queue, size, outage_seconds, keeps_alive) for size, queue in queues.items())
    assert batches <= single <= outage_seconds


def test_few_groups_save_their_probes_for_a_long_outage(raw, client, name):
    """The first two fail before the outage shows, and so use theirs at once."""
    queue, dead = protected_queue(raw, client, name, ".fifo")
    for number in range(15):
        queue.send(str(number), MessageGroupId=f"group-{number % 5}")
    for _ in range(90):
        for message in list(receive_all(queue)):
            queue.hide(message, 0)
        queue.pass_time(2)
    assert dead.counts == [0, 0, 0]


def fail_at_once(queue, is_failing):
    """Returns the bodies of the failed deliveries."""
    failed = []
    for message in receive_all(queue):
        if is_failing(message["Body"]):
            queue.hide(message, 0)
            failed.append(message["Body"])
        else:
            queue.delete(message)
    return failed


def run_tenants(queue, steps, is_failing):
    """Each step has a message of a healthy tenant, and every fifth one also of the other."""
    failed = []
    for step in range(steps):
        queue.send("healthy", MessageGroupId="healthy")
        if step % 5 == 0:
            queue.send(f"tenant-{step}", MessageGroupId="tenant")
        for _ in range(2):
            failed += fail_at_once(queue, lambda body: is_failing and body != "healthy")
            queue.pass_time(1)
    return failed


def test_a_tenant_that_returns_its_messages_at_once_loses_only_the_first_two(raw, client, name):
    queue, dead = protected_queue(raw, client, name)
    run_tenants(queue, 20, False)
    failed = run_tenants(queue, 40, True)
    run_tenants(queue, 10, False)
    assert max(collections.Counter(failed).values()) == 3
    assert dead.bodies() == ["tenant-0", "tenant-5"] and queue.counts == [0, 0, 0]


def test_old_failures_of_a_key_do_not_delay_a_last_delivery(raw, client, name):
    queue, dead = protected_queue(raw, client, name)
    for count in range(1, 5):
        queue.send("bad", MessageGroupId="tenant")
        for _ in range(10):
            queue.send("healthy", MessageGroupId="healthy")
            fail_at_once(queue, lambda body: body == "bad")
            queue.pass_time(1)
        assert dead.counts[0] == count
        queue.pass_time(600)
