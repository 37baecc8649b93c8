"""nixie work over time: leases, signals to stop, and a server that goes and comes back."""
import os
import signal
import subprocess
import threading
import time

import pytest
from clitools import wait_until

from lib.server import NIXIE, environment


def waits_for(file):
    """A command that says it runs, and ends when the file is there."""
    return ["sh", "-c", f'echo "$NIXIE_ID"; while [ ! -e {file} ]; do sleep 0.02; done']


def stays_in_processing(cli, id, seconds):
    end = time.monotonic() + seconds  # the time itself is what is tested
    while time.monotonic() < end:
        assert cli.status(id) == "processing"
        time.sleep(0.05)


# -- leases ---------------------------------------------------------------------------------------------------------------

def test_the_lease_is_renewed(cli, tmp_path):
    """The command runs three times as long as its lease."""
    [id] = cli.put("a")
    go = tmp_path / "go"
    worker = cli.work("--until-empty", "--lease", "1", "--", *waits_for(go))
    wait_until(lambda: worker.stdout())
    stays_in_processing(cli, id, seconds=3.5)
    go.touch()
    assert worker.process.wait(20) == 0
    m = cli.message(id)
    assert (m["status"], m["retry_count"], m["deliveries"]) == ("succeeded", 0, 1)


def test_leases_are_renewed_while_others_come_and_go(cli, tmp_path):
    """More results than fit into one exchange do not keep renewals waiting."""
    long = cli.put(*["long"] * 5)
    cli.api("POST", "/messages", [{"payload": "short"}] * 1000)
    go = tmp_path / "go"
    worker = cli.work("--until-empty", "-j", "100", "--lease", "5", "--", "sh", "-c",
                      f'if [ "$(cat)" = long ]; then while [ ! -e {go} ]; do sleep 0.1; done; fi')
    wait_until(lambda: cli.api("GET").json()["counts"]["succeeded"] == 1000, timeout=120)
    go.touch()
    assert worker.process.wait(20) == 0
    for m in map(cli.message, long):
        assert (m["status"], m["retry_count"], m["deliveries"]) == ("succeeded", 0, 1)


def test_a_message_that_is_no_longer_ours(cli, tmp_path):
    """Somebody else settles it: the command is ended, and says nothing about the message any more."""
    [id] = cli.put("a")
    pid = tmp_path / "pid"
    worker = cli.work("--until-empty", "--lease", "2", "--", "sh", "-c", f"echo $$ > {pid}; exec sleep 300")
    wait_until(lambda: pid.exists() and pid.read_text())
    cli.ok("succeed", cli.queue, id)
    assert worker.process.wait(20) == 0
    assert "no longer ours" in worker.stderr() and "0 succeeded, 0 failed, 0 dead, 1 no longer ours" in worker.stderr()
    assert cli.status(id) == "succeeded"
    assert not os.path.exists(f"/proc/{int(pid.read_text())}")


def test_a_result_that_comes_too_late(cli, tmp_path):
    [id] = cli.put("a")
    go = tmp_path / "go"
    worker = cli.work("--until-empty", "--", *waits_for(go))
    wait_until(lambda: worker.stdout())
    cli.ok("fail", cli.queue, id, "--permanent")
    go.touch()
    assert worker.process.wait(20) == 0
    assert f"{id}: no longer ours, its result does not count" in worker.stderr() and "(409)" in worker.stderr()
    assert cli.status(id) == "dead"


def test_renewal_goes_on_when_nobody_reads_our_stderr(cli):
    """A child that fills our stderr waits; leases are renewed all the same."""
    cli.policy(max_retries=1)
    [loud] = cli.put("loud")
    read, write = os.pipe()
    worker = cli.work("--until-empty", "-q", "--lease", "1", "--", "sh", "-c",
                      "head -c 1000000 /dev/zero | tr '\\0' x >&2; exit 1", stderr=write)
    os.close(write)
    wait_until(lambda: cli.status(loud) == "processing")
    stays_in_processing(cli, loud, seconds=2.5)
    assert worker.process.poll() is None
    got = b""
    while chunk := os.read(read, 65536):
        got += chunk
    os.close(read)
    assert worker.process.wait(20) == 0
    assert got == b"x" * 1000000
    assert cli.message(loud)["detail"] == "x" * 8192


# -- stopping -------------------------------------------------------------------------------------------------------------

