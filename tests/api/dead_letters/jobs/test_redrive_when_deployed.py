"""A redrive that waits until the workers no longer run the versions on which its letters failed."""
import pytest

from lib.client import Client, at
from lib.observe import eventually
from lib.server import run

OLD, NEW = "1.4.2", "1.4.3"


class Scene:
    def __init__(self, server):
        self.client = Client(server)
        self.queue = self.client.queue("orders")
        self.advance(0)

    def advance(self, seconds):
        self.client.get("/queues", now=at(seconds))

    def claim(self, version, count=100, worker=None, queue=None, **more):
        named = {"worker": worker or f"w-{version}"} if worker != "" else {}
        return (queue or self.queue).claim_many(count, **named, **({"worker_version": version} if version else {}), **more)

    def settle(self, messages, action="succeed", **more):
        self.queue.settle([{"id": m["id"], "action": action, **more} for m in messages])

    def fail(self, count, version=OLD):
        self.queue.batch([{"payload": "x"}] * count)
        self.settle(self.claim(version, count), "fail", permanent=True, error="boom")

    def redrive(self, **more):
        return self.client.post("/redrives", {"queue": "orders", "all": True, "when_deployed": True, **more})

    def job(self):
        """The second request follows the turn in which the server checked the workers."""
        return [self.client.get("/redrives/1").json for _ in range(2)][-1]

    def waits(self, reason, sent=0):
        job = self.job()
        assert (job["state"], job["sent"]) == ("waiting", sent) and reason in job["waiting_for"], job

    def sent(self, count):
        eventually(lambda: self.job()["sent"] == count)

    def audit(self):
        return [entry["result"] for entry in self.client.audit() if entry["action"].startswith("job_")]

    def restart(self, seconds):
        self.client.close()
        self.client.server.restart(kill=True)
        self.advance(seconds)


@pytest.fixture
def scene(start):
    return Scene(start())


def test_a_rolling_deployment_releases_the_sample_and_then_the_rest(scene):
    scene.fail(10)
    scene.fail(2, "1.4.1")
    assert scene.redrive(reason="ticket 7").json["state"] == "waiting"
    scene.advance(100)
    scene.waits("no active worker")
    scene.claim("1.4.1")
    scene.claim(NEW)
    scene.waits("still runs version 1.4.1")
    assert [job["id"] for job in scene.client.get("/redrives?state=waiting").json["redrives"]] == [1]
    scene.advance(160)
    scene.claim(NEW)
    scene.waits("still runs version 1.4.1")
    scene.advance(161)
    scene.sent(10)
    assert scene.job()["state"] == "sampling"
    scene.settle(scene.claim(NEW))
    scene.sent(12)
    scene.settle(scene.claim(NEW))
    eventually(lambda: scene.job()["state"] == "done")
    assert {"redrive when deployed", f"deployed: 1 active worker, version {NEW}"} <= set(scene.audit())


def test_a_version_without_the_fix_costs_only_the_sample(scene):
    scene.fail(5)
    scene.redrive(sample=2)
    scene.advance(100)
    scene.queue.enqueue("live")
    scene.settle(scene.claim(NEW, 1))
    scene.sent(2)
    scene.settle(scene.claim(NEW), "fail", permanent=True, error="boom")
    eventually(lambda: scene.job()["state"] == "stopped")
    assert scene.job()["remaining"] == 3


def test_a_rollback_suspends_the_job_and_the_wait_earns_no_burst(scene):
    scene.fail(5)
    scene.redrive(sample=0, rate=1)
    scene.advance(100)
    scene.claim(NEW)
    scene.sent(1)
    scene.settle(scene.claim(OLD))
    scene.advance(150)
    scene.claim(NEW)
    scene.waits(f"still runs version {OLD}", sent=1)
    scene.advance(161)
    scene.sent(2)
    assert (scene.job()["state"], scene.job()["sent"]) == ("running", 2)
    assert f"waiting again: a worker still runs version {OLD}" in scene.audit()


@pytest.mark.parametrize("claim, reason", [
    (lambda s: s.claim(None, worker="legacy"), "does not report its version"),
    (lambda s: (s.claim(OLD, worker=""), s.claim(NEW, worker="")), OLD)])
def test_workers_that_could_run_the_old_version_block_it(scene, claim, reason):
    scene.fail(1)
    scene.redrive()
    scene.advance(100)
    claim(scene)
    scene.claim(NEW)
    scene.waits(reason)


