"""Writes stored/aborted-move-task.tar.xz: a data directory on which release 0.5 aborts at every start.

usage, in tests/: /usr/bin/python3 -m release.generate_aborted_move PROGRAM_OF_0_5
"""
import json
import pathlib
import signal
import subprocess
import sys
import tempfile

import pika

from lib.client import at
from lib.observe import eventually
from lib.sqs import Raw

from .aborted_move import ARCHIVE, PAYLOADS
from .checkpoints import SMALL_SEGMENTS, write_checkpoint
from .conftest import Released
from .storage import Plain

ARN = "arn:aws:sqs:us-east-1:000000000000:"


def start_move_task(server: Released, client: Plain) -> None:
    """The last message of the DLQ was rejected without a route, and replayed."""
    sqs = Raw(server, "json")
    client.ask("GET", "/queues")  # sets the clock
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", server.amqp_port)) as connection:
        channel = connection.channel()
        channel.queue_declare("dlq", durable=True, arguments={"x-dead-letter-exchange": "missing"})
        sqs("CreateQueue", QueueName="work", Attributes={"RedrivePolicy": json.dumps({"deadLetterTargetArn": ARN + "dlq", "maxReceiveCount": 3})})
        ids = [client.enqueue("dlq", payload) for payload in PAYLOADS]
        tags = [channel.basic_get("dlq")[0].delivery_tag for _ in PAYLOADS]
        channel.basic_reject(tags[-1], requeue=False)
    client.ask("POST", f"/queues/dlq/messages/{ids[-1]}/replay", {})
    sqs("StartMessageMoveTask", SourceArn=ARN + "dlq", DestinationArn=ARN + "work", MaxNumberOfMessagesPerSecond=1)


def main(program: str) -> None:
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        server = Released(program, folder / "data", *SMALL_SEGMENTS, amqp="127.0.0.1:0").start()
        client = Plain(server, now=at(0))
        start_move_task(server, client)
        write_checkpoint(server, client)
        seconds = iter(range(1, 10**6))

        def has_aborted() -> bool:
            try:
                Plain(server, now=at(next(seconds))).ask("GET", "/queues")
            except OSError:
                return True
            return False
        eventually(has_aborted)
        assert server.wait() == -signal.SIGABRT and "IMPOSSIBLE" in server.stderr()
        subprocess.run(["tar", "-cJf", ARCHIVE, "--owner=0", "--group=0", "--numeric-owner", "-C", folder, "data"], check=True)


if __name__ == "__main__":
    main(sys.argv[1])
