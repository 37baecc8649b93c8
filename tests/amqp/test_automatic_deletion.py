"""Dead letters and redrives in queues that the server deletes automatically."""
import pytest

from lib.observe import eventually


def reject(channel, queue, count=1):
    for i in range(count):
        channel.basic_publish("", queue, str(i))
        channel.basic_reject(channel.basic_get(queue)[0].delivery_tag, requeue=False)
    channel.queue_declare(queue, passive=True)  # its reply follows the rejections


@pytest.mark.parametrize("end", ["auto_delete", "exclusive", "expires"])
def test_waiting_letters_survive_the_automatic_deletion_of_their_dlq(broker, connect, channel, end):
    work, dlq = f"work-{end}", f"dlq-{end}"
    owner = connect().channel()
    owner.queue_declare(dlq, durable=True, auto_delete=end == "auto_delete", exclusive=end == "exclusive")
    channel.queue_declare(work, durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dlq})
    reject(channel, work, 3)
    owner.basic_qos(prefetch_count=1)
    next(owner.consume(dlq))  # one letter is in flight
    owner.connection.close()
    if end == "expires":
        broker.request("PUT", f"/policies/{dlq}", {"pattern": f"^{dlq}$", "definition": {"expires": 1}})
    eventually(lambda: "deleted_at" in broker.request("GET", f"/queues/{dlq}"))
    broker.request("POST", "/redrives", {"queue": work, "all": True})
    eventually(lambda: channel.queue_declare(work, passive=True).method.message_count == 3)
    assert sorted(channel.basic_get(work, auto_ack=True)[2] for _ in range(3)) == [b"0", b"1", b"2"]


def test_a_queue_with_only_copies_of_letters_is_deleted(broker, connect, channel):
    owner = connect().channel()
    channel.exchange_declare("tapped-dlx", "fanout")
    channel.queue_declare("tapped", durable=True, arguments={"x-dead-letter-exchange": "tapped-dlx"})
    for name in ("tapped-dlq", "tap"):
        owner.queue_declare(name, durable=True, auto_delete=name == "tap")
        owner.queue_bind(name, "tapped-dlx")
    reject(channel, "tapped", 3)
    owner.basic_qos(prefetch_count=1)
    next(owner.consume("tap"))
    owner.connection.close()
    eventually(lambda: "tap" not in [q["queue"] for q in broker.request("GET", "/queues?limit=1000")["queues"]])
    assert len(broker.request("GET", "/dead?queue=tapped")["letters"]) == 3
