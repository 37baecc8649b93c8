"""Unsent replies count towards memory-max in every protocol, and clients that stop reading do not stop the others."""
import contextlib
import functools
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib.client import Client
from lib.collector import certificate
from lib.observe import eventually, metric
from lib.server import Server
from lib.webhooks import Endpoint
from matrix import stalled
from matrix.adapters import Amqp, Http, PubSub, ServiceBus, Sqs
from matrix.cell import Node

MIB = 2**20
# Replies get half of memory-max, and deliveries three quarters of that.
MEMORY_MAX, DELIVERIES, OTHERS = "4M", 1.5 * MIB, 0.5 * MIB
SIZE, CLIENTS = 1_000_000, 6


class Scene:
    """A server, its queue `large`, and the clients that do not read."""

    def __init__(self, server, tls=None):
        self.server, self.http, self.clients = server, Client(server, tls=tls), []
        self.large = self.http.queue("large")

    def fill(self, count=CLIENTS + 2, size=SIZE, dead=False):
        self.large.batch([{"payload": "x" * size}] * count)
        while dead and (m := self.large.claim()):
            self.large.settle([{"id": m["id"], "action": "fail", "error": "boom", "permanent": True}])

    def stall(self, kind, count=CLIENTS):
        with stalled.narrow_sockets():
            self.clients += [kind(self.server, "large") for _ in range(count)]

    def replies(self, name):
        return metric(self.http, f"nixie_reply_budget_{name}")

    def hang_up(self, clients):
        for s, _ in clients:
            with contextlib.suppress(OSError):
                s.shutdown(socket.SHUT_RDWR)
            s.close()


@pytest.fixture
def open_scene(tmp_path):
    """On the test clock, so that no lease ends by itself."""
    with contextlib.ExitStack() as stack:
        def open_(*flags, memory_max=MEMORY_MAX, stall_seconds=600, tls=None):
            server = stack.enter_context(Server(tmp_path / "data", "--memory-max", memory_max, "--request-timeout", stall_seconds,
                                                "--segment-bytes", "16M", *flags, amqp="127.0.0.1:0"))
            scene = Scene(server, tls)
            stack.callback(lambda: scene.hang_up(scene.clients))
            stack.callback(scene.http.close)
            return scene

        yield open_


def assert_bounded_and_only_delayed(scene, kind, budget, size=SIZE):
    scene.stall(kind)
    eventually(lambda: scene.replies("waiting") > 0)
    # The reply that exhausts the budget may be in a stream's buffer and in its connection's.
    assert budget / 2 < scene.replies("used_bytes") < budget + 2.2 * size
    scene.hang_up(scene.clients[:-1])
    eventually(scene.clients[-1][1])
    scene.hang_up(scene.clients)
    eventually(lambda: scene.replies("used_bytes") == scene.replies("waiting") == 0)
    assert scene.replies("disconnects_total") == 0


@pytest.mark.parametrize("kind", [
    stalled.http_claim, stalled.http_claim_without_wait, stalled.http_settle_with_claim, stalled.sqs_receive, stalled.amqp_consume,
    stalled.amqp_get, stalled.pubsub_pull, stalled.pubsub_streaming_pull, stalled.pubsub_rest_pull, stalled.servicebus_receive,
    stalled.servicebus_browse, stalled.servicebus_peek, stalled.servicebus_receive_letters])
def test_deliveries_stay_within_the_budget(open_scene, kind):
    scene = open_scene()
    scene.fill(dead=kind is stalled.servicebus_receive_letters)
    assert_bounded_and_only_delayed(scene, kind, DELIVERIES)


@pytest.mark.parametrize("kind", [stalled.http_list, stalled.http_message, stalled.http_search, stalled.http_export,
                                  stalled.management_peek, stalled.management_get])
def test_reads_stay_within_the_budget(open_scene, kind):
    scene = open_scene()
    scene.fill(dead=kind in (stalled.http_search, stalled.http_export))
    assert_bounded_and_only_delayed(scene, kind, OTHERS)


@pytest.mark.parametrize("kind, budget", [(stalled.http_claim, DELIVERIES), (stalled.http_message, OTHERS)])
def test_a_message_larger_than_the_budget_goes_to_one_client_at_a_time(open_scene, kind, budget):
    scene = open_scene("--payload-max", "2M")
    for _ in range(3 if kind is stalled.http_claim else 1):
        scene.large.batch([{"payload": "x" * 2 * MIB}])
    scene.stall(kind, 3)
    eventually(lambda: scene.replies("waiting") == 2)
    assert budget < scene.replies("used_bytes") < 2.1 * MIB
    scene.hang_up(scene.clients[:-1])
    eventually(scene.clients[-1][1])


def test_replies_in_tls_buffers_count(open_scene, tmp_path):
    cert, key = certificate(tmp_path, "server")
    tls = ssl.create_default_context(cafile=cert)
    tls.check_hostname = False
    scene = open_scene("--tls-cert", cert, "--tls-key", key, tls=tls)
    scene.fill()
    assert_bounded_and_only_delayed(scene, functools.partial(stalled.http_claim, tls=tls), DELIVERIES)


