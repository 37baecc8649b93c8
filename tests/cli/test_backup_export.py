"""One queue is exported from a backup and imported into a running server."""
import base64
import decimal
import json

import pika
import pytest

from lib import runbook
from lib.client import Client, at
from lib.observe import eventually
from lib.server import Server, run
from lib.storage import SMALL, backup, compact_past, fill, flip, locate, server_env, small_server

CONTENT = ("payload", "payload_base64", "headers", "header_list", "key", "key_base64", "properties", "priority", "created_at")
NO_SERVER = {"NIXIE_SERVER": "http://127.0.0.1:1"}


def content(messages):
    return [{name: m.get(name) for name in CONTENT} for m in messages]


def export(queue, folder, file, *options, code=0):
    done = run("export", queue, "--from", folder, "--to", file, *options, env=NO_SERVER)
    assert done.returncode == code, done
    return [json.loads(line) for line in file.read_text().splitlines()[1:]]


def load(server, file, *options):
    done = run("import", file, "--yes", "--output", "json", *options, env=server_env(server))
    assert done.returncode == 0, done
    result = json.loads(done.stdout)
    return result["imported"], result["known"]


def test_the_runbook_recovers_from_a_wrong_purge(tmp_path):
    folder = tmp_path / "backup"
    with small_server(tmp_path / "data") as server:
        client = Client(server)
        q = client.queue("orders")
        policy = q.put(retention={"succeeded_max": 0}, order="block")["policy"]
        letter = q.dead("poison")
        q.enqueue("typed", key="a", header_list=[{"name": "n", "type": "int32", "value": 7}], properties={"message_id": "m-1"})
        q.batch([{"payload_base64": base64.b64encode(b"\xff\x00").decode(), "key_base64": "/w==", "headers": {"h": [1]}}])
        fill(server, "orders", 1100)  # more than one batch, and more than one transaction of this server
        in_flight = q.claim(lease_seconds=3600)
        before = [m for m in q.all() if m["status"] != "dead"]
        assert run("backup", folder, "--keep", "3", env=server_env(server)).returncode == 0
        q.delete(discard=True)
        assert run("backup", folder, "--keep", "3", env=server_env(server)).returncode == 0

        page = {"page": "docs/operations/backup.md", "env": server_env(server), "cwd": tmp_path}
        listing = runbook.run("Recover from a wrong purge", replace={"/var/backups/nixie": folder}, **page)
        good = json.loads(listing.splitlines()[0])["path"]

        def recover():
            runbook.run("Recover from a wrong purge", block=2, replace={"BACKUP": good, "QUEUE": "orders"}, **page)

        with pytest.raises(AssertionError, match="no such queue; create it first"):
            recover()
        runbook.run("Recover from a wrong purge", block=1, replace={"BACKUP": good, "QUEUE": "orders"}, **page)
        assert client.get("/queues/orders").json["policy"] == policy
        recover()
        recover()
        after = q.all()
        assert content(m for m in after if m["status"] == "pending") == content(before)
        assert [(m["id"], m["last_error"]) for m in after if m["status"] == "dead"] == [(letter["id"], "boom")]
        q.succeed(in_flight, expect=404)
        first = q.claim()
        assert (first["payload"], first["origin_id"]) == ("typed", in_flight["id"])
        q.succeed(first)
        server.restart(kill=True)
        assert load(server, tmp_path / "orders.ndjson") == (0, 1103)
        Client(server).check_conservation()
    assert run("log", "check", server.data).returncode == 0


def test_an_amqp_consumer_gets_the_same_messages_after_a_purge(tmp_path):
    folder, file = tmp_path / "backup", tmp_path / "export"
    headers = {"text": "Zürich\n\u2028\x7f", "bytes": b"\xff", "price": decimal.Decimal("1.50"), "nested": {"list": [1, None]}}
    sent = [(b"\xff%d" % i, pika.BasicProperties(headers=headers, reply_to="r", message_id=str(i), timestamp=5, delivery_mode=2))
            for i in range(3)]
    with (Server(tmp_path / "data", *SMALL, test_clock=False, amqp="127.0.0.1:0") as server,
          pika.BlockingConnection(pika.ConnectionParameters(server.host, server.amqp_port, heartbeat=0)) as connection):
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("q", durable=True)
        channel.queue_bind("q", "amq.topic", "a.*")
        for body, properties in sent:
            channel.basic_publish("amq.topic", "a.b", body, properties)
        backup(server, folder)
        export("q", folder, file)
        assert load(server, file) == (0, 3)
        assert "3 skipped" in run("import", file, "--queue", "other", "--yes", env=server_env(server)).stderr
        channel.queue_purge("q")
        assert load(server, file) == (3, 0)
        for body, properties in sent:
            method, received, payload = channel.basic_get("q", auto_ack=True)
            assert (method.exchange, method.routing_key, received, payload) == ("amq.topic", "a.b", properties, body)
        assert load(server, file) == (0, 3)


