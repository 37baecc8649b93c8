"""A worker deletes its message after the last visibility timeout has dead-lettered it."""
import pytest

from lib.sqs_queue import Queue


@pytest.fixture(params=["", ".fifo"])
def make(request, raw, client, name):
    attributes = {"FifoQueue": "true", "ContentBasedDeduplication": "true"} if request.param else {}
    return lambda role: Queue(raw, client, f"{name}-{role}{request.param}", **attributes)


@pytest.fixture
def dead(make):
    return make("dead")


@pytest.fixture
def orders(make, dead):
    queue = make("orders")
    queue.dies_into(dead, 1)
    queue.send("failed", "slow", MessageGroupId="g")
    return queue


def time_out(queue):
    _, slow = queue.receive(VisibilityTimeout=5)
    queue.pass_time(6)
    return slow


@pytest.mark.parametrize("meanwhile", ["nothing", "inspected", "selected by a task"])
def test_a_redrive_does_not_repeat_the_work(raw, orders, dead, meanwhile):
    slow = time_out(orders)
    if meanwhile == "inspected":
        dead.set(VisibilityTimeout="1")
        dead.receive()
    if meanwhile == "selected by a task":
        raw("StartMessageMoveTask", SourceArn=dead.arn, MaxNumberOfMessagesPerSecond=1)
    for _ in range(2):
        orders.delete(slow)
    orders.pass_time(5)
    raw("StartMessageMoveTask", SourceArn=dead.arn)
    orders.pass_time(5)
    assert (orders.bodies(), dead.counts) == (["failed"], [0, 0, 0])


def test_a_letter_in_its_own_queue_is_discarded_on_record(client, orders, dead):
    dead("DeleteQueue")
    slow = time_out(orders)
    for _ in range(2):
        orders.delete(slow)
    assert [letter["payload"] for letter in client.queue(orders.name).letters()] == ["failed"]
    (entry,) = client.get(f"/audit?action=discard&queue={orders.name}").json["entries"]
    assert "reported success" in entry["reason"]


def test_a_worker_in_the_middle_of_a_chain(make, orders, dead):
    last = make("last")
    dead.dies_into(last, 1)
    time_out(orders)
    dead.delete(time_out(dead))
    assert last.bodies() == ["failed"]


def test_a_handle_that_was_never_issued_deletes_no_letter(orders, dead):
    number, lease, received_at, queue = time_out(orders)["ReceiptHandle"].split("-")
    orders.delete({"ReceiptHandle": f"{number}-{lease}-{int(received_at) + 1}-{queue}"})
    assert dead.counts == [2, 0, 0]