def test_stop_while_idle(cli):
    for sig in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        worker = cli.work("--", "true")
        wait_until(lambda: cli.api("GET").status_code == 200)
        started = time.monotonic()
        assert worker.stop(sig) == 0
        assert time.monotonic() - started < 5  # not the whole long poll
        assert "0 succeeded, 0 failed, 0 dead" in worker.stderr()
        assert cli.ok("queues", cli.queue, "--delete") == []


def test_the_claim_of_a_stopped_worker_is_gone(cli):
    """A message that comes afterwards is for the next one."""
    worker = cli.work("--", "true")
    wait_until(lambda: cli.api("GET").status_code == 200)
    assert worker.stop() == 0
    [id] = cli.put("a")
    assert cli.status(id) == "pending"


def test_first_stop_lets_children_finish(cli, tmp_path):
    ids = cli.put("a", "b", "c")
    go = tmp_path / "go"
    worker = cli.work("-j", "2", "--", *waits_for(go))
    wait_until(lambda: len(worker.stdout().split()) == 2)
    worker.process.send_signal(signal.SIGTERM)
    wait_until(lambda: "stopping after running commands finish" in worker.stderr())
    assert worker.process.poll() is None
    go.touch()
    assert worker.process.wait(20) == 0
    assert [cli.status(id) for id in ids] == ["succeeded", "succeeded", "pending"]
    assert "2 succeeded" in worker.stderr()


def test_second_stop_ends_children_and_releases(cli, tmp_path):
    [id] = cli.put("a")
    worker = cli.work("--", *waits_for(tmp_path / "never"))
    wait_until(lambda: worker.stdout())
    worker.process.send_signal(signal.SIGINT)
    wait_until(lambda: "stopping" in worker.stderr())
    assert worker.stop(signal.SIGINT) == 0
    m = cli.message(id)
    assert (m["status"], m["retry_count"], m["last_error"]) == ("pending", 0, None)
    assert cli.events(id) == ["claimed", "released"]
    assert "1 released" in worker.stderr()


def test_third_stop_kills(cli, tmp_path):
    [id] = cli.put("a")
    worker = cli.work("--", "sh", "-c", "trap '' TERM; echo $NIXIE_ID; while :; do sleep 300; done")
    wait_until(lambda: worker.stdout())
    for said in ("stopping", "terminating"):
        worker.process.send_signal(signal.SIGTERM)
        wait_until(lambda: said in worker.stderr())
    assert worker.stop(timeout=4) == 0
    assert cli.events(id) == ["claimed", "released"]


def test_nohup(cli):
    worker = cli.work("--once", "--", "true", preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_IGN))
    wait_until(lambda: cli.api("GET").status_code == 200)
    worker.process.send_signal(signal.SIGHUP)
    [id] = cli.put("a")
    assert worker.process.wait(20) == 0
    assert cli.status(id) == "succeeded"


def test_ctrl_c_does_not_reach_the_children(cli, tmp_path):
    """The terminal sends SIGINT to the whole foreground group; a child is not in it."""
    [id] = cli.put("a")
    go = tmp_path / "go"
    worker = cli.work("--", *waits_for(go), start_new_session=True)
    wait_until(lambda: worker.stdout())
    os.killpg(worker.process.pid, signal.SIGINT)
    wait_until(lambda: "stopping" in worker.stderr())
    go.touch()
    assert worker.process.wait(20) == 0
    assert cli.status(id) == "succeeded"


TRAP = "trap '%s' TERM; echo; while :; do sleep 0.05; done"


@pytest.mark.parametrize("command, worker_first", [
    ("echo; exec sleep 300", True),             # dies of the signal
    ("echo; exec sleep 300", False),
    (TRAP % "exit 143", True),                  # says how it ended, as shells do
    (TRAP % "exit 143", False),
    (TRAP % "echo stopped >&2; exit 1", True),  # has a status of its own
])
def test_a_signal_to_the_whole_service_is_no_failure(cli, command, worker_first):
    """systemd sends SIGTERM to each process of a service, in any order."""
    cli.policy(max_retries=2)
    [id] = cli.put("a")
    pid = cli.tmp / "pid"
    worker = cli.work("--", "sh", "-c", f"echo $$ > {pid}; {command}")
    wait_until(worker.stdout)  # the trap is set
    child = int(pid.read_text())
    for process in (worker.process.pid, child) if worker_first else (child, worker.process.pid):
        os.kill(process, signal.SIGTERM)
    assert worker.process.wait(20) == 0
    m = cli.message(id)
    assert (m["status"], m["retry_count"], m["last_error"]) == ("pending", 0, None)
    assert cli.events(id) == ["claimed", "released"]
    assert "released, not counted" in worker.stderr() and "0 failed, 0 dead, 1 released" in worker.stderr()


