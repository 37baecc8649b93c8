"""A sample that no consumer processed proves nothing about the fix."""
import pytest

from lib.jobs import Jobs, bury, counts
from lib.server import run
from lib.storage import server_env


@pytest.mark.parametrize("hold", [False, True])
def test_a_redrive_stops_if_its_sample_is_discarded(server, client, queue, hold):
    jobs = Jobs(client)
    bury(queue, 5)
    job = jobs.read(jobs.redrive(queue=queue.name, sample=2, hold=hold))
    assert job["sent"] == 2
    assert run("cancel", queue.name, "--all", "--yes", env=server_env(server)).returncode == 0
    job = jobs.read(job)
    assert counts(job, "state", "sent", "remaining") == ("stopped", 2, 3)
    assert "sample was discarded" in job["stop_reason"] and "awaiting_approval" not in job
    assert jobs.read(jobs.change(job, state="running"))["sent"] == 5
