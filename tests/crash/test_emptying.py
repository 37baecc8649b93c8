"""A full disk can be emptied with ordinary operations, whatever was written after it filled up (docs/operations/capacity.md#disk-space)."""
import contextlib
import os
import re
import threading

import pika
import pytest
from botocore.exceptions import ClientError

from lib.full_disk import TRACE, Backlog, eventually
from lib.server import Server
from lib.sqs import connect

KIB = 1024


def serve(data, tmp_path, segment=256 * KIB, segments=0, **options):
    return Server(data, "--segment-bytes", segment, "--payload-max", "32K", "--data-max-bytes", segments * segment, "--durability", "none",
                  test_clock=False, log=tmp_path / "log", **options)


def metric(backlog, name):
    return int(re.search(rf"^{name} (\d+)", backlog.client.raw("GET", "/metrics").body.decode(), re.MULTILINE)[1])


def consume_http(server, backlog):
    backlog.drain()


def consume_amqp(server, backlog):
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", server.amqp_port)) as connection:
        channel = connection.channel()
        channel.queue_declare("q", durable=True)
        channel.basic_consume("q", lambda c, method, properties, body: c.basic_ack(method.delivery_tag))
        eventually(lambda: connection.process_data_events(0.05) or backlog.count("pending", "processing") == 0)


def consume_sqs(server, backlog):
    sqs = connect(server)
    url = sqs.get_queue_url(QueueName="q")["QueueUrl"]

    def is_drained():
        messages = []
        with contextlib.suppress(ClientError):  # a receive may have to wait for compaction; a delete may not
            messages = sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10).get("Messages", [])
        entries = [{"Id": str(i), "ReceiptHandle": m["ReceiptHandle"]} for i, m in enumerate(messages)]
        assert not entries or not sqs.delete_message_batch(QueueUrl=url, Entries=entries).get("Failed")
        return not entries and backlog.count("pending", "processing") == 0
    eventually(is_drained)


def cancel(server, backlog):
    eventually(lambda: backlog.call("POST", "/cancel", {"all": True, "why": "obsolete"}))
    eventually(lambda: backlog.count("pending") == 0)


def discard(server, backlog):
    backlog.drain("fail", permanent=True, detail=TRACE)
    eventually(lambda: backlog.client.post("/discards", {"queue": "q", "all": True, "why": "obsolete"}).status != 507)
    eventually(lambda: backlog.count("dead") == 0)
    eventually(lambda: metric(backlog, "nixie_disk_full_discards_evicted_total"))


def purge(server, backlog):
    backlog.drain("fail", permanent=True, detail=TRACE)
    eventually(lambda: backlog.call("POST", "/purge", {"confirm": "q", "reason": "disk full"}))
    eventually(lambda: backlog.count("dead") == 0)


def delete(server, backlog):
    assert backlog.call("DELETE", "?discard=true")


def fail_restart_and_empty(server, backlog, remedy):
    accepted = backlog.count("pending")
    backlog.outage(3 * accepted)
    server.restart(kill=True)
    backlog = Backlog(server)
    assert backlog.count("pending") == accepted
    remedy(server, backlog)
    backlog.wait_for_room()


@pytest.mark.parametrize("remedy", [consume_http, consume_amqp, consume_sqs, cancel, discard, purge, delete])
def test_every_remedy_works_after_an_outage(tmp_path, remedy):
    with serve(tmp_path / "data", tmp_path, segments=8, amqp="127.0.0.1:0" if remedy is consume_amqp else "off") as server:
        backlog = Backlog(server)
        assert backlog.fill() > 2000
        fail_restart_and_empty(server, backlog, remedy)
        assert len(list(server.data.glob("s*-*"))) <= 8


@pytest.mark.parametrize("segment, segments, size, batch", [(256 * KIB, 3, 200, 10), (256 * KIB, 12, 0, 500), (256 * KIB, 40, 32000, 1),
                                                            (300_000, 7, 1000, 1), (4096 * KIB, 4, 1000, 1000)])
def test_every_size(tmp_path, segment, segments, size, batch):
    with serve(tmp_path / "data", tmp_path, segment, segments) as server:
        backlog = Backlog(server)
        assert backlog.fill(size, batch) > 0
        fail_restart_and_empty(server, backlog, consume_http)


@contextlib.contextmanager
def rival(path):
    """Another program that takes every free block of the file system, and keeps trying."""
    stop = threading.Event()

    def run():
        with open(path, "wb", buffering=0) as f:
            while not stop.is_set():
                try:
                    f.write(bytes(64 * KIB))
                except OSError:
                    stop.wait(0.0005)
    thread = threading.Thread(target=run)
    thread.start()
    try:
        eventually(lambda: os.statvfs(path.parent).f_bavail == 0)
        yield
    finally:
        stop.set()
        thread.join()


@pytest.mark.parametrize("remedy", [consume_http, discard, delete])
def test_a_file_system_that_another_program_keeps_full(mount_disk, tmp_path, remedy):
    disk = mount_disk(3)
    with serve(disk / "data", tmp_path) as server:
        backlog = Backlog(server)
        for _ in range(10):
            assert backlog.call("POST", "/messages", [{"payload": "x" * 200, "max_retries": 10}] * 200)
        with rival(disk / "filler"):
            backlog.fill()
            backlog.outage(2000)
            server.restart(kill=True)
            backlog = Backlog(server)
            remedy(server, backlog)
            backlog.wait_for_room()


def test_a_small_log_without_a_reserve_can_be_consumed(mount_disk, tmp_path):
    disk = mount_disk(24)
    with serve(disk / "data", tmp_path, 1024 * KIB) as server:
        assert Backlog(server).call("POST", "/messages", [{"payload": "x"}] * 20)
        server.stop()
        (server.data / "lock").write_bytes(b"")  # the rival can take this block too, when the server rewrites the file
        with rival(disk / "filler"):
            server.start()
            Backlog(server).drain()


def test_a_limit_below_the_size_of_the_log(tmp_path):
    with serve(tmp_path / "data", tmp_path, segments=16) as server:
        Backlog(server).fill(1000, 50)
    with serve(tmp_path / "data", tmp_path, segments=6) as server:
        backlog = Backlog(server)
        assert backlog.fill() == 0
        fail_restart_and_empty(server, backlog, consume_http)
        eventually(lambda: len(list(server.data.glob("s*-*"))) <= 6)


def test_healthy_workers_are_never_refused(tmp_path):
    with serve(tmp_path / "data", tmp_path, 1024 * KIB, 16) as server:
        backlog = Backlog(server)
        left = backlog.fill(10, 1000)
        while left:
            done = backlog.work("succeed", count=1000)
            assert done, f"refused with {left} messages left"
            left -= done
        backlog.wait_for_room()


def test_an_outage_does_not_cost_earlier_dead_letters_their_history(tmp_path):
    with serve(tmp_path / "data", tmp_path, segments=8) as server:
        backlog = Backlog(server)
        other = backlog.client.queue("other")
        letter = other.enqueue()
        accepted = backlog.fill()
        other.fail(other.claim(), permanent=True, detail=TRACE)
        history = other.attempts(letter)
        backlog.outage(5 * accepted)
        assert metric(backlog, "nixie_disk_full_histories_dropped_total") > 0
        assert metric(backlog, "nixie_disk_full_failures_shortened_total") > 0
        assert other.attempts(letter) == history