def test_what_a_stopping_worker_knows_for_sure_counts(cli, tmp_path):
    """Bad data stays bad data, and a success one, whoever stops."""
    good, bad = cli.put("0", "65")
    go = tmp_path / "go"
    worker = cli.work("-j", "2", "--", "sh", "-c", f'echo; while [ ! -e {go} ]; do sleep 0.02; done; exit $(cat)')
    wait_until(lambda: len(worker.stdout()) == 2)
    worker.process.send_signal(signal.SIGTERM)
    wait_until(lambda: "stopping" in worker.stderr())
    go.touch()
    assert worker.process.wait(20) == 0
    assert cli.status(good) == "succeeded" and cli.message(bad)["reason"] == "permanent"


def test_a_command_that_a_shutdown_interrupts_is_not_repeated_under_a_limit_of_1(cli):
    cli.policy(max_retries=1)
    [id] = cli.put("a")
    worker = cli.work("--", "sh", "-c", "echo $$; exec sleep 300")
    for process in int(wait_until(worker.stdout)), worker.process.pid:
        os.kill(process, signal.SIGTERM)
    assert worker.process.wait(20) == 0
    assert (cli.status(id), cli.message(id)["error_class"]) == ("dead", "interrupted") and "1 dead" in worker.stderr()


def test_grace_time(cli):
    """Before whoever stops us sends SIGKILL, what runs is ended and given back."""
    cli.policy(max_retries=2)
    [id] = cli.put("a")
    worker = cli.work("--grace", "1", "--", "sh", "-c", "echo; exec sleep 300")
    wait_until(worker.stdout)
    started = time.monotonic()
    assert worker.stop() == 0
    assert 0.9 < time.monotonic() - started < 10
    assert cli.events(id) == ["claimed", "released"]


def test_a_stop_that_ends_in_a_kill_is_no_failure(cli):
    """docker stop: SIGTERM, and SIGKILL to all that is left when the grace time is over."""
    cli.policy(max_retries=2)
    [id] = cli.put("a")
    worker = cli.work("--lease", "2", "--", "sh", "-c", "echo $$; exec sleep 300")
    child = int(wait_until(worker.stdout))
    before = cli.message(id)["updated_at"]
    worker.process.send_signal(signal.SIGTERM)
    wait_until(lambda: cli.message(id)["updated_at"] > before)
    for pid in (worker.process.pid, child):
        os.kill(pid, signal.SIGKILL)
    wait_until(lambda: cli.status(id) == "pending")
    assert cli.message(id)["retry_count"] == 0 and cli.events(id) == ["claimed", "released"]


def test_a_release_is_repeated_without_the_member_that_the_previous_release_refuses(fake):
    said = []

    def reply(method, path, body):
        said.extend(body["items"])
        if any(item["action"] == "release" and "stopping" in item for item in body["items"]):
            return 422, {"title": "invalid fields", "status": 422}
        messages = [{"id": 1, "lease": "1-1", "payload": "", "attempt": 1}] if "claim" in body and len(said) == 0 else []
        return 200, {"results": [{"id": item["id"], "status": "pending"} for item in body["items"]], "messages": messages}
    worker = fake(reply).cli.work("--grace", "1", "--", "sh", "-c", "echo; exec sleep 300")
    wait_until(worker.stdout)
    assert worker.stop() == 0
    assert [item.get("stopping") for item in said if item["action"] == "release"] == [True, None]
    assert "1 released" in worker.stderr()


def test_a_command_that_never_started_uses_no_delivery(cli, script):
    cli.policy(max_deliveries=1)
    [id] = cli.put("a")
    for _ in range(2):
        assert "1 released" in cli.work_all("--", script("", "/no/such/interpreter")).stderr()
    cli.work_all("--", "true")
    assert cli.status(id) == "succeeded"


def test_a_command_that_a_stop_has_terminated_uses_a_delivery(cli):
    cli.policy(max_deliveries=1)
    [id] = cli.put("a")
    worker = cli.work("--grace", "1", "--", "sh", "-c", "echo; exec sleep 300")
    wait_until(worker.stdout)
    assert worker.stop() == 0
    cli.work_all("--", "true")
    assert cli.status(id) == "dead"


