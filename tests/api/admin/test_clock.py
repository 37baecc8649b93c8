"""A wrong system clock, a long downtime and a restore (docs/operations/damaged-data.md#a-wrong-clock)."""
import calendar
import re
import time

import pytest

from lib import runbook, storage
from lib.client import Client
from lib.false_clock import FalseClock
from lib.management import Management
from lib.observe import eventually, findings, metric
from lib.server import run
from lib.sqs import connect

DAY = 86400


@pytest.fixture
def clock(tmp_path):
    return FalseClock(tmp_path / "clock")


@pytest.fixture
def serve(start, clock):
    return lambda *flags, **options: start(*storage.SMALL, *flags, test_clock=False, env=clock.env, **options)


def days_ahead(text):
    return round((calendar.timegm(time.strptime(text, "%Y-%m-%d %H:%M:%S")) - time.time()) / DAY)


def shift(client, clock, days):
    clock.shift(f"{days:+}d")
    eventually(lambda: days_ahead(client.get("/clock").json["system_time"]) == days)


def fill(server):
    """A dead letter and a pending message, which both have 14 days."""
    client = Client(server)
    client.queue("orders").put(retention={"dead_seconds": 14 * DAY})
    client.queue("orders").dead()
    client.queue("offers").enqueue(ttl_seconds=14 * DAY)
    return client


def await_timers(client):
    """Timers run in order, so all that are due have run once a new message has expired."""
    probe = client.queue("probe")
    probe.put(ttl_seconds=1)
    message = probe.enqueue()
    eventually(lambda: probe.read(message)["status"] == "dead")


def kept(client):
    return client.queue("orders").counts()["dead"], client.queue("offers").counts()["pending"]


def test_a_short_jump_destroys_nothing_and_is_undone(serve, clock):
    server = serve()
    client = fill(server)
    client.queue("keyed").enqueue(idempotency_key="once")
    shift(client, clock, 400)
    await_timers(client)
    assert kept(client) == (1, 1) and client.queue("offers").claim() is None
    assert metric(client, "nixie_clock_grace") == 1 and findings(client)["D110"] == "warn"
    eventually(lambda: "after a clock jump or a downtime of" in server.stderr())
    assert "next dead letter in 0 s" not in str(client.get("/doctor").json)
    assert re.search(r"^restore_hold +\w+$", run("clock", "-o", "table", env=storage.server_env(server)).stdout, re.M)
    leased = client.queue("work").enqueue()
    client.queue("work").claim(lease_seconds=3600)

    shift(client, clock, 0)
    eventually(lambda: not client.get("/clock").json["correcting"])
    assert days_ahead(client.queue("work").enqueue()["created_at"]) == 0
    message = client.queue("work").read(leased)
    assert days_ahead(message["created_at"]) == days_ahead(message["lease_expires_at"]) == 0
    assert kept(client) == (1, 1) and client.queue("offers").claim() is not None
    client.queue("keyed").enqueue(idempotency_key="once", expect=200)
    assert metric(client, "nixie_clock_grace") == 0 and not {"D18", "D110"} & set(findings(client))
    assert [entry["actor"] for entry in client.audit(action="clock")] == ["system"]


def test_a_hold_after_a_long_downtime_survives_a_crash(serve, clock):
    server = serve()
    fill(server)
    server.stop()
    clock.shift("+400d")
    server.start()
    Client(server).queue("work").enqueue()
    server.kill()
    client = Client(server.start())
    await_timers(client)
    assert kept(client) == (1, 1)
    runbook.run("NixieClockJumped", env=storage.server_env(server), block=0)
    runbook.run("NixieClockJumped", env=storage.server_env(server), block=1)
    eventually(lambda: kept(client) == (0, 0))


def test_a_start_follows_a_correction_beyond_the_jump(serve, clock):
    server = serve()
    client = fill(server)
    shift(client, clock, 400)
    client.queue("work").enqueue()
    server.stop()
    clock.shift("-2d")
    client = Client(server.start())
    assert days_ahead(client.get("/clock").json["server_time"]) == 0 and "server time was moved back" in server.stderr()
    assert kept(client) == (1, 1) and client.queue("offers").claim() is not None


