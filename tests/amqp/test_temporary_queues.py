"""The doctor gives no policy advice for queues that end with their consumer."""
from lib.amqp_raw import AmqpRaw, queue_declare
from lib.client import Client


def test_the_doctor_skips_exclusive_and_auto_delete_queues(start):
    server = start(amqp="127.0.0.1:0", test_clock=False)
    session = AmqpRaw(server).login().channel()
    for name, bits in ("durable", 2), ("exclusive", 4), ("auto-delete", 8):
        session.send(queue_declare(1, name, bits=bits)).method(50, 11)
    assert {f["queue"] for f in Client(server).get("/doctor").json["findings"] if f["queue"]} == {"durable"}
    session.s.close()
