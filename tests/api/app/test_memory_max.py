"""At memory-max every protocol refuses new messages, consumers continue, and the refusal ends by itself."""
import resource

import pytest

from lib import sqs
from lib.amqp_raw import AmqpRaw, ack, capabilities, consume, message, method, qos
from lib.client import Client
from lib.jobs import Jobs, bury
from lib.observe import eventually, findings, metric, reload
from lib.server import run

BATCH = [{"payload": "x"}] * 1000


@pytest.fixture
def server(start, tmp_path):
    (tmp_path / "conf").write_text("memory-max = 4M\n")
    return start("--config", tmp_path / "conf", "--alerts-private", amqp="127.0.0.1:0", test_clock=False)


@pytest.fixture
def client(server):
    c = Client(server)
    c.queue("q").put()
    yield c
    c.check_conservation()
    c.close()
    server.stop()
    assert run("log", "check", server.data).returncode == 0


def fill(client):
    """Returns the number of batches that were accepted."""
    for batches in range(20):
        reply = client.post("/queues/q/messages", BATCH)
        if reply.status != 201:
            assert (reply.status, reply.json["title"]) == (507, "memory full")
            return batches
    raise AssertionError("no message was refused")


def settle_batch(client, action="succeed", **fields):
    claimed = client.post("/queues/q/claim", {"count": 1000}).json["messages"]
    results = client.queue("q").settle([{"id": m["id"], "action": action, **fields} for m in claimed])["results"]
    assert len(results) == 1000 and all("status" in r for r in results)


def accepts(client):
    return client.post("/queues/q/messages", {"payload": "x"}).status == 201


def test_refusal_is_reported_and_ends_when_consumers_catch_up(server, client):
    assert "D40" not in findings(client)
    fill(client)
    assert metric(client, "nixie_memory_full") == 1 and findings(client)["D40"] == "critical"
    assert client.get("/readyz").status == 200, "a load balancer must keep routing consumers here"
    eventually(lambda: "memory-max is reached: new messages" in server.stderr())
    settle_batch(client)
    settle_batch(client)
    eventually(lambda: "below memory-max again" in server.stderr())
    assert accepts(client) and findings(client)["D40"] == "warn"
    assert metric(client, "nixie_memory_evicted_total") == 2000


def test_only_new_messages_are_refused(client):
    other = client.queue("other")
    dead, = bury(other, 1)
    exported, = other.letters(attempts="yes", exact="yes")
    first = other.enqueue(idempotency_key="k")
    fill(client)
    assert other.enqueue(idempotency_key="k", expect=200)["id"] == first["id"]
    other.replay(dead)
    client.take_in("other", [{**exported, "id": 10**9}], expect=507)
    assert client.post("/queues/new/messages", {"payload": "x"}).status == 507 and client.get("/queues/new").status == 404


def test_sqs(server, client):
    fill(client)
    call = sqs.Raw(server, "json")
    url = call("GetQueueUrl", QueueName="q")["QueueUrl"]
    with pytest.raises(sqs.Failure) as refusal:
        call("SendMessage", QueueUrl=url, MessageBody="x")
    assert refusal.value.status == 503
    call("DeleteMessage", QueueUrl=url, ReceiptHandle=call("ReceiveMessage", QueueUrl=url)["Messages"][0]["ReceiptHandle"])
    call("PurgeQueue", QueueUrl=url)
    call("SendMessage", QueueUrl=url, MessageBody="x")
    call.close()


def test_amqp_blocks_the_publisher_but_not_a_consumer_that_published_earlier(server, client):
    publisher, consumer = (AmqpRaw(server, timeout=60).login(properties=capabilities("connection.blocked")).channel() for _ in range(2))
    consumer.send(message(1, "q"), qos(1, 1000)).method(60, 11)
    fill(client)
    publisher.send(method(1, 85, 10, b"\1"), message(1, "q"))
    assert b"low on memory" in publisher.method(10, 60)[1]
    consumer.send(consume(1, "q")).method(60, 21)
    for _ in range(1000):
        consumer.delivery()
    consumer.send(ack(1, 1000, True))
    assert {publisher.frame()[2][:4] for _ in range(2)} == {bytes([0, 10, 0, 61]), bytes([0, 60, 0, 80])}, "unblocked and confirmed"
    publisher.s.close()
    consumer.s.close()


def test_the_limit_does_not_split_a_transaction(server, client):
    session = AmqpRaw(server, timeout=60).login().channel()
    session.send(method(1, 90, 10)).method(90, 11)
    for _ in range(2):
        session.send(message(1, "q") * 7000, method(1, 90, 20)).method(90, 21)
    assert client.queue("q").counts()["pending"] == 14000 and not accepts(client)
    session.s.close()


def test_a_backlog_of_dead_letters_can_be_discarded(client):
    batches = fill(client)
    settle_batch(client, "fail", permanent=True)  # adds the queue's statistics and the cause
    used = metric(client, "nixie_memory_used_bytes")
    for _ in range(batches - 1):
        settle_batch(client, "fail", permanent=True)
    assert metric(client, "nixie_memory_used_bytes") == used and not accepts(client)
    Jobs(client).discard(queue="q", why="test")
    eventually(lambda: accepts(client))


def test_alerts_are_still_queued(server, client):
    client.queue("q").put(alerts=[{"kind": "dead_letter", "url": f"http://127.0.0.1:{server.port}/healthz", "after_seconds": 0}])
    fill(client)
    settle_batch(client, "fail", permanent=True)
    eventually(lambda: client.get("/queues/nixie.alerts/messages").json.get("messages"))


def test_the_limit_survives_a_restart_and_changes_on_reload(server, client, tmp_path):
    fill(client)
    client.close()
    server.restart()
    assert not accepts(client)
    (tmp_path / "conf").write_text("memory-max = 0\n")
    reload(server)
    assert accepts(client) and metric(client, "nixie_memory_capacity_bytes") == 0


def test_the_command_does_not_blame_the_disk(server, client):
    fill(client)
    error = run("enqueue", "q", "x", "--server", f"{server.host}:{server.port}").stderr
    assert "memory full" in error and "disk" not in error


def test_the_default_follows_the_system_limit(server, client, tmp_path):
    with open(f"/proc/{server.process.pid}/statm") as f:
        if int(f.read().split()[5]) * resource.getpagesize() > 300e6:
            pytest.skip("memory of a sanitizer does not fit the address space limit")
    resource.prlimit(server.process.pid, resource.RLIMIT_DATA, (500_000_000, 500_000_000))
    (tmp_path / "conf").write_text("")
    reload(server)
    assert (metric(client, "nixie_memory_capacity_bytes"), metric(client, "nixie_body_budget_bytes")) == (225e6, 75e6)


def test_the_doctor_distinguishes_idempotency_keys_from_a_backlog(client):
    def advice():
        return next(f["fix"] for f in client.get("/doctor").json["findings"] if f["code"] == "D40")
    for batch in range(9):
        assert client.post("/queues/q/messages", [{"payload": "x", "idempotency_key": f"{batch}-{i}"} for i in range(1000)]).status == 201
    assert "backlog" in advice()
    for _ in range(9):
        settle_batch(client)
    assert "idempotency keys" in advice() and "backlog" not in advice()
