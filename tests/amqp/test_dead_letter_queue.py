"""Letters in a dead-letter queue of AMQP: for its consumers, and for people."""
import time


def letters(broker, queue):
    return broker.request("GET", f"/dead?queue={queue}&order=oldest")["letters"]


def get(channel, queue):
    deadline = time.monotonic() + 10
    while (got := channel.basic_get(queue))[0] is None:
        assert time.monotonic() < deadline
    return got


def bury(channel, queue, *bodies):
    """Rejected in a work queue, whose dead-letter exchange leads to `queue`."""
    channel.queue_declare(f"{queue}.work", durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue})
    for body in bodies:
        channel.basic_publish("", f"{queue}.work", body)
        channel.basic_reject(get(channel, f"{queue}.work")[0].delivery_tag, requeue=False)
    channel.basic_get(f"{queue}.work")  # an answer: the rejects are done


def test_redriven_by_a_person_or_taken_by_a_consumer(broker, channel, queue):
    bury(channel, queue, "a", "b")
    assert [(m["payload"], m["status"], m["reason"]) for m in letters(broker, queue)] == [("a", "pending", "rejected"), ("b", "pending", "rejected")]
    method, properties, body = get(channel, queue)
    assert body == b"a" and properties.headers["x-death"][0]["queue"] == f"{queue}.work"
    assert [m["payload"] for m in letters(broker, queue)] == ["b"]
    broker.request("POST", "/redrives", {"queue": queue, "all": True})
    method, properties, body = get(channel, f"{queue}.work")
    assert body == b"b" and (method.exchange, method.routing_key) == ("", f"{queue}.work")
    assert channel.basic_get(queue)[0] is None


def test_given_back_it_is_a_letter_again(broker, channel, queue):
    bury(channel, queue, "a")
    channel.basic_nack(get(channel, queue)[0].delivery_tag, requeue=True)
    get(channel, queue)
    assert letters(broker, queue) == []
    channel.connection.close()
    deadline = time.monotonic() + 10
    while not letters(broker, queue):
        assert time.monotonic() < deadline


def test_a_retry_through_a_queue_to_wait_in_makes_none(broker, channel, queue):
    work, wait = f"{queue}.work", f"{queue}.wait"
    for name, to, more in ((work, wait, {}), (wait, work, {"x-message-ttl": 1500})):
        channel.queue_declare(name, durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": to, **more})
    channel.basic_publish("", work, "job")
    for _ in range(3):
        channel.basic_reject(get(channel, work)[0].delivery_tag, requeue=False)
        channel.basic_get(work)
        assert letters(broker, work) == letters(broker, wait) == []
    get(channel, work)
