"""Release 0.2 stored another reason for a job that awaits approval."""
from lib.observe import eventually


def test_a_held_job_awaits_approval_and_then_sends_the_rest(stored):
    client, answers = stored("held_redrive")
    path = f"/redrives/{answers['job']}"
    assert client.ask("GET", path)["awaiting_approval"]
    client.ask("PATCH", path, {"state": "running"})
    eventually(lambda: client.ask("GET", path)["sent"] == 3)
