"""nixie bench: what it sends. What it measures is for bench/."""
import json
import subprocess

import pytest
from clitools import wait_until

from lib.server import NIXIE, environment


def keys(cli):
    messages = cli.api("GET", "/messages?limit=1000").json()["messages"]
    return [m.get("key") for m in messages]


@pytest.mark.parametrize("mode, batch", [("enqueue", []), ("batch-enqueue", ["-b", "7"]), ("batch-enqueue", ["-b", "1"])])
def test_keys_go_round(cli, mode, batch):
    done = cli.run("bench", cli.queue, "-m", mode, *batch, "-c", "1", "-n", "14", "--size", "5", "--keys", "3", "--first-key", "8", "-o", "json")
    assert done.returncode == 0 and json.loads(done.stdout), done.stderr
    assert keys(cli) == [f"{8 + i % 3:010}" for i in range(14)]


def test_without_keys(cli):
    assert cli.run("bench", cli.queue, "-m", "enqueue", "-n", "5").returncode == 0
    assert keys(cli) == [None] * 5


def test_cycles_of_an_ordered_queue(cli):
    """No claim brings too little: there are more keys than messages at work."""
    cli.policy(order="block")
    done = cli.run("bench", cli.queue, "-m", "batch-cycle", "-c", "4", "-b", "10", "-n", "400", "--keys", "1000")
    assert done.returncode == 0, done.stderr
    counts = cli.api("GET").json()["counts"]
    assert counts["succeeded"] == 400 and counts["pending"] == 0


def test_a_cycle_of_two_requests(cli):
    """Enqueue, then settle the message before and claim the next."""
    done = cli.run("bench", cli.queue, "-m", "cycle", "--combined", "-c", "3", "-n", "60", "-o", "json")
    assert done.returncode == 0, done.stderr
    assert set(json.loads(done.stdout)["latency_us"]) == {"enqueue", "settle+claim"}
    counts = cli.api("GET").json()["counts"]
    assert (counts["succeeded"], counts["processing"]) == (60, 3)  # the last ones claimed are left to their leases


def test_it_goes_on_when_the_server_is_back(own_server):
    cli = own_server.cli
    command = [NIXIE, "bench", cli.queue, "-m", "enqueue", "-c", "4", "--for", "3", "--reconnect", "-o", "json"]
    with subprocess.Popen(command, env=environment(cli.env), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as bench:
        wait_until(lambda: cli.api("GET").json().get("counts", {}).get("pending", 0) > 10)
        own_server.restart(kill=True)
        said, trouble = bench.communicate(timeout=60)
    assert bench.returncode == 0, trouble
    result = json.loads(said)
    assert result["failures"] == 0 and result["reconnections"] >= 4


@pytest.mark.parametrize("mode", ["cycle", "enqueue"])
@pytest.mark.parametrize("state", ["ready", "delayed", "processing", "parked"])
def test_a_queue_with_work_is_refused(cli, mode, state):
    cli.put("order", key="k", delay_seconds=3600 if state == "delayed" else 0)
    if state == "processing":
        cli.api("POST", "/claim", {"lease_seconds": 3600})
    if state == "parked":
        cli.ok("park", cli.queue, "k")
    assert "unfinished messages" in cli.fails(5, "bench", cli.queue, "-m", mode, "-n", "5")
    assert keys(cli) == ["k"]


def test_only_the_messages_of_earlier_runs_are_no_work(cli):
    cli.ok("bench", cli.queue, "-m", "batch-enqueue", "-n", "1100", "-c", "1", "--size", "5")
    cli.ok("bench", cli.queue, "-m", "enqueue", "-n", "1", "-c", "1")
    cli.put("order")
    cli.fails(5, "bench", cli.queue, "-n", "5")


def test_an_idle_queue_with_a_worker_is_refused(cli):
    cli.work("--", "true")
    wait_until(lambda: cli.api("GET").json().get("consumers"), 120)
    assert "has a consumer" in cli.fails(5, "bench", cli.queue, "-n", "5")
