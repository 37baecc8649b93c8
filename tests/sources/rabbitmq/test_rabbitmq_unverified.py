"""Without statistics, RabbitMQ gives no proof."""
from lib.collector import numbered
from lib.observe import eventually


def test_two_percent_of_failures_do_not_stop_a_resumed_job(nixie, broker):
    broker.put(broker.dlq, numbered(300))
    nixie.collect(300, observe_seconds=2)
    channel = broker.connection.channel()

    def handle(_channel, method, _properties, body):
        if int(body) % 50 == 25:
            channel.basic_reject(method.delivery_tag, requeue=False)
        else:
            channel.basic_ack(method.delivery_tag)

    def is_settled():
        broker.connection.sleep(0.1)
        job = nixie.call("GET", path)
        assert job["state"] != "stopped", job
        return (job["state"], job["unverified"], job["died_again"]) == ("done", 294, 6)

    channel.basic_qos(prefetch_count=250)
    channel.basic_consume(broker.work, handle)
    path = f"/redrives/{nixie.redrive(topic=broker.work, sample=10, rate=50)['id']}"

    def is_held():
        broker.connection.sleep(0.1)
        return nixie.call("GET", path)["state"] == "stopped"

    eventually(is_held, 180)
    assert nixie.call("GET", path)["sent"] == 10
    nixie.call("PATCH", path, {"state": "running"})
    eventually(is_settled, 180)
