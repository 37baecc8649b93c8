"""The event loop does not wait for data that has left the page cache."""
import base64
import json

import pika
import pytest

from lib.cold import COUNT, ColdServer, restart_cold
from lib.observe import eventually


@pytest.fixture
def cold(start, tmp_path):
    return ColdServer(start, tmp_path)


@pytest.mark.parametrize("path", ["/queues/q/messages?offset=3&limit=17", "/queues/q/messages?q=-payload.n:7&offset=2",
                                  "/dead?q=-payload.n:7&total=yes", "/audit"])
def test_a_cold_listing_equals_a_warm_one(cold, path):
    cold.fill("q", fails=True)
    warm = cold.client.get(path)
    assert warm.status == 200
    restart_cold(cold)
    assert cold.client.get(path).json == warm.json
    cold.assert_read_in_background()


@pytest.mark.parametrize("job", [{"all": True}, {"all": True, "to": "other"}, {"filter": "-payload.n:99"}])
@pytest.mark.parametrize("policy", [{}, {"dead_target": {"queue": "dlq"}}])
def test_redrive(cold, job, policy):
    cold.client.queue("dlq").put()
    cold.fill("q", fails=True, **policy)
    cold.client.queue("other").put()
    restart_cold(cold)
    number = cold.client.post("/redrives", {"queue": "q", "sample": 0, **job}).json["id"]
    eventually(lambda: cold.client.get(f"/redrives/{number}").json["sent"] == COUNT)
    cold.assert_read_in_background()


def test_sqs_and_the_management_api(cold):
    cold.fill("q")
    restart_cold(cold)
    headers = {"X-Amz-Target": "AmazonSQS.ReceiveMessage", "Content-Type": "application/x-amz-json-1.0"}
    request = {"QueueUrl": f"http://127.0.0.1:{cold.server.port}/000000000000/q", "MaxNumberOfMessages": 10}
    assert len(json.loads(cold.client.raw("POST", "/", json.dumps(request).encode(), headers).body)["Messages"]) == 10
    cold.assert_read_in_background()
    cold.evict()
    guest = {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode()}
    assert len(cold.client.post("/api/queues/%2F/q/get", {"count": 10}, headers=guest).json) == 10
    cold.assert_read_in_background()


@pytest.mark.parametrize("order", ["none", "batch"])
def test_a_claim_gets_its_whole_batch(cold, order):
    queue = cold.fill("q", order=order)
    restart_cold(cold)
    assert len(queue.claim_many(COUNT)) == COUNT
    cold.assert_read_in_background()


def test_an_amqp_consumer_gets_a_backlog_in_order(start, tmp_path):
    cold = ColdServer(start, tmp_path, amqp="127.0.0.1:0")
    expected = [m["payload"].encode() for m in cold.fill("q").list()]
    restart_cold(cold)
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", cold.server.amqp_port)) as connection:
        deliveries = connection.channel().consume("q", inactivity_timeout=30)
        assert [next(deliveries)[2] for _ in expected] == expected
    cold.assert_read_in_background()


def test_compaction_fetches_only_the_dead_letters(start, tmp_path):
    cold = ColdServer(start, tmp_path, "--segment-bytes", "4M")
    letters = cold.fill("q", fails=True)
    obsolete_bytes = 20_000_000
    for _ in range(40):
        cold.client.queue("obsolete").batch([{"payload": "z" * (obsolete_bytes // 2000)}] * 50)
    restart_cold(cold)
    assert cold.client.delete("/queues/obsolete?discard=true").status < 300
    eventually(lambda: cold.client.get("/backup").json["first_segment"] > 3)
    cold.assert_read_in_background()
    assert cold.bytes_read() - cold.read_before < obsolete_bytes / 10
    assert letters.counts()["dead"] == COUNT
