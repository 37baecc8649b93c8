"""Runs the manual's recipes for an outbox, periodic jobs, unique jobs, moving a queue and Docker Compose."""
import importlib
import json
import re
import sqlite3
import subprocess

import pytest
import yaml

from lib import runbook
from lib.recommended import effective_settings, portable, recommended_settings
from lib.server import NIXIE, ROOT, Server, environment, run
from lib.walkthrough import code_blocks

OPTIONS = "docs/guides/message-options.md"


@pytest.fixture
def env(start):
    return {"NIXIE_SERVER": f"http://127.0.0.1:{start(test_clock=False).port}"}


def payloads(env, *command):
    done = run(*command, env=env)
    done.check_returncode()
    return [json.loads(line)["payload"] for line in done.stdout.splitlines()]


def test_outbox_sends_each_committed_message_once(env, monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "clients/nixie-queue")
    nixie = importlib.import_module("nixie")
    blocks, recipe = dict(code_blocks(OPTIONS)), {}
    exec(blocks["python"], recipe)
    db, client = sqlite3.connect(":memory:"), nixie.Client(env["NIXIE_SERVER"])
    db.executescript(blocks["sql"])
    recipe["place_order"](db, 1)
    with pytest.raises(sqlite3.IntegrityError):
        recipe["place_order"](db, 1)
    recipe["place_order"](db, 2)

    db.execute("CREATE TRIGGER crash BEFORE DELETE ON outbox BEGIN SELECT RAISE(ABORT, 'crash'); END")
    with pytest.raises(sqlite3.IntegrityError, match="crash"):
        recipe["relay"](db, client)
    db.execute("DROP TRIGGER crash")

    assert [recipe["relay"](db, client) for _ in range(2)] == [2, 0]
    assert payloads(env, "ls", "orders") == ['{"order": 1}', '{"order": 2}']


def test_the_first_schedule_runs(env, tmp_path):
    blocks = dict(code_blocks("docs/guides/schedules.md"))
    (tmp_path / "queues.yaml").write_text(blocks["yaml"])
    assert "Europe/Berlin" in runbook.run_commands(f"cd '{tmp_path}'\n{blocks['sh']}", env)
    assert set(payloads(env, "ls", "reports")) == {'{"report": "sales"}'}


def test_unique_job_is_stored_once(env):
    runbook.run("Unique jobs", env, page=OPTIONS)
    assert len(payloads(env, "ls", "invoices")) == 1


def test_jobs_of_one_key_do_not_overlap(env):
    runbook.run("Unique jobs", env, page=OPTIONS, block=1)
    assert len(payloads(env, "ls", "syncs")) == 2
    assert len(payloads(env, "claim", "syncs", "--count", 2)) == 1


def test_queue_moves_to_another_server(env, start):
    new = {"NIXIE_SERVER": f"http://127.0.0.1:{start(test_clock=False).port}"}
    runbook.run_commands("""nixie enqueue orders '{"card": "4111-1111"}'
                            nixie queues orders --set max_retries=7 --set 'mask=["payload.card"]'
                            nixie claim orders -o ndjson | nixie fail orders - --permanent
                            nixie enqueue orders good""", env)
    runbook.run("Moving a queue to another server", page="docs/guides/dead-letters.md",
                replace={"OLD": env["NIXIE_SERVER"], "NEW": new["NIXIE_SERVER"]})
    assert [json.loads(payload) for payload in payloads(new, "ls", "orders", "--status", "dead")] == [{"card": "[masked]"}]
    assert payloads(new, "claim", "orders") == ["good"]
    assert "max_retries: 7" in run("dump", "orders", env=new).stdout
    assert "4111-1111" in runbook.run_commands("nixie redrive orders --all --yes --no-wait; nixie claim orders --wait 20", new)


def test_compose_worker_receives_a_message(start):
    text = dict(code_blocks("docs/operations/installation.md"))["yaml"]
    services = yaml.safe_load(text.replace("${NIXIE_TOKEN:?}", "compose-secret"))["services"]
    server = start(test_clock=False, env=services["nixie"]["environment"])
    env = {name: value.replace("nixie:8072", f"127.0.0.1:{server.port}") for name, value in services["worker"]["environment"].items()}

    command = ["timeout", "60", NIXIE, *services["worker"]["command"][1:]]
    with subprocess.Popen(command, env=environment(env), stdout=subprocess.PIPE, text=True) as worker:
        run("enqueue", "emails", "hello\n", env=env).check_returncode()
        line = worker.stdout.readline()
        worker.terminate()
    assert line == "hello\n"


def test_the_compose_server_has_the_settings_of_init(tmp_path):
    page = "docs/operations/installation.md"
    service = yaml.safe_load(dict(code_blocks(page))["yaml"])["services"]["nixie"]
    program, command, *options = (word.replace("/etc/nixie", str(ROOT / "dist")) for word in service["command"])
    assert (program, command, service["env_file"]) == ("nixie", "serve", ".env")
    text = (ROOT / page).read_text()
    receivers = [f"--{name.lower()}=json:http://127.0.0.1:9/" for name in re.findall(r'"NIXIE_(PAGER|CHAT)=.* >> .env', text)]
    options += ["--data", tmp_path, "--token", "secret", *receivers]
    assert "require-data" in run("serve", "--check", *options).stderr
    (tmp_path / re.search(r"run --rm nixie touch /var/lib/nixie/(\w+)", text)[1]).touch()
    assert len(receivers) == 2 and portable(effective_settings(*options)) == recommended_settings(tmp_path / "init", *receivers)
    Server(tmp_path, *options, log=tmp_path / "log").start().stop()
