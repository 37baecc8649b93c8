"""A worker is blamed only if something sets it apart."""
import pytest

from lib.amqp_raw import AmqpRaw, consume, qos
from lib.client import Client
from lib.crew import Crew
from lib.observe import eventually


def differing_fields(queue):
    (group,) = queue.groups(retrying="yes")
    return [row["field"] for row in queue.client.get(f"/groups/{group['key']}/differences").json["differences"]]


def succeed_many(queue):
    queue.batch([{"payload": "x"}] * 60)
    queue.settle([{"id": m["id"], "action": "succeed"} for m in queue.claim_many(60, worker="host:1")])


@pytest.mark.parametrize("batches, expected", [(1, []), (3, ["worker"])])
def test_one_abandoned_batch_does_not_blame_its_process(world, batches, expected):
    queue = world.queue(max_retries=1, lease_seconds=5)
    succeed_many(queue)
    for _ in range(batches):
        queue.batch([{"payload": "x"}] * 10)
        assert queue.claim_many(10, worker="host:2")
        world.wait(6)
        eventually(lambda: queue.counts()["processing"] == 0)
    assert differing_fields(queue) == expected


def test_one_lost_connection_does_not_blame_its_process(start):
    server = start(amqp="127.0.0.1:0", test_clock=False)
    queue = Client(server).queue("images")
    succeed_many(queue)
    queue.batch([{"payload": "x"}] * 10)
    for process in "host:2", "host:3":
        consumer = AmqpRaw(server).login().channel()
        consumer.send(qos(1, 10), consume(1, "images", process))
        eventually(lambda: queue.counts()["processing"] == 10)
        consumer.s.close()
        eventually(lambda: queue.counts()["processing"] == 0)
    assert differing_fields(queue) == []


@pytest.mark.parametrize("workers, advice", [(["bad"], "restore the dependency"), (["good", "bad"], "repair or stop that worker")])
def test_the_doctor_does_not_advise_stopping_the_only_worker(world, workers, advice):
    queue = world.queue(protect=True)
    crew = Crew(world, queue, *workers, succeeds=lambda worker, _: worker != "bad")
    fixes = set()
    for _ in range(20):
        crew.work(1, *["x"] * 4)
        fixes |= {f["fix"][:len(advice)] for f in world.client.get(f"/doctor?queue={queue.name}").json["findings"] if f["code"] == "D160"}
    assert fixes == {advice}