def test_a_clock_that_stays_wrong_needs_a_reset(serve, clock):
    server = serve("--clock-grace", "1")
    client = fill(server)
    shift(client, clock, 400)
    eventually(lambda: kept(client) == (0, 0))
    delayed = client.queue("work").enqueue(delay_seconds=3600)
    server.stop()
    clock.shift("+0")
    client = Client(server.start())
    assert days_ahead(client.get("/clock").json["server_time"]) == 400 and "D18" in findings(client)
    assert run("clock", "reset", env=storage.server_env(server)).returncode != 0, "it was not confirmed"

    runbook.run("NixieClockAhead", env=storage.server_env(server))
    server.kill()
    client = Client(server.start())
    eventually(lambda: not client.get("/clock").json["correcting"])
    assert days_ahead(client.get("/clock").json["server_time"]) == 0 and "D18" not in findings(client)
    assert days_ahead(client.queue("work").read(delayed)["available_at"]) == 0
    assert [entry["reason"] for entry in client.audit(action="clock")] == ["the system clock is correct again"]


def test_signatures_and_tokens_follow_the_system_clock(serve, clock):
    server = serve("--clock-grace", "0", "--sqs-key", "key:secret", "--token", "admin")
    client = Client(server, token="admin")
    token = client.post("/tokens", {"name": "ci", "roles": ["read"], "expires_seconds": 90 * DAY}).json["token"]
    shift(client, clock, 400)
    assert Client(server, token=token).get("/queues").status == 401
    shift(client, clock, 0)
    assert days_ahead(client.get("/clock").json["server_time"]) == 400
    assert Client(server, token=token).get("/queues").status == 200
    connect(server).create_queue(QueueName="signed")


def test_expiry_waits_in_other_protocols(serve, clock):
    server = serve(amqp="127.0.0.1:0")
    client, rabbit = Client(server), Management(server)
    rabbit("PUT", "queues/%2F/idle", {"durable": True, "arguments": {"x-expires": DAY * 1000}})
    rabbit("PUT", "queues/%2F/offers", {"durable": True, "arguments": {"x-message-ttl": DAY * 1000}})
    rabbit.publish("offers")
    sqs = connect(server)
    url = sqs.create_queue(QueueName="sqs")["QueueUrl"]
    sqs.send_message(QueueUrl=url, MessageBody="x")
    shift(client, clock, 400)
    await_timers(client)
    assert rabbit.get("offers") == [] and not sqs.receive_message(QueueUrl=url).get("Messages")
    assert client.get("/queues/idle").status == 200
    shift(client, clock, 0)
    eventually(lambda: not client.get("/clock").json["correcting"])
    assert len(rabbit.get("offers")) == len(sqs.receive_message(QueueUrl=url)["Messages"]) == 1


def test_a_restored_server_keeps_its_letters_until_the_release(serve, clock, tmp_path):
    original = serve()
    fill(original)
    storage.backup(original, tmp_path / "backup")
    storage.restore(tmp_path / "backup", tmp_path / "restored")
    clock.shift("+30d")
    server = serve("--clock-grace", "0", data=tmp_path / "restored")
    server.restart()
    client = Client(server)
    await_timers(client)
    assert kept(client) == (1, 1) and client.queue("offers").claim() is None
    assert metric(client, "nixie_restore_hold") == 1 and findings(client)["D111"] == "warn" and "D09" not in findings(client)
    assert "restored from a backup" in server.stderr()

    runbook.run("NixieRestoreHold", env=storage.server_env(server), cwd=tmp_path, replace={"QUEUE": "orders"})
    assert "boom" in (tmp_path / "letters.ndjson").read_text()
    eventually(lambda: kept(client) == (0, 0))
    server.restart()
    assert metric(Client(server), "nixie_restore_hold") == 0