@pytest.mark.parametrize("kind", [stalled.amqp_consume, stalled.http_list])
def test_small_messages_and_operators_pass_an_exhausted_budget(open_scene, kind):
    scene = open_scene()
    scene.fill()
    node = Node(scene.server)
    held = scene.large.claim()
    scene.stall(kind)
    eventually(lambda: scene.replies("waiting") > 0)
    for protocol in Http, Amqp, Sqs, PubSub, ServiceBus:
        adapter, queue = node.adapter(protocol), protocol.__name__.lower()
        node.call("PUT", f"/queues/{queue}")
        adapter.send(queue, "small")
        assert (delivery := adapter.receive(queue)).body == "small"
        adapter.ack(queue, delivery)
        assert "small" in node.cli("ls", queue, "--json")
    assert scene.large.succeed(held)["status"] == "succeeded"
    scene.large.enqueue("x" * SIZE)
    node.cli("pause", "large")
    assert scene.http.get("/healthz").status == scene.http.get("/readyz").status == 200
    assert scene.replies("used_bytes") > OTHERS and scene.replies("disconnects_total") == 0
    node.disconnect()


def test_stalled_consumers_delay_neither_large_reads_nor_settlements(open_scene):
    scene = open_scene()
    scene.fill()
    held = scene.large.claim()
    scene.stall(stalled.amqp_consume)
    eventually(lambda: scene.replies("used_bytes") >= DELIVERIES)
    assert len(scene.large.read(held)["payload"]) == SIZE
    reply = scene.http.post("/queues/large/settle", {"items": [{"id": held["id"], "action": "succeed"}], "claim": {}}).json
    assert reply == {"results": [{"id": held["id"], "status": "succeeded"}], "messages": []}


def test_no_lease_runs_while_a_claim_waits_for_memory(open_scene):
    scene = open_scene()
    scene.fill()
    scene.stall(stalled.http_claim)
    eventually(lambda: scene.replies("used_bytes") >= DELIVERIES and scene.replies("waiting") > 0)
    assert scene.large.counts()["processing"] <= scene.replies("used_bytes") / SIZE


@pytest.mark.parametrize("kind", [stalled.http_claim, stalled.amqp_consume, stalled.pubsub_without_window,
                                  stalled.servicebus_without_window])
def test_clients_that_do_not_read_make_way_for_a_large_message(open_scene, kind):
    scene = open_scene(stall_seconds=1)
    scene.fill(count=2)
    other = scene.http.queue("other")
    other.enqueue("x" * SIZE)
    scene.stall(kind, 2)
    eventually(lambda: scene.replies("used_bytes") >= DELIVERIES)
    eventually(lambda: other.claim(wait_seconds=20))
    assert scene.replies("disconnects_total") > 0


def test_batches_are_whole_without_memory_pressure(open_scene):
    scene = open_scene(memory_max="307M")
    scene.fill(count=100, size=100_000)
    assert scene.http.get("/queues/large/messages").json["count"] == 100
    assert len(scene.large.claim_many(100)) == 100


def test_a_page_of_the_message_list_waits_instead_of_shrinking(open_scene):
    scene = open_scene()
    scene.fill()
    scene.http.queue("medium").batch([{"payload": "x" * 20_000}] * 150)
    scene.stall(stalled.http_message, 1)
    eventually(lambda: scene.replies("used_bytes") > OTHERS)
    with ThreadPoolExecutor() as pool, contextlib.closing(Client(scene.server)) as client:
        page = pool.submit(client.get, "/queues/medium/messages?limit=150")
        eventually(lambda: scene.replies("waiting") == 1)
        scene.hang_up(scene.clients)
        assert page.result().json["count"] == 150


def test_busy_consumers_neither_exhaust_the_budget_nor_are_disconnected(open_scene):
    """Each reads one message, and then none of those that it has prefetched."""
    scene = open_scene(stall_seconds=1)
    queues = [scene.http.queue(f"busy{n}") for n in range(CLIENTS)]
    for queue in queues:
        queue.enqueue("x" * SIZE)
        with stalled.narrow_sockets():
            scene.clients.append(stalled.amqp_consume(scene.server, queue.name))
        eventually(scene.clients[-1][1])
    for queue in queues:
        queue.batch([{"payload": "x" * SIZE}] * 2)
    eventually(lambda: scene.replies("waiting") >= CLIENTS - 1)
    other = scene.http.queue("other")
    other.enqueue("x" * SIZE)
    assert other.claim() and scene.replies("used_bytes") < DELIVERIES and scene.replies("disconnects_total") == 0


def test_a_full_server_is_drained_in_whole_batches(open_scene):
    scene = open_scene(memory_max="8M")
    while not metric(scene.http, "nixie_memory_full"):
        scene.fill(count=1000, size=100)
    eventually(lambda: scene.replies("bytes") == 2 * MIB)
    assert len(scene.large.claim_many(1000)) == 1000


def test_push_deliveries_follow_memory_max(open_scene):
    scene = open_scene("--push-allow", "127.0.0.1")
    scene.fill(count=12)
    with Endpoint() as endpoint:
        scene.large.put(push={"url": endpoint.url}, max_processing=100)
        endpoint.take()
        assert scene.large.counts()["processing"] <= 9  # half of the 16 MiB that all queues share
