"""A slow disk, full memory, and a client that is slow to read."""
import select

import pytest

from lib.client import T0, Client
from lib.preload import preload
from lib.servicebus import Connection, Refused, create_queue, message


def test_outcomes_and_deliveries_wait_for_the_sync(start, tmp_path):
    gate = tmp_path / "gate"
    server = start(amqp="127.0.0.1:0", env={**preload("hold_fdatasync"), "HOLD_FDATASYNC": str(gate)})
    http = Client(server, now=T0)
    create_queue(http, "q")
    with Connection(server) as producer, Connection(server) as consumer:
        sender, receiver = producer.sender("q"), consumer.receiver("q")
        receiver.link.flow(1)
        consumer.sender("q").close()  # the server has seen the credit
        producer.sender("q").close()
        gate.touch()
        try:
            delivery = sender.start(message())
            producer.flush()
            for _ in range(3):  # each takes a loop iteration
                assert http.raw("GET", "/healthz").status == 200
            assert not select.select([producer.socket, consumer.socket], [], [], 0)[0]
        finally:
            gate.unlink()
        producer.until(lambda: delivery.settled)
        assert receiver.receive().body == b"x"


def test_full_memory_is_a_reason_to_retry(start):
    server = start("--memory-max", "4M", amqp="127.0.0.1:0")
    queue = create_queue(Client(server, now=T0), "q")
    while queue.client.post(queue.path + "/messages", [{"payload": "x"}] * 1000).status == 201:
        pass
    with Connection(server) as amqp:
        with pytest.raises(Refused, match="com.microsoft:server-busy"):
            amqp.sender("q").send(message())
        amqp.receiver("q").receive().complete()


def test_forwarding_empties_a_full_disk(start):
    server = start("--segment-bytes", "1M", "--payload-max", "256K", "--data-max-bytes", "8M", amqp="127.0.0.1:0", test_clock=False)
    http = Client(server)
    create_queue(http, "target")
    source = create_queue(http, "source", forward_to="target")
    source.pause()
    accepted = 0
    while (status := http.post(source.path + "/messages", {"payload": "x" * 100000}).status) == 201:
        accepted += 1
    assert status == 507 and accepted > 10
    source.resume()
    with Connection(server) as amqp:
        receiver = amqp.receiver("target", delete=True)
        assert [len(receiver.receive().body) for _ in range(accepted)] == [100000] * accepted
    http.check_conservation()


@pytest.mark.parametrize("drains", [False, True])
def test_deliveries_continue_when_the_client_has_read(amqp, queue, drains):
    amqp.sender(queue.name).send(*[message(bytes([i]) * 200000) for i in range(40)])
    receiver = amqp.receiver(queue.name)
    if drains:
        received = receiver.drain()
    else:
        receiver.link.flow(40)
        received = [receiver.receive() for _ in range(40)]
    assert [r.body for r in received] == [bytes([i]) * 200000 for i in range(40)]


def test_deliveries_stay_in_order_while_the_send_window_grows(amqp, queue):
    bodies = [bytes([i]) * 150000 for i in range(100)]
    amqp.sender(queue.name).send(*map(message, bodies))
    receiver = amqp.receiver(queue.name, confirm=False)
    receiver.link.flow(len(bodies))
    for body in bodies:
        received = receiver.receive()
        assert received.body == body
        received.complete()
