"""The short command list, the width of the help, and the errors that point to the right command or setting."""
import re

import pytest
import requests

from lib.server import run


def listed(text):
    return re.findall(r"^  ([a-z-]+) +[A-Z]", text, re.MULTILINE)


def long_lines(text):
    return [line for line in text.splitlines() if len(line) > 80]


def test_plain_nixie_lists_the_daily_commands_on_one_screen():
    done = run()
    assert (done.returncode, done.stdout) == (2, "")
    assert len(listed(done.stderr)) == 13 and {"init", "enqueue", "redrive", "discard"} < set(listed(done.stderr))
    assert len(done.stderr.splitlines()) < 24 and long_lines(done.stderr) == []


def test_the_help_lists_the_same_commands_on_one_screen():
    done = run("--help")
    assert (done.returncode, done.stderr) == (0, "") and done.stdout == run("help").stdout == run("-h").stdout
    assert listed(done.stdout) == listed(run().stderr) and "nixie help --all" in done.stdout
    assert len(done.stdout.splitlines()) < 24 and long_lines(done.stdout) == []


@pytest.mark.parametrize("command", ["groups", "workers", "doctor", "dead", "ls", "stats", "balance", "queues", "pause", "audit --queue"])
def test_an_unknown_queue_has_one_status_and_one_suggestion(own_server, command):
    own_server.cli.run("enqueue", "orders", "x")
    done = own_server.cli.run(*command.split(), "ordres")
    assert (done.returncode, done.stderr) == (4, f"nixie: {command.split()[0]}: ordres: no such queue (404); did you mean orders?\n")
    assert own_server.cli.run(*command.split(), "orders").returncode == 0


@pytest.mark.parametrize("typed, meant", [("protcet", "protect"), ("backoff.knd", "backoff.kind"), ("zzzzzz", None)])
def test_set_suggests_a_name(cli, typed, meant):
    cli.run("enqueue", cli.queue, "x")
    done = cli.run("queues", cli.queue, "--set", f"{typed}=true")
    assert done.returncode == 1 and re.findall(r"did you mean (.*)\?", done.stderr) == ([meant] if meant else [])


def test_set_says_how_to_create_the_queue(cli):
    done = cli.run("queues", cli.queue, "--set", "protect=true")
    assert done.returncode == 4 and f"echo '{{}}' | nixie queues {cli.queue} --put -" in done.stderr
    assert cli.run("queues", cli.queue, "--put", "-", stdin=b"{}\n").returncode == 0
    assert cli.run("queues", cli.queue, "--set", "protect=true").returncode == 0


def test_help_fits_80_columns():
    """Examples stay on one line for copying, and the settings of serve for scripts."""
    overview = run("help", "--all").stdout
    assert long_lines(overview) == []
    for command in {*listed(overview), "cluster init", "cluster leave"} - {"serve"}:
        text = run(*command.split(), "--help").stdout
        assert text and long_lines(text.split("\nExamples:\n")[0]) == [], command


@pytest.mark.parametrize("command, message", [
    ("replay q --all", "nixie redrive"),
    ("replay q", "nixie redrive"),
    ("purge q 6", "nixie discard"),
    ("search", "did you mean find?"),
    ("replay 6", "QUEUE is missing"),
    ("redrive 6", "QUEUE is missing"),
    ("hurry 6", "QUEUE is missing"),
    ("discard 6 --why test", "QUEUE is missing"),
    ("redrive q 6 --all", "ids or --all, not both"),
    ("redrive q 6 error:Timeout", "error:Timeout: not an id"),
])
def test_usage_error_names_the_remedy(cli, command, message):
    assert message in cli.fails(2, *command.split())


def test_push_with_a_payload_names_enqueue(cli):
    assert "nixie enqueue" in cli.fails(1, "push", cli.queue, "hello")


def test_413_names_the_size_the_limit_and_the_setting(start):
    server = start("--payload-max", "1000", "--body-max", "4096")

    def detail(**body):
        reply = requests.post(f"http://127.0.0.1:{server.port}/queues/q/messages", headers={"Content-Type": "application/json"}, timeout=30, **body)
        assert reply.status_code == 413
        return reply.json()["detail"]

    assert "1000 bytes (payload-max), but has 1234" in detail(json={"payload": "x" * 1234})
    assert "4096 bytes (body-max): it has 5000" in detail(data=b"x" * 5000)
    assert "4096 bytes (body-max): it has at least 4097" in detail(data=iter([b"x" * 4097]))
