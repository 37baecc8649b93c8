"""Export and import preserve a dead letter's error, settings and position, wherever it was stored."""
import pytest

from lib.guards import World
from lib.jobs import Jobs


@pytest.fixture
def source(start):
    return World(start())


@pytest.fixture
def destination(start):
    return World(start())


def transfer(source, destination):
    letters = source.client.get("/dead?queue=orders&attempts=yes&exact=yes&order=oldest").json["letters"]
    assert destination.client.take_in("orders", letters, new_ids=True)["imported"] == len(letters)
    destination.restart()


@pytest.mark.parametrize("action, fields", [("fail", {"error": "inspected"}), ("release", {"delay_seconds": 60})])
def test_a_letter_that_was_received_from_its_dlq(source, destination, action, fields):
    dlq = source.queue("dlq", max_retries=9)
    arguments = {"x-message-ttl": 900_000, "x-max-priority": 1}
    assert source.client.patch(dlq.path, {"protocols": {"amqp": {"arguments": arguments}}}).status == 200
    orders = source.queue("orders", dead_target={"queue": "dlq"})
    orders.enqueue(max_retries=2, ttl_seconds=50, priority=4)
    orders.fail(orders.claim(), error="declined", permanent=True)
    dlq.act(dlq.claim()["id"], action, **fields)
    transfer(source, destination)
    (letter,) = destination.client.get("/dead?exact=yes").json["letters"]
    assert (letter["last_error"], letter["max_retries"], letter["ttl_ms"], letter["priority"]) == ("declined", 2, 50_000, 4)
    assert letter["death"]["group"] == orders.letters()[0]["death"]["group"]


@pytest.mark.parametrize("ids_in_use", [0, 2, 9])
@pytest.mark.parametrize("order", ["block", "batch"])
def test_a_redrive_of_imported_letters_keeps_the_order_of_a_key(source, destination, order, ids_in_use):
    orders = source.queue("orders", order="batch")
    orders.batch([{"payload": payload, "key": "k"} for payload in "abcd"])
    for m in reversed(orders.claim_many(4)):
        orders.fail(m, permanent=True)
    for _ in range(ids_in_use):
        destination.queue("other").enqueue()
    imported = destination.queue("orders", order=order)
    transfer(source, destination)
    Jobs(destination.client).redrive(queue="orders", rate=1, sample=0)
    for payload in "abcd":
        assert imported.succeed(imported.claim())["payload"] == payload
        destination.wait(1)
        imported.counts()


@pytest.mark.parametrize("field", ["header.task", "payload.task"])
def test_an_import_applies_group_by(source, destination, field):
    orders, imported = (world.queue("orders", group_by=field) for world in (source, destination))
    for task in "ab":
        orders.enqueue(f'{{"task": "{task}"}}', headers={"task": task})
        orders.fail(orders.claim(), permanent=True)
    transfer(source, destination)
    assert sorted(g["title"] for g in imported.groups()) == [f"{field}=a", f"{field}=b"]