def test_every_state_is_exported_and_no_time_passes(tmp_path):
    folder, file = tmp_path / "backup", tmp_path / "export"
    with Server(tmp_path / "data", *SMALL) as server:
        client = Client(server, now=at(0))  # long ago: all of these would have expired by now
        q = client.queue("q")
        q.put(retention={"dead_seconds": 60, "succeeded_seconds": 60})
        q.dead("dead")
        q.discard(q.dead("discarded"))
        q.enqueue("succeeded")
        q.succeed(q.claim())
        client.queue("dlq").put()
        q.put(dead_target={"queue": "dlq"}, retention={"dead_seconds": 60, "succeeded_seconds": 60})
        for payload in ("moved and held", "moved"):
            q.enqueue(payload)
            q.fail(q.claim(), permanent=True, error="boom")
        client.queue("dlq").claim()
        q.enqueue("processing")
        q.claim()
        q.enqueue("pending", ttl_seconds=60)
        q.enqueue("delayed", delay_seconds=30)
        q.enqueue("parked", key="k")
        q.park("k")
        backup(server, folder)

    def statuses(messages):
        return [(m["payload"], m["status"]) for m in messages]

    assert statuses(export("q", folder, file, code=3)) == [
        ("dead", "dead"), ("processing", "processing"), ("pending", "pending"), ("delayed", "pending"), ("parked", "parked"),
        ("moved and held", "dead"), ("moved", "dead")]
    with Server(tmp_path / "other") as other:
        client = Client(other, now=at(10))
        client.queue("taken").batch([{"payload": "x"}] * 7)  # some of the ids
        assert load(other, file, "--queue", "q") == (7, 0)
        assert statuses(export("q", folder, file, "--state", "succeeded", "--state", "discarded", code=3)) == [
            ("succeeded", "succeeded"), ("discarded", "discarded")]
        assert load(other, file) == (2, 0)
        q = client.queue("q")
        assert [m["payload"] for m in q.claim_many(10)] == ["processing", "pending", "parked", "succeeded"]
        assert q.claim(now=at(30))["payload"] == "delayed"
        assert sorted(m["payload"] for m in q.letters()) == ["dead", "discarded", "moved", "moved and held"]
        client.check_conservation()
    with Server(tmp_path / "third") as third:
        assert statuses(export("dlq", folder, file)) == [("moved and held", "processing"), ("moved", "pending")]
        client = Client(third, now=at(10))
        client.queue("dlq").put(max_messages=1)
        done = run("import", file, "--yes", env=server_env(third))
        assert done.returncode != 0 and "queue full" in done.stderr and client.queue("dlq").counts()["pending"] == 0


@pytest.mark.parametrize("has_source", [True, False])
def test_the_letters_of_a_purged_dead_letter_queue_can_be_redriven(tmp_path, has_source):
    folder, file = tmp_path / "backup", tmp_path / "export"
    with small_server(tmp_path / "data") as server:
        client = Client(server)
        q, dlq = client.queue("q"), client.queue("dlq")
        dlq.put(max_retries=9)
        q.put(dead_target={"queue": "dlq"})
        for payload in ("held", "waiting"):
            q.enqueue(payload, max_retries=2)
            q.fail(q.claim(), permanent=True, error="boom")
        dlq.claim()
        backup(server, folder)
        dlq.delete(discard=True)
        dlq.put(max_retries=9)
        if not has_source:
            q.delete(discard=True)
        export("dlq", folder, file)
        assert load(server, file) == (2, 0)
        server.restart(kill=True)
        assert load(server, file) == (0, 2)
        client = Client(server)
        q, dlq = client.queue("q"), client.queue("dlq")
        letters = (q if has_source else dlq).letters()
        assert sorted((m["payload"], m["queue"], m["status"], m["last_error"], m["max_retries"]) for m in letters) == [
            ("held", "dlq", "pending", "boom", 9), ("waiting", "dlq", "pending", "boom", 9)]
        first = dlq.claim()
        assert first["payload"] == "held"
        dlq.succeed(first)
        q.put()
        done = run("redrive", "dlq", "--all", "--home", "--yes", "--no-wait", env=server_env(server))
        assert done.returncode == 0, done
        eventually(lambda: q.counts()["pending"] == 1)
        redriven = q.claim()
        assert (redriven["payload"], redriven["max_retries"]) == ("waiting", 2 if has_source else 3)
        client.check_conservation()
    assert run("log", "check", server.data).returncode == 0


