"""The queue's max_attempt_seconds caps the acknowledgement timeout."""
from lib.amqp_raw import AmqpRaw, consume
from lib.client import Client
from lib.server import Server


def test_the_attempt_fails_and_the_channel_closes(tmp_path):
    with Server(tmp_path / "data", "--amqp-ack-timeout", "365d", test_clock=False, amqp="127.0.0.1:0") as server:
        queue = Client(server).queue("q")
        queue.put(max_attempt_seconds=1, max_retries=1)
        queue.enqueue("hangs")
        session = AmqpRaw(server, timeout=30).login().channel()
        session.send(consume(1, "q")).method(60, 21)
        session.delivery()
        assert "max_attempt_seconds" in session.channel_closed_with(406)
        assert queue.letters()[0]["error_class"] == "attempt_timeout"
        session.s.close()
