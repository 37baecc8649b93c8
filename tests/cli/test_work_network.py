"""`nixie work` with lost replies, and with errors that are not Nixie's own."""
import contextlib

import pytest

from lib import contract
from lib.faulty_proxy import FaultyProxy, firewall, round_robin
from lib.observe import eventually
from lib.reply_relay import ReplyRelay
from lib.server import NIXIE

JOBS = 10


@pytest.fixture
def work(live, live_queue, tmp_path):
    """work(*flags, **loss) returns a worker whose relay has lost a reply."""
    def start(*flags, **loss):
        live_queue.batch([{"payload": "job"}] * JOBS)
        relay = stack.enter_context(ReplyRelay(live.port))
        relay.lose_claim(**loss)
        command = [NIXIE, "work", live_queue.name, "--server", relay.url, "-j", "3", "--lease", "3600", *flags, "--", "printenv", "NIXIE_ATTEMPT"]
        worker = stack.enter_context(contract.running(command, tmp_path / "worker"))
        eventually(lambda: relay.has_lost)
        return worker

    with contextlib.ExitStack() as stack:
        yield start


def assert_each_job_runs_once(worker, queue):
    assert worker.process.wait(60) == 0
    assert worker.lines() == [1] * JOBS and queue.counts()["succeeded"] == JOBS


@pytest.mark.parametrize("after", [0, 1], ids=["poll", "settlement"])
def test_the_jobs_of_a_lost_reply_run(work, live_queue, after):
    assert_each_job_runs_once(work("--until-empty", after=after), live_queue)


@pytest.mark.parametrize("after", [0, 1], ids=["poll", "settlement"])
def test_a_silent_loss_does_not_wait_for_the_timeout(work, live_queue, after):
    assert_each_job_runs_once(work("--until-empty", "--timeout", "3600", after=after, is_silent=True), live_queue)


def test_a_stopping_worker_returns_the_jobs_of_a_lost_reply(work, live_queue):
    worker = work(is_silent=True)
    worker.process.terminate()
    assert worker.process.wait(60) == 0
    assert worker.lines() == [] and live_queue.counts()["pending"] == JOBS


FOREIGN = [(404, b"404 page not found", "text/plain"), (404, {"message": "no route"}), (401, b"<html>", "text/html"), (302, b""),
           (403, {"type": "https://gateway.example/blocked", "title": "blocked", "status": 403}),
           (404, {"type": "about:blank", "title": "Not Found", "status": 404, "detail": "No route", "instance": "/queues"})]


@pytest.mark.parametrize("error", FOREIGN, ids=str)
def test_a_foreign_error_is_an_outage_once_nixie_has_answered(fake, error):
    answers = iter([(200, {"results": [], "messages": [{"id": 1, "lease": "1-1", "payload": "p"}]}), error,
                    (200, {"results": [{"id": 1, "status": "succeeded"}], "messages": []})])
    worker = fake(lambda *_: next(answers)).cli.work_all("--", "true")
    assert worker.code == 0 and "trying again" in worker.stderr() and "1 succeeded" in worker.stderr()


def test_a_foreign_error_at_the_start_means_a_wrong_address(fake):
    worker = fake(lambda *_: FOREIGN[0]).cli.work_all("--", "true")
    assert worker.code == 4 and "is that a Nixie server?" in worker.stderr()


@pytest.fixture
def work_behind(live, live_queue, tmp_path):
    """work_behind(intercept, *statuses) runs a job for each exit status behind a proxy. It returns their messages and the log."""
    def run(intercept, *statuses):
        ids = [live_queue.enqueue(str(status))["id"] for status in statuses]
        with FaultyProxy(live.port) as proxy:
            proxy.intercept = intercept
            command = [NIXIE, "work", live_queue.name, "--server", f"http://{proxy.address}", "-j", "4", "--until-empty", "--",
                       "sh", "-c", 'echo card declined >&2; exit "$(cat)"']
            with contract.running(command, tmp_path / "worker") as worker:
                assert worker.process.wait(60) == 0
        return [live_queue.read(id) for id in ids], worker.output.read_text()
    return run


@pytest.mark.parametrize(("status", "word"), [(403, b"declined"), (413, b"declined"), (403, b"exit 65")])
def test_a_failure_that_a_firewall_refuses_arrives_without_its_texts(work_behind, status, word):
    messages, log = work_behind(firewall(status, word), *[0, 65] * 3)
    assert [(message["status"], message["deliveries"]) for message in messages] == [("succeeded", 1), ("dead", 1)] * 3
    for letter in messages[1::2]:
        assert letter["last_error"] == "a proxy refused the text of this error"
        assert (letter.get("error_class") == "exit 65") == (word == b"declined")
    assert "a proxy refused the failure" in log


def test_a_broken_backend_costs_no_error_text(work_behind):
    [letter], _ = work_behind(round_robin(2), 65)
    assert letter["last_error"] == "card declined"