def test_a_busy_old_worker_blocks_it_also_across_a_restart(scene):
    scene.fail(1)
    scene.queue.enqueue("slow")
    slow = scene.claim(OLD, lease_seconds=3600)
    scene.redrive()
    scene.advance(100)
    scene.claim(NEW)
    scene.waits(OLD)
    scene.restart(200)
    scene.waits("no active worker")
    scene.claim(NEW)
    scene.waits("a minute to reconnect")
    scene.advance(261)
    scene.claim(NEW)
    scene.waits("unknown version")
    scene.settle(slow)
    scene.sent(1)


def test_a_released_job_checks_again_after_a_restart_and_a_pause(scene):
    scene.fail(5)
    scene.redrive(sample=0, rate=0.1)
    scene.advance(100)
    scene.claim(NEW)
    scene.sent(1)
    scene.settle(scene.claim(NEW))
    scene.restart(200)
    scene.advance(300)
    scene.waits("no active worker", sent=1)
    scene.claim(NEW)
    scene.sent(2)
    assert scene.client.patch("/redrives/1", {"state": "paused"}).json["state"] == "paused"
    scene.advance(400)
    assert scene.client.patch("/redrives/1", {"state": "running"}).json["state"] == "waiting"
    assert scene.client.patch("/redrives/1", {"state": "cancelled"}).json["state"] == "cancelled"
    scene.claim(NEW)
    assert scene.job()["sent"] == 2 and scene.queue.counts()["dead"] == 3


@pytest.mark.parametrize("quiet", [5, 300])
def test_the_quiet_period_replaces_the_minute_also_after_a_restart(scene, quiet):
    scene.fail(1)
    assert scene.redrive(quiet_seconds=quiet).json["quiet_seconds"] == quiet
    scene.restart(1000)
    scene.advance(1000 + quiet)
    scene.claim(NEW)
    scene.waits("to reconnect")
    scene.claim(OLD)
    scene.advance(1000 + 2 * quiet)
    scene.claim(NEW)
    scene.waits(f"still runs version {OLD}")
    scene.advance(1001 + 2 * quiet)
    scene.sent(1)


def test_a_quiet_period_is_validated(scene):
    scene.fail(1)
    for members in ({"quiet_seconds": 0}, {"quiet_seconds": 3601}, {"quiet_seconds": 5, "when_deployed": False}):
        assert [error["field"] for error in scene.redrive(**members).json["errors"]] == ["quiet_seconds"]


def test_the_workers_of_the_destination_count(scene):
    other = scene.client.queue("other")
    other.put()
    scene.fail(1)
    scene.redrive(to="other")
    scene.advance(100)
    scene.claim(NEW)
    scene.waits("no active worker")
    scene.claim(NEW, queue=other)
    scene.sent(1)


def test_it_probes_where_versions_are_unknown(scene):
    scene.fail(1)
    scene.fail(1, None)
    for reply in (scene.redrive(), scene.redrive(dry_run=True)):
        assert reply.status < 300
    assert scene.job()["probes"]
    assert scene.redrive(all=False, filter=f"version:{OLD}").status == 202


def test_it_probes_for_too_many_versions(scene):
    for i in range(17):
        scene.fail(1, f"1.{i}")
    assert scene.redrive().json["probes"]


def test_a_late_letter_without_a_version_makes_the_job_probe(scene):
    for _ in range(12):
        scene.fail(1000)
    scene.fail(1, None)
    assert scene.redrive().status == 202
    eventually(lambda: scene.job()["state"] == "waiting")
    assert scene.job()["sent"] == 0 and scene.job()["probes"]


def test_letters_in_a_dead_letter_queue_are_redriven_through_their_own_queue(scene):
    scene.client.queue("dlq").put()
    scene.queue.put(dead_target={"queue": "dlq"})
    scene.fail(1)
    assert scene.redrive(queue="dlq", dry_run=True).json["probes"]
    scene.redrive()
    scene.advance(100)
    scene.claim(NEW)
    scene.sent(1)
    assert len(scene.claim(NEW)) == 1


def test_the_command_line(scene):
    def nixie(*args):
        return run(*args, "--server", f"http://127.0.0.1:{scene.client.server.port}")

    scene.fail(2)
    started = nixie("redrive", "orders", "--all", "--when-deployed", "--yes", "--no-wait")
    assert started.returncode == 0 and f"none runs version {OLD}" in started.stderr, started
    assert f"Waiting for the deployment: a worker still runs version {OLD}" in nixie("jobs", "1", "-o", "table").stdout
    assert "waiting" in nixie("jobs", "-o", "table").stdout
    repeated = nixie("redrive", "--all-queues", "queue:orders", "--when-deployed", "--yes")
    assert "taken by another job" in repeated.stderr and "none runs version" not in repeated.stderr, repeated
    scene.fail(1, None)
    probing = nixie("redrive", "orders", "--all", "--when-deployed", "--yes", "--no-wait")
    assert probing.returncode == 0 and "up to 40 times" in probing.stderr
