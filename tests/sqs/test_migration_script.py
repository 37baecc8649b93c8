"""The script in docs/protocols/sqs.md with FIFO queues."""
import pathlib
import re
import sys

import boto3

from lib.server import Server
from lib.sqs import connect

PAGE = pathlib.Path(__file__).parents[2] / "docs/protocols/sqs.md"


def test_a_rollback_within_the_deduplication_window_loses_nothing(tmp_path, monkeypatch):
    script = re.search(r"```python\n(.*?)```", PAGE.read_text(), re.S)[1].replace("WaitTimeSeconds=2", "WaitTimeSeconds=0")
    with Server(tmp_path / "data") as server:
        sqs = connect(server)
        monkeypatch.setattr(boto3, "client", lambda *_, **__: sqs)
        for name in ("old.fifo", "new.fifo"):
            sqs.create_queue(QueueName=name, Attributes={"FifoQueue": "true", "ContentBasedDeduplication": "true"})
        for body in "abc":
            sqs.send_message(QueueUrl="old.fifo", MessageBody=body, MessageGroupId="g")
        for queues in (["old.fifo", "new.fifo"], ["new.fifo", "old.fifo"]):
            monkeypatch.setattr(sys, "argv", ["move.py", "from", "to", *queues])
            exec(script, {})
        messages = sqs.receive_message(QueueUrl="old.fifo", MaxNumberOfMessages=10).get("Messages", [])
        assert [m["Body"] for m in messages] == list("abc")
