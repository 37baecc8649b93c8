"""nixie try: the results, the sample, the worker's environment, and the cleanup."""
import json
import os
import signal
import subprocess
import sys

import pytest
import requests
from clitools import Cli, wait_until
from deadtools import bury
from lib.server import NIXIE, WITHOUT_OBJECTIVES, environment
from trytools import Trials

LIBRARY_WORKER = """
import os, nixie

def handle(message):
    order = message.json()
    {body}

nixie.Worker(os.environ["QUEUE"], handle).run()
"""
# It leaves its process group and session, and ignores SIGTERM.
DAEMON = "setsid sh -c 'trap \"\" TERM; touch started; exec sleep 600' &"


@pytest.fixture
def trials(cli):
    return Trials(cli)


def fail_for_real(trials, command, count):
    cli = trials.cli
    with subprocess.Popen(command, cwd=cli.tmp, env=environment({**cli.env, **trials.env})) as worker:
        try:
            wait_until(lambda: cli.api("GET").json()["counts"]["dead"] == count, 120)
        finally:
            worker.terminate()


def test_the_python_library_gives_all_three_results(cli, trials):
    cli.policy(max_retries=2, backoff={"kind": "fixed", "base_seconds": 0})
    ids = cli.put('{"zip": 1, "city": 1}', '{"city": 1}', '{"zip": 1}', '{"zip": null, "city": 1}')
    fail_for_real(trials, trials.python(LIBRARY_WORKER.format(body='order["name"]')), 4)
    done = trials.run(trials.python(LIBRARY_WORKER.format(body='order["zip" if "city" in order else "name"] + 1')))
    assert done.returncode == 3 and [row["id"] for row in done.rows] == ids, done
    assert done.results == ["fixed", "failing differently", "failing as before", "failing differently"]
    assert done.rows[1]["detail"] == "KeyError: 'zip', in handle (worker.py)"
    assert done.stderr.endswith("1 fixed, 1 failing as before, 2 failing differently\n")
    assert "the handler's side effects are real" in done.stderr


FOLLOW_UPS = """
import os, time, nixie
client, queue = nixie.Client(), os.environ["QUEUE"]

def handle(message):
    if message.text == "fail":
        raise KeyError("template")
    if message.text == "slow failure":
        time.sleep(2)
        raise KeyError("template")
    if message.text != "pass":
        {body}

nixie.Worker(queue, handle).run()
"""


@pytest.mark.parametrize("body, code, result, listed", [
    ('client.enqueue("emails", message.payload)', 0, "fixed", "in emails: pending"),
    ('client.enqueue(queue, "pass")', 0, "fixed", ": succeeded"),
    ('client.enqueue(queue, "fail")', 3, "unverified", ": dead, after the error 'template'"),
    ('client.enqueue(queue, "slow failure")', 3, "unverified", ": dead, after the error 'template'"),
    ("raise nixie.Postpone(3600)", 3, "postponed", None),
    ("raise nixie.Postpone(1)", 3, "postponed", None),
])
def test_follow_ups_and_postponements(cli, trials, body, code, result, listed):
    bury(cli, 1)
    done = trials.run(trials.python(FOLLOW_UPS.format(body=body)), "--wait", 600)
    assert (done.returncode, done.results) == (code, [result]), done
    created = [line for line in done.stderr.splitlines() if "the worker created message" in line]
    assert [line.endswith(listed) for line in created] == ([True] if listed else []), done


def test_the_command_ignores_every_other_address_and_token(cli, trials):
    bury(cli, 1)
    live, = cli.put("live")
    (cli.tmp / "nixie").mkdir()
    (cli.tmp / "nixie/client.conf").write_text(f"[production]\nserver = {cli.url}\ntoken-file = missing\n")
    (cli.tmp / "worker.sh").write_text(f"export XDG_CONFIG_HOME=$PWD; {NIXIE} enqueue $QUEUE a --server {cli.url} --token-file missing\n"
                                       f"NIXIE_SERVER={cli.url} {NIXIE} enqueue $QUEUE b; exec {NIXIE} work $QUEUE --server production -- true")
    done = trials.run(["sh", "worker.sh"])
    assert (done.returncode, done.results, done.stderr.count("the worker created message")) == (0, ["fixed"], 2), done
    assert "clients other than Nixie's own" in done.stderr.splitlines()[0]
    assert [message["id"] for message in cli.api("GET", "/messages?status=pending").json()["messages"]] == [live]


def test_nixie_work_before_and_after_a_fix(cli, trials):
    cli.policy(rules=[{"error": "exit 1", "action": "dead"}])
    cli.put("a", "b")
    broken = trials.work("echo no template >&2; exit 1")
    fail_for_real(trials, broken, 2)
    done = trials.run(broken)
    assert (done.returncode, done.results) == (3, ["failing as before"] * 2), done
    done = trials.run(trials.work("cat >> seen; echo noise"))
    assert (done.returncode, done.results) == (0, ["fixed"] * 2), done
    assert (cli.tmp / "seen").read_text() == "ab" and "noise" in done.stderr


