"""nixie enqueue --uid, nixie outcome and nixie cancel --uid."""
import concurrent.futures
import json

import pytest


def claim(cli, uid="report/17"):
    cli.ok("enqueue", cli.queue, "x", "--uid", uid, "--header", "kind=report")
    [message] = cli.ok("claim", cli.queue)
    assert message["headers"] == {"kind": "report", "nixie-uid": uid}
    return message["id"]


def test_waiting_for_a_result(cli):
    mid = claim(cli)
    assert "has not finished" in cli.fails(5, "outcome", cli.queue, "report/17", "--wait", "1", "--result")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiter = pool.submit(cli.run, "outcome", cli.queue, "report/17", "--wait", "5m", "--result")
        cli.ok("succeed", cli.queue, mid, "--result", '{"url": "é"}')
        assert (waiter.result().returncode, json.loads(waiter.result().stdout)) == (0, {"url": "é"})
    assert cli.ok("outcome", cli.queue, "report/17")[0]["outcome"] == "succeeded"


def test_a_wait_outlasts_a_restart(own_server):
    cli = own_server.cli
    cli.queue = "reports"
    mid = claim(cli)
    own_server.stop()
    assert cli.run("outcome", cli.queue, "report/17", "--wait", "1").returncode == 7
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiter = pool.submit(cli.run, "outcome", cli.queue, "report/17", "--wait", "5m", "--result")
        own_server.start()
        cli.ok("succeed", cli.queue, mid, "--result", "done")
        assert (waiter.result().returncode, waiter.result().stdout) == (0, "done")


def test_a_dead_message_is_shown_and_is_no_success(cli):
    cli.ok("fail", cli.queue, claim(cli), "--permanent", "--error", "boom")
    done = cli.run("outcome", cli.queue, "report/17", "--wait", "5m")
    assert (done.returncode, json.loads(done.stdout)["last_error"]) == (1, "boom") and "is dead" in done.stderr


def test_a_missing_result_is_not_an_empty_one(cli):
    cli.ok("succeed", cli.queue, claim(cli, "none"))
    assert "its worker reported no result" in cli.fails(1, "outcome", cli.queue, "none", "--result")
    cli.ok("succeed", cli.queue, claim(cli, "masked"), "--result", "secret")
    cli.ok("queues", cli.queue, "--set", 'mask=["result"]')
    assert "its result is omitted (masked)" in cli.fails(1, "outcome", cli.queue, "masked", "--result")


def test_cancel(cli):
    claim(cli, "running")
    cli.ok("enqueue", cli.queue, "x", "--uid", "waiting")
    assert cli.ok("cancel", cli.queue, "--uid", "waiting", "--why", "duplicate")[0]["discarded"]["reason"] == "duplicate"
    assert "was discarded" in cli.fails(1, "outcome", cli.queue, "waiting", "--result")
    assert "only a waiting message" in cli.fails(5, "cancel", cli.queue, "--uid", "running")
    assert "no message with that uid" in cli.fails(4, "cancel", cli.queue, "--uid", "unknown")
    assert "no message with that uid" in cli.fails(4, "outcome", cli.queue, "unknown", "--wait", "5m")


@pytest.mark.parametrize("args", [("enqueue", "q", "x", "--uid", "x" * 129), ("enqueue", "q", "--lines", "--uid", "a"), ("outcome", "q", ""),
                                  ("enqueue", "q", "x", "--uid", "a", "--header", "nixie-uid=b"), ("cancel", "q", "17", "--uid", "a"),
                                  ("cancel", "q", "--uid", "a", "--dry-run")])
def test_usage_errors(cli, args):
    assert "uid" in cli.fails(2, *args).lower()
