"""The commands of "Roll back" in docs/operations/upgrading.md carry newer dead letters to each release."""
import json
import shutil

import pika

from lib import runbook
from lib.client import Client
from lib.server import Server
from lib.storage import server_env

from .conftest import RELEASES, VERSIONS, Released

PAGE = "docs/operations/upgrading.md"


def make_letters(server):
    """Returns their payloads."""
    client = Client(server)
    q = client.queue("welcome")
    q.dead("plain", headers={"h": 1}, key="k")
    q.dead("typed", header_list=[{"name": "n", "type": "int32", "value": 7}], properties={"message_id": "m-1"}, key_base64="/w==")
    client.queue("welcome.dead").put()
    q.put(dead_target={"queue": "welcome.dead"})
    q.enqueue("moved")
    client.put("/topics/events", {})
    client.put("/topics/events/subscriptions/welcome")
    client.post("/topics/events/messages", {"payload": "published"})
    with pika.BlockingConnection(pika.ConnectionParameters(server.host, server.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("", "welcome", b"amqp", pika.BasicProperties(priority=200, correlation_id="c-1"))
    for m in q.claim_many(3):
        q.fail(m, permanent=True, error="boom")
    return {"plain", "typed", "moved", "published", "amqp"}


def test_newer_dead_letters_survive_a_rollback(release, tmp_path):
    program, data = release / "build/nixie", tmp_path / "nixie"
    with Released(program, data, test_clock=False) as old:
        Client(old).raw("POST", "/queues/welcome/messages", b'{"payload": "old"}', {"Content-Type": "application/json"})
    shutil.copytree(data, tmp_path / "backups/nixie-before")

    with Server(data, test_clock=False, amqp="127.0.0.1:0") as new:
        Client(new).queue("welcome").claim(lease_seconds=3600)
        payloads = make_letters(new)
        option = {f"--release {VERSIONS[RELEASES[-1]]}": f"--release {release.name}"}
        output = runbook.run("Roll back", page=PAGE, env=server_env(new), cwd=tmp_path, replace=option)
        assert ("cannot store: 1" in output) == (release.name in ("0d395d0", "5a42c74"))
    # tests/package runs this block with systemd and apt.
    runbook.run("Roll back", page=PAGE, block=1,
                replace={"sudo systemctl": ":", "sudo apt": ":", "sudo nixie": "nixie", "/var/lib": tmp_path, "/var/backups": tmp_path / "backups"})
    with Released(program, data, test_clock=False) as old:
        runbook.run("Roll back", page=PAGE, block=2, env=server_env(old), cwd=tmp_path, replace={"nixie import": f"{program} import"})
        letters = {m["payload"]: m for m in json.loads(Client(old).raw("GET", "/dead?queue=welcome").body)["letters"]}
        assert set(letters) == payloads and {m["last_error"] for m in letters.values()} == {"boom"}
        assert (letters["plain"]["headers"], letters["plain"]["key"], letters["typed"]["headers"]) == ({"h": 1}, "k", {"n": 7})
        assert (letters["typed"]["properties"]["message_id"], letters["amqp"]["properties"]["correlation_id"]) == ("m-1", "c-1")
        assert b'"payload":"old"' in Client(old).raw("POST", "/queues/welcome/claim", b"", {}).body
