"""Roles in `nixie queues`, and the report of letters that a consumer has passed on."""
import json

from lib.client import Client
from lib.jobs import Jobs, bury
from lib.server import run


def nixie(server, *arguments, status=0, **env):
    done = run("--server", f"http://127.0.0.1:{server.port}", *arguments, env=env)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def test_the_role_and_its_reason_shift_no_column_in_a_pipe(start):
    server = start()
    Client(server).queue("lot").put(role="dead_letters")
    queue = json.loads(nixie(server, "queues"))
    assert (queue["role"], queue["role_reason"]) == ("dead_letters", "declared by its policy")
    assert nixie(server, "queues", "-o", "table", COLUMNS="160").split()[-6:] == "dead_letters declared by its policy lot".split()
    assert "ROLE" not in nixie(server, "queues", "-o", "table")


def test_letters_that_were_passed_on_are_no_successes(start):
    server = start()
    client = Client(server)
    work = client.queue("work")
    bury(work, 1)
    job = Jobs(client).redrive(queue="work")
    message = work.claim()
    client.queue("reporting").enqueue(message["payload"])
    work.succeed(message)
    report = nixie(server, "jobs", job["id"], "--watch", "-o", "table", status=3)
    assert "1 unverified" in report and "1 succeeded" not in report
    assert "0, 1 unverified" in nixie(server, "jobs", "-o", "table")
