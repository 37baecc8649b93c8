"""Dead letters that cannot move to their target for lack of disk space or memory move later (docs/operations/capacity.md)."""
import pika
import pytest

from lib.full_disk import TRACE, Backlog, eventually
from lib.observe import metric
from lib.server import Server, run


@pytest.fixture
def serve(tmp_path):
    """Starts a server with the given options, always on the same data."""
    yield lambda *options: Server(tmp_path / "data", "--segment-bytes", "512K", "--payload-max", "32K", "--durability", "none", *options,
                                  amqp="127.0.0.1:0", test_clock=False, log=tmp_path / "log")
    assert run("log", "check", tmp_path / "data").returncode == 0


def connect(server):
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", server.amqp_port))


def declare(server, targets, arguments=None):
    with connect(server) as connection:
        channel = connection.channel()
        channel.exchange_declare("dlx", "fanout", durable=True)
        channel.queue_declare("q", durable=True, arguments={"x-dead-letter-exchange": "dlx", **(arguments or {})})
        for target in targets:
            channel.queue_declare(target, durable=True)
            channel.queue_bind(target, "dlx")


def fill_and_fail(server, policy=None):
    backlog = Backlog(server)
    accepted = backlog.fill()
    if policy:
        assert backlog.call("PUT", "", policy)
    backlog.drain("fail", permanent=True, error="bad input", fingerprint="parser", detail=TRACE)
    assert backlog.count("dead") > 0, "no move was deferred"
    return accepted


def consume(server, targets, count):
    received = dict.fromkeys(targets, 0)

    def on_message(channel, method, properties, body):
        received[method.consumer_tag] += 1
        channel.basic_ack(method.delivery_tag)
    with connect(server) as connection:
        channel = connection.channel()
        for target in targets:
            channel.basic_consume(target, on_message, consumer_tag=target)
        eventually(lambda: connection.process_data_events(0.05) or min(received.values()) >= count)
    backlog = Backlog(server)
    assert set(received.values()) == {count} and backlog.count("dead") == 0
    backlog.wait_for_room()


@pytest.mark.parametrize("targets", [["a"], ["a", "b", "c"]])
def test_consuming_the_targets_empties_a_full_disk(serve, targets):
    with serve("--data-max-bytes", "3M") as server:
        declare(server, targets)
        accepted = fill_and_fail(server)
        server.restart(kill=True)
        consume(server, targets, accepted)


def test_letters_keep_their_cause(serve):
    def causes():
        return {g["title"]: g["count"] for g in Backlog(server).client.queue("q").groups() if g["count"]}
    with serve("--data-max-bytes", "3M") as server:
        Backlog(server).client.queue("dlq").put()
        accepted = fill_and_fail(server, {"dead_target": {"queue": "dlq"}})
        before = causes()
    with serve() as server:
        backlog = Backlog(server)
        eventually(lambda: backlog.count("dead") == 0)
        assert backlog.client.get("/queues/dlq").json["counts"]["pending"] == accepted == sum(before.values())
        assert causes() == before
        backlog.client.check_conservation()


def test_fan_out_stays_near_memory_max(serve):
    targets = ["a", "b", "c"]
    with serve("--memory-max", "4M") as server:
        declare(server, targets)
        accepted = fill_and_fail(server)
        client = Backlog(server).client
        assert metric(client, "nixie_memory_used_bytes") < 1.05 * metric(client, "nixie_memory_capacity_bytes")
        consume(server, targets, accepted)


def test_at_least_once_survives_a_route_that_disappears(serve):
    with serve("--memory-max", "4M") as server, connect(server) as connection:
        declare(server, ["a", "b"], {"x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})
        accepted = fill_and_fail(server)
        backlog = Backlog(server)
        connection.channel().exchange_delete("dlx")
        eventually(lambda: backlog.count("dead") == 0)
        connection.channel().exchange_declare("dlx", "fanout", durable=True)
        connection.channel().queue_bind("a", "dlx")
        consume(server, ["a"], accepted)