def test_a_failed_export_leaves_no_file(tmp_path):
    folder = tmp_path / "backup"
    with small_server(tmp_path / "data") as server:
        fill(server, "q", 10)
        backup(server, folder)

    def status(queue, source):
        return run("export", queue, "--from", source, "--to", tmp_path / "export", env=NO_SERVER).returncode

    assert status("other", folder) == 4 and status("q", tmp_path / "data") == 1
    file, offset = locate(folder, "q-00005-")
    flip(file, offset - 1)  # in the metadata
    assert status("q", folder) == 1 and not list(tmp_path.glob("export*"))


@pytest.mark.parametrize("args", ["--from x", "q error:x --from x", "q --from x --sent", "q --from x --state gone", "q --state dead"])
def test_wrong_usage(args):
    assert run("export", *args.split(), env=NO_SERVER).returncode == 2


def seek_back(client, queue):
    assert client.post(queue.path + "/seek", {"time": "2020-01-01 00:00:00"}).json["restored"] == 1


def test_a_message_that_a_seek_has_restored_is_known(tmp_path):
    with small_server(tmp_path / "data") as server:
        client = Client(server)
        q = client.queue("orders")
        q.enqueue("once")
        for name in ("original", "restored"):
            backup(server, tmp_path / name)
            export("orders", tmp_path / name, tmp_path / f"{name}.ndjson")
            q.succeed(q.claim())
            seek_back(client, q)
        compact_past(server, 1)
        server.stop()
        server.start()
        assert [load(server, tmp_path / f"{name}.ndjson") for name in ("original", "restored")] == [(0, 1), (0, 1)]


def test_a_seek_of_one_subscription_hides_no_message_of_another(tmp_path):
    with small_server(tmp_path / "data") as server:
        client = Client(server)
        client.put("/topics/orders", {})
        names = ("first", "second", "third")
        for name in names:
            client.put(f"/topics/orders/subscriptions/{name}", {})
        client.post("/topics/orders/messages", {"payload": "once"})
        backup(server, tmp_path / "backup")
        for name in names:
            export(name, tmp_path / "backup", tmp_path / f"{name}.ndjson")
        second = client.queue("second")
        second.succeed(second.claim())
        seek_back(client, second)
        for name in ("first", "third"):
            client.queue(name).delete(discard=True)
            client.queue(name).put()
        assert [load(server, tmp_path / f"{name}.ndjson") for name in names] == [(1, 0), (0, 1), (1, 0)]


@pytest.mark.parametrize("own", [{}, {"lease_seconds": 20}, {"max_retries": 3}])
def test_a_recovered_queue_still_inherits_the_defaults(tmp_path, own):
    def settings():
        info = queue.info()
        return info["policy"]["max_retries"], info["policy"]["lease_seconds"], info["declared"]

    with Server(tmp_path / "data", "--default.max_retries", "8") as server:
        queue = Client(server).queue("q")
        queue.put(**own)
        queue.enqueue()
        before = settings()
        assert run("backup", tmp_path / "backup", env=server_env(server)).returncode == 0
        queue.delete(discard=True)
        (tmp_path / "q.yaml").write_text(run("dump", "q", "--from", tmp_path / "backup", env=NO_SERVER).stdout)
        assert run("apply", tmp_path / "q.yaml", "--yes", env=server_env(server)).returncode == 0
        assert settings() == before
