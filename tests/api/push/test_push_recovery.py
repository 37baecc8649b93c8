"""Webhook delivery after an outage: the grace period of throttling, the id of a redriven copy, a replaced CA file and an open circuit breaker."""
import ssl
import subprocess

import pytest

from lib.client import T0, Client, at
from lib.server import run
from lib.webhooks import Endpoint, eventually, reload

ALLOW = ("--push-allow", "127.0.0.1")
DAY = 86400


@pytest.fixture
def endpoint(client):
    """Depends on the client so that it closes before the server stops."""
    with Endpoint() as e:
        yield e


@pytest.fixture
def client(start):
    return Client(start(*ALLOW), now=T0, timeout=90)


def pushing(client, url, name="orders", **policy):
    q = client.queue(name)
    q.put(push={"url": url, "timeout_seconds": 600}, max_retries=1, **policy)
    return q


def status_after(q, m, endpoint, status, retry_after=3000):
    """Answers the next call, and returns the message's status."""
    q.counts()
    endpoint.take().respond(status, headers={"Retry-After": retry_after})
    eventually(lambda: q.counts()["processing"] == 0)
    return q.read(m)["status"]


def test_a_redriven_message_has_a_new_hour_of_throttling(client, endpoint):
    q = pushing(client, endpoint.url)
    m = q.enqueue()
    assert status_after(q, m, endpoint, 500) == "dead"
    client.now = at(DAY)
    q.replay(m)
    assert status_after(q, m, endpoint, 429) == "pending"
    client.now = at(DAY + 2 * 3600)  # after such a break, only the message's own hour can be over
    assert status_after(q, m, endpoint, 429) == "dead"


def test_a_moved_letter_has_a_new_hour_of_throttling(client, endpoint):
    client.queue("dead").put()
    q = pushing(client, endpoint.url, dead_target={"queue": "dead"})
    m = q.enqueue()
    endpoint.take().respond(500)
    eventually(q.letters)
    client.now = at(DAY)
    assert status_after(pushing(client, endpoint.url, "dead"), m, endpoint, 429) == "pending"


@pytest.mark.parametrize("idle, status", [(DAY, "pending"), (60, "dead")])
def test_the_hour_of_a_queue_starts_again_after_a_break(client, endpoint, idle, status):
    q = pushing(client, endpoint.url, ttl_seconds=600)
    first = q.enqueue()
    assert status_after(q, first, endpoint, 429, 3600) == "pending"
    client.now = at(700)
    eventually(lambda: q.read(first)["status"] == "dead")
    client.now = at(3600 + idle)
    assert status_after(q, q.enqueue(), endpoint, 429) == status


@pytest.mark.parametrize("by_exchange", [False, True])
def test_a_redriven_copy_has_the_webhook_id_of_the_original(client, endpoint, by_exchange):
    def call(status):
        q.counts()
        return endpoint.take().respond(status).headers["webhook-id"]

    client.put("/topics/failures", {"type": "fanout"})
    audit, paging = client.queue("audit"), client.queue("paging")
    for subscriber in (audit, paging):
        subscriber.put()
        client.put(f"/topics/failures/subscriptions/{subscriber.name}", {})
    if by_exchange:
        arguments = {"x-dead-letter-exchange": "failures"}
        client.post("/definitions", {"queues": [{"name": "orders", "vhost": "/", "durable": True, "arguments": arguments}]})
    q = pushing(client, endpoint.url, **({} if by_exchange else {"dead_letter_topic": "failures"}))
    q.enqueue()
    client.now = at(1)  # the copies are made later than the original
    original = call(500)
    for _ in range(2):  # a copy, and a copy of that copy
        eventually(q.letters)
        audit.succeed(audit.claim())
        client.close()
        client.server.restart(kill=True)
        q.replay(q.letters()[0])
        assert call(500) == original

    eventually(q.letters)
    audit.succeed(audit.claim())
    letter, = q.letters()
    pushing(client, endpoint.url, paging.name, breaker=None)
    assert call(410).endswith(f"_{letter['id']}")  # its own, in the subscription
    eventually(lambda: paging.counts()["processing"] == 0)
    q.edit(letter, payload="edited")
    assert call(200).rpartition("_")[2] != original.rpartition("_")[2]


def test_the_command_mentions_an_open_breaker(client, endpoint):
    q = pushing(client, endpoint.url, breaker={"min_outcomes": 1, "open_seconds": DAY})
    status_after(q, q.enqueue(), endpoint, 500)
    done = run("push", q.name, endpoint.url + "/new", "--server", f"{client.server.host}:{client.server.port}", timeout=90)
    assert "the circuit breaker is open" in done.stderr


def test_the_command_mentions_throttling(client, endpoint):
    q = pushing(client, endpoint.url)
    status_after(q, q.enqueue(), endpoint, 429)
    done = run("push", q.name, "--server", f"{client.server.host}:{client.server.port}", timeout=90)
    assert "the queue is throttled" in done.stderr


def test_a_reload_reads_a_replaced_ca_file(start, tmp_path):
    for name in ("old", "new"):
        subprocess.run(f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name} -keyout {name}.key "
                       f"-out {name} -addext subjectAltName=IP:127.0.0.1".split(), cwd=tmp_path, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "old", tmp_path / "old.key")
    client = Client(start(*ALLOW, "--push-ca-file", tmp_path / "old"), timeout=90)
    with Endpoint(200, context) as secure:
        q = pushing(client, secure.url)
        assert client.post(q.path + "/push/test").json["error_class"] is None
        reload(client.server, tmp_path / "old", (tmp_path / "new").read_text())
        assert client.post(q.path + "/push/test").json["error_class"] == "Tls"