def test_a_fix_is_tried_before_the_first_death(cli, trials):
    cli.policy(max_retries=25, backoff={"kind": "fixed", "base_seconds": 3600})
    cli.put("a", "b")
    broken = trials.work("echo no template >&2; exit 1")
    with subprocess.Popen(broken, cwd=cli.tmp, env=environment({**cli.env, **trials.env})) as worker:
        wait_until(lambda: cli.api("GET").json().get("retrying") == 2, 120)
        worker.terminate()
    done = trials.run(broken, 'error:"exit 1"')
    assert (done.returncode, done.results) == (3, ["failing as before"] * 2), done
    done = trials.run(trials.work("cat >> seen"))
    assert (done.returncode, done.results, (cli.tmp / "seen").read_text()) == (0, ["fixed"] * 2, "ab"), done
    assert cli.api("GET").json()["retrying"] == 2


@pytest.mark.parametrize("is_claimed", [False, True], ids=["due", "in processing"])
def test_a_retrying_message_is_tried_after_its_backoff(cli, trials, is_claimed):
    cli.put("failed", "fresh")
    claimed = cli.api("POST", "/claim").json()["message"]
    cli.api("POST", f"/messages/{claimed['id']}/fail", {"lease": claimed["lease"], "error": "boom", "retry_after_seconds": 0})
    while is_claimed and cli.api("GET").json()["counts"]["pending"] > 0:
        cli.api("POST", "/claim", {"worker": "w", "worker_version": "1.0"})
    done = trials.run(trials.work("cat >> seen"))
    assert done.returncode == 0 and (cli.tmp / "seen").read_text() == "failed", done
    done = trials.run(["true"], "reason:rejected")
    assert done.returncode == 4 and "cannot be searched with this filter" in done.stderr, done


def test_the_sample_obeys_the_filter_and_the_limit_and_covers_each_cause(cli, trials):
    rare, = bury(cli, 1, error="Rare", text="rare")
    common = bury(cli, 30, error="Common", text="common")
    bury(cli, 2, error="Other", text="other")
    done = trials.run(trials.work("true"), "(-error:Other)", "-n", 3)
    assert [row["id"] for row in done.rows] == [rare, *common[-2:]], done
    assert done.returncode == 0 and "more letters match" in done.stderr
    assert trials.run(["true"], "error:Absent").returncode == 4


def test_a_read_token_suffices_and_stays_with_the_real_server_which_is_unchanged(start, tmp_path):
    server = start("--token", "admin-secret", *WITHOUT_OBJECTIVES, test_clock=False)  # their figures change with the minute
    cli = Cli(f"http://127.0.0.1:{server.port}", tmp_path)
    cli.queue = "orders"
    api = requests.Session()
    api.headers["Authorization"] = "Bearer admin-secret"
    api.put(f"{cli.url}/queues/orders", json={"mask": ["payload.card", "header.authorization"]}).raise_for_status()
    api.post(f"{cli.url}/queues/orders/messages", json={"payload": '{"card": "4111", "n": 1}', "headers": {"authorization": "pw"}})
    claimed = api.post(f"{cli.url}/queues/orders/claim").json()["message"]
    api.post(f"{cli.url}/queues/orders/messages/{claimed['id']}/fail", json={"lease": claimed["lease"], "permanent": True})
    token = api.post(f"{cli.url}/tokens", json={"name": "dev", "roles": ["read"], "queues": ["orders"]}).json()["token"]
    (tmp_path / "token").write_text(token)

    def state():
        return [api.get(cli.url + path).json() for path in ("/queues", "/dead?attempts=yes", "/audit", "/redrives")]

    before, trials = state(), Trials(cli)
    done = trials.run(["sh", "-c", f"env > env; exec {NIXIE} work orders -- tee payload"], env={
        "NIXIE_TOKEN": token, "NIXIE_TOKEN_FILE": str(tmp_path / "token"), "OTEL_HEADERS": f"Authorization=Bearer {token}",
        "QUEUE_URL": f"{cli.url}/000000000000/orders", "AMQP_URL": "amqp://real", "NIXIE_DATA": str(tmp_path / "data0"), "KEPT": "yes"})
    assert (done.returncode, done.rows) == (0, [{"id": claimed["id"], "result": "fixed", "masked": True}]), done
    assert json.loads((tmp_path / "payload").read_text()) == {"card": "[masked]", "n": 1} and "placeholders" in done.stderr
    variables = (tmp_path / "env").read_text()
    assert "KEPT=yes" in variables and "QUEUE_URL is not passed on" in done.stderr
    for secret in (token, "NIXIE_TOKEN_FILE", f":{server.port}\n", f":{server.port}/", "amqp://real"):
        assert secret not in variables
    assert state() == before


def test_a_masked_error_is_compared_by_its_class_and_function(cli, trials):
    cli.policy(max_retries=1, mask=["error"])
    cli.put("{}")
    worker = trials.python(LIBRARY_WORKER.format(body='order["name"]'))
    fail_for_real(trials, worker, 1)
    assert trials.run(worker).results == ["failing as before"]


