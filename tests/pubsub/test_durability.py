"""No reply or delivery leaves before its records are on disk."""
import select

from lib.preload import preload
from lib.pubsub import Client

TOPIC, SUBSCRIPTION = "projects/default/topics/orders", "projects/default/subscriptions/billing"


def test_replies_and_deliveries_wait_for_the_sync(start, tmp_path):
    gate = tmp_path / "gate"
    server = start(test_clock=False, env={**preload("hold_fdatasync"), "HOLD_FDATASYNC": str(gate)})
    with Client(server) as c, server.connect() as rest:
        c.call("CreateTopic", name=TOPIC)
        c.call("CreateSubscription", name=SUBSCRIPTION, topic=TOPIC)
        stream = c.stream(subscription=SUBSCRIPTION, stream_ack_deadline_seconds=600)
        c.ping()

        gate.touch()
        try:
            publish = c.start("Publish", topic=TOPIC, messages=[{"data": b"1"}])
            abandoned = c.start("Publish", topic=TOPIC, messages=[{"data": b"2"}])
            abandoned.cancel()
            body = b'{"messages": [{"data": "Mw=="}]}'
            rest.sendall(f"POST /v1/{TOPIC}:publish HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body)
            for _ in range(3):  # each takes a loop iteration
                c.ping()
            assert not publish.headers and not stream.input and not select.select([rest], [], [], 0)[0]
        finally:
            gate.unlink()

        assert len(publish.result()["message_ids"]) == 1 and rest.recv(4096).startswith(b"HTTP/1.1 200")
        delivered = []
        while len(delivered) < 3:
            delivered += [r["message"]["data"] for r in stream.receive()["received_messages"]]
        assert delivered == [b"1", b"2", b"3"]
