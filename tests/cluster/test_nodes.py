"""What clients see of a cluster whose nodes come and go."""
import json
import subprocess
import time

import pika

from lib.client import Client
from lib.cluster import ClusterClient, wait_until
from lib.server import NIXIE, environment
from lib.sqs import connect


def enqueue_http(node, body):
    Client(node).queue("work").enqueue(body)


def claim_http(node):
    queue = Client(node).queue("work")
    m = queue.claim(wait_seconds=5)
    queue.succeed(m)
    return m["payload"]


def amqp(node):
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", node.amqp_port))


def publish(node, body):
    with amqp(node) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("", "work", body.encode(), mandatory=True)


def get(node):
    with amqp(node) as connection:
        channel = connection.channel()
        method, _, body = channel.basic_get("work")
        channel.basic_ack(method.delivery_tag)
        return body.decode()


def send(node, body):
    sqs = connect(node)
    sqs.send_message(QueueUrl=sqs.get_queue_url(QueueName="work")["QueueUrl"], MessageBody=body)


def receive(node):
    sqs = connect(node)
    url = sqs.get_queue_url(QueueName="work")["QueueUrl"]
    m, = sqs.receive_message(QueueUrl=url, WaitTimeSeconds=5)["Messages"]
    sqs.delete_message(QueueUrl=url, ReceiptHandle=m["ReceiptHandle"])
    return m["Body"]


def test_any_node_takes_and_gives_every_message(cluster):
    with amqp(cluster.nodes[0]) as connection:
        connection.channel().queue_declare("work", durable=True)
    ways = [(enqueue_http, claim_http), (publish, get), (send, receive)]
    number = 0
    for give, _ in ways:
        for _, take in ways:
            for i, node in enumerate(cluster.nodes):
                body = f"message {number}"
                number += 1
                give(node, body)
                assert take(cluster.nodes[(i + 1) % 3]) == body
    queue = Client(cluster.nodes[0]).queue("work").info()
    assert queue["conservation"]["succeeded_total"] == number


def fill(cluster, count=20):
    queue = Client(cluster.nodes[0]).queue("kept")
    ids = queue.batch([{"payload": str(i)} for i in range(count)])["ids"]
    queue.succeed(queue.claim())
    return ids


def check_filled(cluster, ids):
    for node in cluster.nodes:
        if node.is_well():
            messages = ClusterClient(node).queue("kept").all()
            assert [m["id"] for m in messages] == ids
            assert [m["status"] for m in messages] == ["succeeded"] + ["pending"] * (len(ids) - 1)


def test_a_killed_leader(cluster, tell):
    ids = fill(cluster)
    leader = cluster.leader()
    leader.kill()
    tell("leader killed", cluster.wait_for_answer())
    assert cluster.leader() is not leader
    check_filled(cluster, ids)
    leader.start()
    cluster.wait_for_answer(through=leader)
    check_filled(cluster, ids)
    assert cluster.leader() is not leader


def test_topic_deduplicates_across_a_failover(cluster):
    leader = cluster.leader()
    request = ("/topics/amq.fanout/messages", {"payload": "x", "idempotency_key": "k"})
    assert Client(leader).put("/topics/amq.fanout/subscriptions/q").status == 201
    first = Client(leader).post(*request)
    assert first.status == 201, first
    leader.kill()
    cluster.wait_for_answer()
    assert Client(cluster.leader()).post(*request).json == {**first.json, "copies": 0, "duplicate": True}


def test_a_frozen_leader(cluster, tell):
    """Woken up, it answers nothing from what it knew, and stands by."""
    ids = fill(cluster)
    leader = cluster.leader()
    client = Client(leader, timeout=60)
    assert client.get("/queues/kept").status == 200
    leader.pause()
    client.connection.request("GET", "/queues/kept")  # it reads that when it wakes up
    begin = time.monotonic()
    tell("leader frozen", cluster.wait_for_answer())
    new = cluster.wait_for_leader(other_than=leader)
    Client(new).queue("kept").enqueue("since then")
    time.sleep(max(0, begin + 10 - time.monotonic()))
    leader.resume()
    try:
        reply = client.connection.getresponse()
        body = reply.read()
        assert reply.status == 503 or b'"accepted":21' in body, (reply.status, body)
    except OSError:
        pass  # closed without an answer
    cluster.wait_for_answer(through=leader)
    assert len(Client(leader).queue("kept").all()) == len(ids) + 1
    assert cluster.leader() is new


def test_a_leader_that_stops_hands_over(cluster, tell):
    ids = fill(cluster)
    leader = cluster.leader()
    begin = time.monotonic()
    leader.terminate()
    assert leader.wait() == 0  # until then it may answer by itself
    cluster.wait_for_answer()
    tell("leader stopped", time.monotonic() - begin)
    assert cluster.leader() is not leader
    check_filled(cluster, ids)


def test_a_client_that_reconnects_sees_no_error(cluster):
    leader = cluster.leader()
    other = next(n for n in cluster.nodes if n is not leader)
    command = [NIXIE, "bench", "--server", other.url, "-c", "8", "--for", "8", "--reconnect", "-o", "json"]
    with subprocess.Popen(command, env=environment(), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as bench:
        def accepted():
            return Client(leader).get("/queues/bench").json.get("conservation", {}).get("accepted", 0)

        wait_until(lambda: accepted() >= 100 or bench.poll() is not None, "the benchmark is at work")
        leader.kill()
        said, trouble = bench.communicate(timeout=60)
    assert bench.returncode == 0, trouble
    result = json.loads(said)
    assert result["failures"] == 0 and result["reconnections"] >= 8 and result["messages"] > 0
