"""A worker on RabbitMQ reports its errors by the property message_id."""
import time

from lib.observe import eventually


def test_a_letter_gets_the_error_of_its_last_retry(nixie, broker):
    def report(error, timestamp_ms):
        body = {"message_id": "order-1", "error": error, "timestamp_ms": timestamp_ms}
        return nixie.request("POST", f"/queues/{broker.work}/errors", body).status

    def causes():
        return {g["title"]: (g["count"], g["total"]) for g in nixie.call("GET", "/groups?all=yes")["groups"]}

    begin_ms = int(time.time() * 1000) - 60000
    broker.put(broker.work, ["a"], message_id="order-1")
    assert report("timeout", begin_ms) == 202
    broker.fail(1)
    nixie.collect(1)
    eventually(lambda: causes() == {"timeout": (1, 1)})
    assert report("card declined", begin_ms + 2) == report("connection refused", begin_ms + 1) == 204
    assert causes() == {"card declined": (1, 1)}
