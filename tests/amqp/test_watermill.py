"""Watermill with two subscribers and one poison queue, from the alert to the redrive (docs/guides/error-queues.md)."""
import json
import pathlib
import subprocess

import pytest

from lib import runbook, sdk
from lib.alert_receiver import receiver  # noqa: F401
from lib.client import Client
from lib.observe import eventually
from lib.server import Server, run
from lib.storage import server_env

COUNT = 240
LETTERS = COUNT + COUNT // 2
HANDLERS = "billing", "mail"


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return sdk.go(pathlib.Path(__file__).parent / "watermill", tmp_path_factory.mktemp("watermill"))


def redrive_by_declaration(client, env):
    assert "D172" in [finding["code"] for finding in client.get("/doctor").json["findings"]]
    runbook.run("Declare the origin", env, page="docs/guides/error-queues.md")


def redrive_by_cause(client, env):
    for cause in client.get("/groups").json["groups"]:
        [handler] = [name for name in HANDLERS if f"={name}]" in cause["title"]]
        done = run("redrive", "poison", "group:" + cause["key"], "--to", "orders_" + handler, "--yes", env=env)
        assert done.returncode == 0, done


@pytest.mark.heavy
@pytest.mark.parametrize("redrive", [redrive_by_declaration, redrive_by_cause])
def test_each_failed_handler_runs_once(tmp_path, program, receiver, redrive):  # noqa: F811
    def pages():
        return [body.decode() for _, body in receiver.got if json.loads(body)["kind"] == "unhealthy"]

    fixed, ledger = tmp_path / "fixed", tmp_path / "ledger"
    flags = "--chat", f"json:{receiver.url}"
    with Server(tmp_path / "data", *flags, test_clock=False, amqp="127.0.0.1:0") as server, ledger.open("w") as output:
        client, env = Client(server), server_env(server)
        client.queue("poison").put(error_queue=True)
        service = subprocess.Popen([*program, f"amqp://127.0.0.1:{server.amqp_port}", str(COUNT), fixed], stdout=output)
        try:
            eventually(lambda: client.get("/queues/poison").json["moved_letters"] == LETTERS, 60)
            eventually(pages, 120)
            assert "database is down" in pages()[0]
            assert "see nixie groups poison" in run("groups", "orders_billing", env=env).stderr
            plan = json.loads(run("redrive", "poison", "--all", "--to", "orders_billing", "--force", "--dry-run", env=env).stdout)
            assert (plan["warnings"][0]["candidate_queues"], plan["warnings"][0]["sent_twice"]) == (["orders_mail"], COUNT // 2)
            fixed.touch()
            redrive(client, env)
            assert client.letters() == []
        finally:
            service.kill()
            service.wait()
    assert sorted(ledger.read_text().splitlines()) == sorted(f"{name} {order}" for name in HANDLERS for order in range(COUNT))
