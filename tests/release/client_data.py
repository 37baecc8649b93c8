"""Writes the archives stored/clients/COMMIT.tar.xz: a server whose clients are in the middle of their work.

    data/          its data directory after a regular stop, with a checkpoint from 0.3 on
    stream/        from 0.2 on, the unpacked output of `nixie backup -`
    followed/      from 0.6 on, the folder of `nixie backup --follow --keep 2`
    answers.json   the leases, receipts, IDs and tokens that the clients hold
"""
import subprocess

from lib import amqp_raw as wire
from lib.client import at
from lib.follower import Follower
from lib.pubsub_broker import PubSubBroker
from lib.server import environment
from lib.sqs import Raw

from .checkpoints import SMALL_SEGMENTS, write_checkpoint
from .conftest import Released
from .protocol_data import fill_over_pubsub, fill_over_servicebus, fill_tokens
from .sqs_data import SOURCES, fill_over_sqs
from .storage import Plain, fill_over_amqp, fill_over_http
from .stored_data import OFFLINE, SINCE_0_2, SINCE_0_3, SINCE_0_6

HEADERS_MODE_AND_MESSAGE_ID = 0x3080
DURABLE = 2


def publish_typed_headers(server):
    """A decimal, and a second header of the same name."""
    properties = wire.table([("price", b"D\2\0\0\0\x96"), ("price", b"V")]) + b"\2" + wire.short("order-1")
    raw = wire.AmqpRaw(server).login().channel()
    with raw.s:
        raw.send(wire.queue_declare(1, "typed", bits=DURABLE))
        raw.method(50, 11)
        raw.send(wire.publish(1, key="typed"), wire.content_header(1, 0, HEADERS_MODE_AND_MESSAGE_ID, properties), wire.qos(1, 0))
        raw.method(60, 11)


def back_up(commit, program, server, folder):
    url = f"http://127.0.0.1:{server.port}"
    (folder / "stream").mkdir()
    stream = subprocess.check_output([program, "backup", "-", "--server", url], env=environment())
    subprocess.run(["tar", "-x", "-C", folder / "stream"], input=stream, check=True)
    if commit in SINCE_0_6:
        follower = Follower(url, folder / "followed", "--keep", 2)
        follower.command[0] = program
        with follower:
            follower.wait(lambda: (follower.manifest() or {}).get("audit_entry"))
            follower.catch_up(server)


def write(commit, program, folder):
    with Released(program, folder / "data", *(OFFLINE if commit in SINCE_0_3 else SMALL_SEGMENTS), amqp="127.0.0.1:0") as server:
        client = Plain(server, now=at(0))
        fill_over_http(client)
        fill_over_amqp(server.amqp_port)
        publish_typed_headers(server)
        client.enqueue("held", "x")
        answers = {"held": client.claim("held", lease_seconds=3600)}
        if commit in SINCE_0_2:
            answers["sqs"] = {queue: fill_over_sqs(Raw(server, "json"), queue, kind) for queue, kind in SOURCES.items()}
        if commit in SINCE_0_3:
            project = PubSubBroker(server)
            ack_id, ordered_ids = fill_over_pubsub(project)
            answers |= {"tokens": fill_tokens(client), "project": project.project, "ack id": ack_id, "ordered ids": ordered_ids,
                        "deferred": fill_over_servicebus(server)}
            write_checkpoint(server, client)
            client.enqueue("latest", "after the checkpoint")
        if commit in SINCE_0_2:
            back_up(commit, program, server, folder)
        client.close()
    return answers
