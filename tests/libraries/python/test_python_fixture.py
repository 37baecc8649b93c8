"""The temporary server for an application's tests."""
import importlib
import os
import pathlib
import sys

import pytest

from lib import guides, runbook
from lib.server import NIXIE, run


@pytest.fixture
def testing(nixie, monkeypatch):
    monkeypatch.setenv("PATH", str(pathlib.Path(NIXIE).resolve().parent), prepend=":")
    return importlib.import_module("nixie.testing")


@pytest.fixture
def temporary(testing):
    with testing.temporary_server() as server:
        yield server


def configure(server, *arguments):
    run(*arguments, "--server", server.url).check_returncode()


def test_the_guide_needs_no_configuration_and_spares_the_usual_server(site, tmp_path, live, live_client):
    for name, text in guides.files("writing-a-worker.md#test-with-a-server", "python").items():
        (tmp_path / name).write_text(text.replace("emails", "fixture-emails"))
    env = {"PYTHONPATH": site, "NIXIE_SERVER": f"http://127.0.0.1:{live.port}", "NIXIE_TOKEN": "the-token-of-production"}
    assert "1 passed" in runbook.run_commands(f"env -u PYTEST_DISABLE_PLUGIN_AUTOLOAD {sys.executable} -m pytest", env, tmp_path)
    assert live_client.get("/queues/fixture-emails").status == 404


def test_the_server_and_its_variables_end_with_the_test(nixie, testing):
    with testing.temporary_server() as server:
        assert os.environ["NIXIE_SERVER"] == server.url and server.drain("unused", print).succeeded == []
    assert "NIXIE_SERVER" not in os.environ
    with pytest.raises(nixie.UnavailableError):
        server.client.enqueue("jobs", "x")


def test_retries_postponements_and_new_jobs_run(nixie, temporary):
    async def handle(message):
        if message.text == "flaky" and message.attempt < 3:
            raise nixie.Postpone(3600) if message.attempt == 1 else OSError()
        if message.text == "parent":
            temporary.client.enqueue("a/jobs", "child")

    temporary.client.enqueue_batch("a/jobs", ["flaky", "parent"])
    assert [(m.text, m.attempt) for m in temporary.drain("a/jobs", handle).succeeded] == [("parent", 1), ("child", 1), ("flaky", 3)]


@pytest.mark.parametrize("setting", ["max_retries=3", 'dead_target={"queue":"letters"}', "protect=true"])
def test_a_dead_job_raises_its_exception(temporary, setting):
    temporary.client.enqueue("letters", "creates the queue")
    temporary.client.enqueue_batch("jobs", ["x", "1"])
    configure(temporary, "queues", "jobs", "--set", setting)
    with pytest.raises(ValueError, match="'x'"):
        temporary.drain("jobs", lambda message: int(message.text))
    temporary.client.enqueue("jobs", "y")
    [(message, error)] = temporary.drain("jobs", lambda message: int(message.text), permanent=ValueError, raise_dead=False).dead
    assert (message.attempt, type(error)) == (1, ValueError)


def test_a_queue_that_never_empties_is_an_error(nixie, testing, temporary, monkeypatch):
    temporary.client.enqueue("jobs", "x")
    with pytest.raises(nixie.NixieError, match="after 5 attempts"):
        temporary.drain("jobs", lambda _: temporary.client.enqueue("jobs", "x"), max_attempts=5)
    monkeypatch.setattr(testing, "BLOCKED_SECONDS", 0)
    temporary.client.enqueue("paused", "x")
    configure(temporary, "pause", "paused")
    with pytest.raises(nixie.NixieError, match="does not deliver"):
        temporary.drain("paused", print)


def test_delayed_jobs_run_in_the_order_in_which_they_would_become_due(nixie, temporary):
    def handle(message):
        if message.text == "3":
            temporary.client.enqueue("a/jobs", "3+5", delay_seconds=5 * day)
        if message.text == "1+3" and message.attempt == 1:
            raise nixie.Postpone(3 * day)

    day = 86400
    for name in "7", "1+3", "3", "2":
        temporary.client.enqueue("a/jobs", name, delay_seconds=int(name[0]) * day)
    temporary.client.cancel("a/jobs", temporary.client.enqueue("a/jobs", "cancelled", delay_seconds=day))
    assert [message.text for message in temporary.drain("a/jobs", handle).succeeded] == ["2", "3", "1+3", "7", "3+5"]


def test_a_client_that_outlives_the_server_uses_the_environment_again(nixie, testing, server, queue, monkeypatch):
    monkeypatch.setenv("NIXIE_SERVER", f"127.0.0.1:{server.port}")
    with testing.temporary_server():
        client = nixie.Client(retry_seconds=0)
        client.enqueue(queue.name, "during")
    with client:
        client.enqueue(queue.name, "afterwards")
    assert [message["payload"] for message in queue.all()] == ["afterwards"]


def test_results_are_stored_on_request(temporary):
    async def handle(_):
        return [1]

    for uid, results in ("kept", True), ("dropped", False):
        temporary.client.enqueue("jobs", "x", uid=uid)
        temporary.drain("jobs", handle, results=results)
    assert [temporary.client.outcome("jobs", uid).result for uid in ("kept", "dropped")] == ["[1]", None]