def test_a_message_that_arrives_after_the_stop_is_released_as_unstarted(fake):
    """The reply to the last claim comes only when the worker asks for it again."""
    has_polled, releases = threading.Event(), []

    def reply(method, path, body):
        releases.extend(body["items"])
        results = [{"id": item["id"], "status": "pending"} for item in body["items"]]
        if "claim" in body:
            has_polled.set()
            wait_until(lambda: "stopping" in worker.stderr())
        messages = [] if body["items"] else [{"id": 1, "lease": "1-1", "payload": "", "attempt": 1}]
        return 200, {"results": results, "messages": messages}
    worker = fake(reply).cli.work("--", "echo", "ran")
    wait_until(has_polled.is_set)
    assert worker.stop() == 0
    assert [(item["action"], item.get("unstarted")) for item in releases] == [("release", True)]
    assert worker.stdout() == "" and "1 released" in worker.stderr()


def test_a_hangup_beside_the_first_signal_ends_nothing(cli, tmp_path):
    """A terminal that closes, and systemd's SendSIGHUP, send two signals at once."""
    [id] = cli.put("a")
    go = tmp_path / "go"
    worker = cli.work("--", *waits_for(go))
    wait_until(worker.stdout)
    worker.process.send_signal(signal.SIGTERM)
    wait_until(lambda: "stopping" in worker.stderr())
    worker.process.send_signal(signal.SIGHUP)
    go.touch()
    assert worker.process.wait(20) == 0
    assert cli.status(id) == "succeeded" and "terminating running commands" not in worker.stderr()


def test_a_parent_that_ignores_its_children(cli):
    """An ignored SIGCHLD is inherited, and would leave nobody to wait for."""
    [id] = cli.put("a")
    worker = cli.work("--until-empty", "--", "true", preexec_fn=lambda: signal.signal(signal.SIGCHLD, signal.SIG_IGN))
    assert worker.process.wait(20) == 0
    assert cli.status(id) == "succeeded"


def test_the_first_process_of_a_container_reaps_what_is_left_to_it(cli):
    """In a pid namespace of its own."""
    own_pids = ["unshare", "--fork", "--pid", "--mount-proc", "--kill-child"]
    if subprocess.run([*own_pids, "true"], capture_output=True).returncode != 0:
        pytest.skip("may not make a pid namespace")
    cli.put(*"abcdef")
    orphan = "(sleep 0.05 & echo left) | cat"  # the group is left behind when its command ends
    out = cli.tmp / "out"
    with open(out, "wb") as file:
        process = subprocess.Popen([*own_pids, NIXIE, "work", cli.queue, "--", "sh", "-c", f"{orphan}; exit 0"], stdout=file,
                                   stderr=subprocess.DEVNULL, env=environment(cli.env))
    try:
        wait_until(lambda: cli.api("GET").json()["counts"]["succeeded"] == 6)
        [first] = children(process.pid)
        wait_until(lambda: children(first) == [])
    finally:
        process.kill()
        process.wait()


def children(pid):
    return [int(child) for child in open(f"/proc/{pid}/task/{pid}/children").read().split()]


# -- a command that hangs -------------------------------------------------------------------------------------------------

def test_a_command_that_runs_long_is_told(cli):
    [id] = cli.put("a")
    worker = cli.work("--lease", "1", "--grace", "0", "--", "sleep", "300")
    wait_until(lambda: f"{id}: still running after 3s; --kill-after" in worker.stderr())
    assert worker.stop() == 0


# -- the server goes away ---------------------------------------------------------------------------------------------------

def test_it_waits_for_a_server(own_server):
    """Started before the server is there, and again while it is gone."""
    c = own_server.cli
    own_server.stop()
    worker = c.work("--", "cat")
    wait_until(lambda: "trying again until it answers" in worker.stderr())
    own_server.start()
    c.put("one")
    wait_until(lambda: worker.stdout() == "one")
    own_server.restart(kill=True)
    c.put("two")
    wait_until(lambda: worker.stdout() == "onetwo")
    assert "the server is reachable again" in worker.stderr()
    assert worker.stop() == 0
    assert c.api("GET").json()["counts"]["succeeded"] == 2


