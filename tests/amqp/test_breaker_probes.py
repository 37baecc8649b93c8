"""A probe that an AMQP consumer requeues reopens the circuit breaker and counts against no delivery limit."""
import time


def next_delivery(channel, queue):
    deadline = time.monotonic() + 30
    while (method := channel.basic_get(queue)[0]) is None:
        assert time.monotonic() < deadline, "no probe was delivered"
        time.sleep(0.05)
    return method.delivery_tag


def test_requeued_and_abandoned_probes_are_free(broker, connect, channel):
    queue, path = "probed", "/queues/probed"
    channel.queue_declare(queue, durable=True, arguments={"x-queue-type": "quorum", "x-delivery-limit": 1})
    broker.request("PUT", path, {"breaker": {"min_outcomes": 1, "open_seconds": 1}, "max_deliveries": 2})
    channel.basic_publish("", queue, "healthy")
    message = broker.request("POST", f"{path}/claim", {})["message"]
    broker.request("POST", f"{path}/messages/{message['id']}/fail", {"error": "down", "retry_after_seconds": 0})

    channel.basic_nack(next_delivery(channel, queue), requeue=True)
    other = connect()
    next_delivery(other.channel(), queue)
    other.close()
    channel.basic_ack(next_delivery(channel, queue))

    channel.queue_declare(queue, passive=True)  # waits for the ack to be processed
    info = broker.request("GET", path)
    assert (info["breaker"]["state"], info["breaker"]["opened_total"], info["counts"]["dead"]) == ("closed", 3, 0)
