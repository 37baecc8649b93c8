"""Programs delete their queues, and know nothing of dead letters: these stay, until a person decides."""
import time

import pika
import pytest

from lib.brokers import NixieBroker


def kill(broker, channel, queue, body="worth money"):
    channel.basic_publish("", queue, body)
    method, _, _ = channel.basic_get(queue)
    channel.basic_reject(method.delivery_tag, requeue=False)
    channel.basic_get(queue)  # an answer: the reject is done
    return broker.letters(queue)[-1]["id"]


def seen(broker, queue):
    return next((q for q in broker.request("GET", "/queues?limit=1000")["queues"] if q["queue"] == queue), None)


def wait_until(condition):
    deadline = time.monotonic() + 5
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def is_left(broker, queue):
    q = seen(broker, queue)
    return q is not None and "deleted_at" in q


def delete(channel, queue):
    channel.queue_delete(queue)


def delete_when_empty(channel, queue):
    channel.queue_delete(queue, if_empty=True)


def end_its_consumer(channel, queue):
    channel.basic_cancel(channel.basic_consume(queue, lambda *_: None))


def wait(channel, queue):
    pass


def close(channel, queue):
    channel.connection.close()


def use_over_http(body):
    return lambda broker, channel, queue: broker.request("POST", f"/queues/{queue}/messages", body)


def define(broker, channel, queue):
    entry = {"name": queue, "vhost": "/", "durable": True, "auto_delete": False, "arguments": {}}
    assert broker.request("POST", "/definitions", {"queues": [entry]})["queues"]["made"] == 1
    channel.basic_publish("", queue, "new")


def declare_again(broker, channel, queue):
    channel.queue_declare(queue, durable=True)
    channel.basic_publish("", queue, "new")


@pytest.mark.parametrize("use", [
    declare_again, define, use_over_http({"payload": "new"}), use_over_http([{"payload": "new", "headers": {"x": "x" * 50000}}] * 3)],
    ids=["declare", "definitions", "enqueue", "large enqueue"])
def test_what_it_held_is_gone_when_it_is_used_again(broker, channel, queue, use):
    """More than goes in one turn, and who uses it comes at once."""
    letter = kill(broker, channel, queue)
    for _ in range(20):
        broker.request("POST", f"/queues/{queue}/messages", [{"payload": "old"}] * 1000)
    channel.queue_delete(queue)
    use(broker, channel, queue)
    bodies = {m["payload"] for m in broker.request("GET", f"/queues/{queue}/messages?status=pending")["messages"]}
    assert bodies == {"new"}
    assert [m["id"] for m in broker.letters(queue)] == [letter]


@pytest.mark.parametrize("act, declared", [
    (delete, {}), (delete_when_empty, {}), (end_its_consumer, {"auto_delete": True}), (wait, {"arguments": {"x-expires": 2000}}),
    (close, {"exclusive": True})], ids=lambda x: getattr(x, "__name__", ""))
def test_dead_letters_stay(broker, connect, act, declared):
    name = f"left-{act.__name__}"
    channel = connect().channel()
    channel.queue_declare(name, durable="exclusive" not in declared, **declared)
    letter = kill(broker, channel, name)
    act(channel, name)
    wait_until(lambda: is_left(broker, name))
    assert [x["id"] for x in broker.letters(name)] == [letter]
    assert seen(broker, name)["amqp"] is None
    other = connect().channel()
    with pytest.raises(pika.exceptions.ChannelClosedByBroker) as e:
        other.queue_declare(name, passive=True)
    assert e.value.reply_code == 404


def test_what_waited_goes_and_nothing_is_routed_there(broker, channel, queue):
    letter = kill(broker, channel, queue)
    for _ in range(3):
        channel.basic_publish("", queue, "x")
    assert channel.queue_delete(queue).method.message_count == 3
    with pytest.raises(pika.exceptions.UnroutableError):
        channel.basic_publish("", queue, "x", mandatory=True)
    counts = seen(broker, queue)["counts"]
    assert (counts["pending"], counts["dead"]) == (0, 1)
    assert channel.queue_declare(queue, durable=True, arguments={"x-max-length": 5}).method.message_count == 0
    q = seen(broker, queue)
    assert "deleted_at" not in q and q["amqp"]["arguments"] == {"x-max-length": 5}
    assert [x["id"] for x in broker.letters(queue)] == [letter]


def test_a_letter_that_is_sent_again_brings_the_queue_back(broker, channel, queue):
    letter = kill(broker, channel, queue)
    channel.queue_delete(queue)
    broker.request("POST", f"/queues/{queue}/messages/{letter}/replay", {})
    assert not is_left(broker, queue)
    channel.queue_declare(queue, durable=True, arguments={"x-max-priority": 3})
    assert channel.basic_get(queue, auto_ack=True)[2] == b"worth money"


def test_a_letter_that_goes_home_brings_that_queue_back(broker, channel, queue):
    home, graves = f"{queue}.home", f"{queue}.graves"
    channel.queue_declare(graves, durable=True)
    channel.queue_declare(home, durable=True,
                          arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": graves})
    channel.basic_publish("", home, "goes home")
    channel.basic_reject(channel.basic_get(home)[0].delivery_tag, requeue=False)
    wait_until(lambda: seen(broker, graves)["counts"]["pending"] == 1)
    channel.basic_reject(channel.basic_get(graves)[0].delivery_tag, requeue=False)
    wait_until(lambda: len(broker.letters(graves)) == 1)
    channel.queue_delete(home)
    channel.queue_declare(home, durable=True)
    kill(broker, channel, home)
    channel.queue_delete(home)
    assert is_left(broker, home)
    broker.request("POST", "/redrives", {"queue": graves, "all": True, "home": True})
    wait_until(lambda: not is_left(broker, home))
    assert channel.basic_get(home, auto_ack=True)[2] == b"goes home"


def test_a_redrive_that_sends_nothing_brings_no_queue_back(broker, channel, queue):
    kill(broker, channel, queue, "no JSON")
    channel.queue_delete(queue)
    job = broker.request("POST", "/redrives", {"queue": queue, "all": True,
                                               "patch": [{"op": "set", "path": "payload.a", "value": 1}]})
    wait_until(lambda: broker.request("GET", f"/redrives/{job['id']}")["state"] == "done")
    assert is_left(broker, queue)


def test_it_goes_with_its_last_letter(broker, channel, queue):
    letter = kill(broker, channel, queue)
    channel.queue_delete(queue)
    path = f"/queues/{queue}/messages/{letter}"
    broker.request("POST", f"{path}/discard", {"why": "obsolete"})
    assert seen(broker, queue) is None
    broker.request("POST", f"{path}/undiscard", {})
    assert is_left(broker, queue)
    broker.request("DELETE", f"/queues/{queue}?discard=true")
    assert seen(broker, queue) is None


def test_a_restart_deletes_what_is_not_durable_but_no_letter(tmp_path):
    broker = NixieBroker(tmp_path)
    broker.start()
    connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", broker.amqp_port))
    channel = connection.channel()
    channel.queue_declare("transient", durable=False)
    channel.queue_declare("of-one", exclusive=True)
    kept = [kill(broker, channel, name) for name in ("transient", "of-one")]
    channel.basic_publish("", "transient", "x")
    for _ in range(2):
        broker.kill()
        broker.start()
        assert [x["id"] for name in ("transient", "of-one") for x in broker.letters(name)] == kept
        assert is_left(broker, "of-one") and seen(broker, "transient")["counts"]["pending"] == 0
    broker.stop()