def test_a_result_survives_a_restart(own_server, tmp_path):
    """The command ends while the server is down; its result arrives when it is back."""
    c = own_server.cli
    ids = c.put("a", "b", "c")
    go, done = tmp_path / "go", tmp_path / "done"
    worker = c.work("-j", "3", "--", "sh", "-c", f'echo "$NIXIE_ID"; while [ ! -e {go} ]; do sleep 0.02; done; touch {done}-$NIXIE_ID')
    wait_until(lambda: len(worker.stdout().split()) == 3)
    own_server.kill()
    go.touch()
    wait_until(lambda: all(os.path.exists(f"{done}-{id}") for id in ids))
    wait_until(lambda: "trying again" in worker.stderr())
    own_server.start()
    wait_until(lambda: [c.status(id) for id in ids] == ["succeeded"] * 3)
    assert [c.message(id)["deliveries"] for id in ids] == [1, 1, 1]
    assert worker.stop() == 0
    assert "3 succeeded, 0 failed, 0 dead" in worker.stderr()


def test_many_messages_over_kills(own_server):
    """Every message succeeds, whatever was under way when the server was killed; a few may be handed out twice."""
    c = own_server.cli
    c.policy(lease_seconds=2, max_retries=10, backoff={"kind": "fixed", "base_seconds": 0})
    for _ in range(4):
        c.api("POST", "/messages", [{"payload": ""}] * 100)
    worker = c.work("-j", "4", "--lease", "2", "--", "sh", "-c", "sleep 0.01; echo $NIXIE_ID")
    for part in (50, 150, 250):
        wait_until(lambda: len(worker.stdout().split()) >= part, timeout=60)
        own_server.restart(kill=True)
    wait_until(lambda: c.api("GET").json()["counts"]["succeeded"] == 400, timeout=60)
    assert worker.stop() == 0
    counts = c.api("GET").json()["conservation"]
    assert counts["accepted"] == counts["succeeded_total"] == 400 and counts["holds"]


def test_second_stop_does_not_wait_for_a_server(own_server, tmp_path):
    c = own_server.cli
    c.put("a")
    worker = c.work("--", *waits_for(tmp_path / "go"))
    wait_until(lambda: worker.stdout())
    own_server.kill()
    (tmp_path / "go").touch()
    wait_until(lambda: "trying again" in worker.stderr())
    worker.process.send_signal(signal.SIGTERM)
    wait_until(lambda: "stopping" in worker.stderr())
    assert worker.stop() == 7
    assert "1 with a result the server did not get" in worker.stderr()


def test_a_deleted_queue(cli, tmp_path):
    """Its messages are not ours any more, new ones in a new queue of that name are."""
    cli.put("a")
    go = tmp_path / "go"
    worker = cli.work("--", *waits_for(go))
    wait_until(lambda: worker.stdout())
    cli.ok("queues", cli.queue, "--delete", "--discard", "--yes")
    go.touch()
    wait_until(lambda: "no longer ours" in worker.stderr())
    [id] = cli.put("b")
    wait_until(lambda: cli.status(id) == "succeeded")
    assert worker.stop() == 0


# -- what it costs ----------------------------------------------------------------------------------------------------------

def test_idle_costs_nothing(cli):
    """A worker that waits neither spins nor asks all the time."""
    worker = cli.work("-j", "4", "--", "true")
    wait_until(lambda: cli.api("GET").status_code == 200)
    time.sleep(1)  # the time itself is what is measured
    fields = open(f"/proc/{worker.process.pid}/stat").read().rsplit(")")[-1].split()
    assert (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK") < 0.3
    assert worker.stop() == 0


def test_busy_child_costs_nothing(cli, tmp_path):
    cli.put("a")
    go = tmp_path / "go"
    worker = cli.work("--until-empty", "--", *waits_for(go))
    wait_until(lambda: worker.stdout())
    before = sum(map(int, open(f"/proc/{worker.process.pid}/stat").read().rsplit(")")[-1].split()[11:13]))
    time.sleep(1)
    after = sum(map(int, open(f"/proc/{worker.process.pid}/stat").read().rsplit(")")[-1].split()[11:13]))
    assert (after - before) / os.sysconf("SC_CLK_TCK") < 0.1
    go.touch()
    assert worker.process.wait(20) == 0


def test_no_descriptor_leaks(cli):
    worker = cli.work("-j", "4", "--", "true")

    def after(count):
        cli.api("POST", "/messages", [{"payload": ""}] * 100)
        wait_until(lambda: cli.api("GET").json()["counts"]["succeeded"] == count, timeout=60)
        return len(os.listdir(f"/proc/{worker.process.pid}/fd"))

    early = after(100)
    assert after(200) <= early + 1  # a connection more or less
    assert worker.stop() == 0
