"""Service Bus clients of a standby lose nothing when the leader is killed."""
from lib.client import Client
from lib.observe import eventually
from lib.servicebus import Connection, create_queue, message
from lib.servicebus_operations import SESSION_FILTER, Management, sequence


def test_servicebus_survives_a_failover(cluster):
    leader = cluster.leader()
    standby = next(node for node in cluster.nodes if node is not leader)
    operator = Client(standby, timeout=90)
    # Refused until all nodes have reported their versions.
    eventually(lambda: operator.put("/queues/orders", {"protocols": {"servicebus": {}}}).status < 300)
    create_queue(operator, "orders", {"duplicate_detection": True}, lease_seconds=300)
    create_queue(operator, "carts", {"requires_session": True}, order="batch")

    def orders(numbers):
        return [message(b"%d" % n, id=f"order-{n}") for n in numbers]

    with Connection(standby) as amqp:
        amqp.sender("orders").send(*orders(range(10)))
        *done, dead, deferred, locked = amqp.receiver("orders").drain(10)
        for received in done:
            received.complete()
        dead.dead_letter("Invalid")
        deferred.defer()
        amqp.sender("orders").send(*orders(range(10, 20)))
        amqp.receiver("carts", filters={SESSION_FILTER: "a"})
        Management(amqp, "carts")("set-session-state", session_id="a", session_state=b"two items")
        leader.kill()

    cluster.wait_for_answer(through=standby)
    with Connection(standby) as amqp:
        node = Management(amqp, "orders")
        node.settle(locked, "completed")  # its lock has survived
        node.settle(*node.receive_deferred(sequence(deferred)), "completed")
        letter = amqp.receiver("orders/$DeadLetterQueue").receive()
        assert (letter.body, letter.properties["DeadLetterReason"], sequence(letter)) == (b"7", "Invalid", sequence(dead))
        letter.release()
        amqp.sender("orders").send(*orders([0, 19, 20]))
        after = amqp.receiver("orders").drain()
        assert [int(received.body) for received in after] == list(range(10, 21))
        for received in after:
            received.complete()
        amqp.receiver("carts", filters={SESSION_FILTER: "a"})
        assert Management(amqp, "carts")("get-session-state", session_id="a")["session-state"] == b"two items"
    ledger = Client(standby, timeout=90).get("/queues/orders").json["conservation"]
    assert ledger["holds"] and (ledger["accepted"], ledger["succeeded_total"]) == (21, 20)