def test_a_letter_in_a_dead_letter_queue_is_delivered_where_it_failed(cli, trials):
    worker, dlq = trials.work("true"), cli.queue + ".dead"
    cli.ok("queues", dlq, "--put", "-", stdin=b"{}")
    cli.policy(dead_target={"queue": dlq})
    cli.put("a")
    claimed = cli.api("POST", "/claim").json()["message"]
    cli.api("POST", f"/messages/{claimed['id']}/fail", {"lease": claimed["lease"], "permanent": True}).raise_for_status()
    cli.queue = dlq
    assert trials.run(worker).results == ["fixed"]
    assert trials.run([NIXIE, "work", "other", "--", "true"], "--to", "other").results == ["fixed"]


@pytest.mark.parametrize("command, wait, text", [
    (["sleep", "600"], 1, "within 1 s"),
    (["true"], 600, "before the command exited"),
    (["/no/such/program"], 600, "No such file or directory"),
    ([NIXIE, "work", "another-queue", "--", "true"], 1, "within 1 s"),
])
def test_no_worker_is_an_error(cli, trials, command, wait, text):
    bury(cli, 1)
    done = trials.run(command, "--wait", wait)
    assert (done.returncode, done.stdout) == (1, "") and f"no worker connected to the queue {cli.queue}" in done.stderr
    assert text in done.stderr


def test_a_worker_that_exits_leaves_the_other_letters_without_an_outcome(cli, trials):
    bury(cli, 2)
    done = trials.run(["sh", "-c", f"{DAEMON} {NIXIE} claim $QUEUE; exit 9"], "--wait", 600)
    assert (done.returncode, done.results) == (3, ["no outcome"] * 2) and "exited with status 9" in done.stderr
    assert [row["detail"] for row in done.rows] == ["the worker did not finish it", "no worker took it"]


def test_a_hung_worker_is_killed(cli, trials):
    bury(cli, 1)
    done = trials.run(["sh", "-c", f"trap '' TERM; {NIXIE} claim $QUEUE; sleep 600"], "--wait", 1)
    assert (done.returncode, done.results) in ((3, ["no outcome"]), (1, [])), "on a busy machine, the claim comes too late"


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGKILL])
def test_a_signal_removes_all_processes_and_data(cli, trials, number):
    bury(cli, 1)
    with trials.start(["sh", "-c", f"{DAEMON} sleep 600"], "--wait", 600) as process:
        trials.await_file("started")
        directory, = trials.scratch.iterdir()
        assert directory.stat().st_mode & 0o777 == 0o700
        os.killpg(process.pid, number)
        assert process.wait(120) == -number
        if number == signal.SIGKILL:
            wait_until(lambda: not trials.leftovers(), 120)
        assert not trials.leftovers()


AWS_KEY = {"AWS_ACCESS_KEY_ID": "ASIA" + "A" * 16, "AWS_SECRET_ACCESS_KEY": "a/+B" * 10, "AWS_SESSION_TOKEN": "session"}


@pytest.mark.parametrize("given, is_kept", [({}, False), (dict.fromkeys(AWS_KEY, "test"), False), (AWS_KEY, True)])
def test_an_sqs_worker(cli, trials, given, is_kept):
    cli.queue = trials.env["QUEUE"] = cli.queue.replace("/", "-")
    bury(cli, 1)
    source = """
import boto3, json, os
json.dump(dict(os.environ), open("env", "w"))
sqs = boto3.client("sqs", "us-east-1", endpoint_url=os.environ["AWS_ENDPOINT_URL_SQS"])
url = sqs.get_queue_url(QueueName=os.environ["QUEUE"])["QueueUrl"]
sqs.delete_message(QueueUrl=url, ReceiptHandle=sqs.receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"][0]["ReceiptHandle"])
"""
    assert trials.run([sys.executable, "-c", source], env={"AWS_EC2_METADATA_DISABLED": "true", **given}).results == ["fixed"]
    variables = json.loads((cli.tmp / "env").read_text())
    assert [variables.get(name) for name in AWS_KEY] == (list(AWS_KEY.values()) if is_kept else ["try", variables["NIXIE_TOKEN"], None])


def test_a_laravel_job_is_acknowledged_even_if_it_fails(cli, trials):
    bury(cli, 1, json.dumps({"displayName": "SendInvoice", "job": "CallQueuedHandler@call", "maxTries": None, "data": {}}))
    done = trials.run(trials.work("true"))
    assert (done.returncode, done.results) == (3, ["unverified"]) and "Laravel" in done.rows[0]["detail"], done


def test_usage_errors(cli):
    assert "COMMAND is missing" in cli.fails(2, "try", cli.queue, "error:X")
    assert "which queue" in cli.fails(2, "try", "--", "true")
    assert "real server's address" in cli.fails(2, "try", cli.queue, "--", NIXIE, "work", cli.queue, "--server", cli.url, "true")
    cli.fails(4, "try", cli.queue, "--", "true")
