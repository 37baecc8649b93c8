"""A dead letter that several queues are to have goes to all of them in one transaction, or stays."""
import pika
import pytest

from lib.brokers import NixieBroker

KIB = 1024


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with NixieBroker(tmp_path_factory.mktemp("copies"), "--segment-bytes", "1M", "--payload-max", "256K") as b:
        yield b


@pytest.mark.parametrize("copies, stays", [(2, 0), (3, 0), (40, 0), (100, 1)])
def test_all_get_it_or_none(broker, channel, queue, copies, stays):
    graves = [f"{queue}.{i}" for i in range(copies)]
    channel.exchange_declare(queue, "fanout", durable=True)
    for name in graves:
        channel.queue_declare(name, durable=True)
        channel.queue_bind(name, queue)
    channel.queue_declare(queue + ".work", durable=True, arguments={"x-dead-letter-exchange": queue})
    channel.basic_publish("", queue + ".work", b"x" * 256 * KIB)
    channel.basic_reject(channel.basic_get(queue + ".work")[0].delivery_tag, requeue=False)
    channel.basic_get(queue + ".work")  # an answer: the reject is done
    assert broker.counts(queue + ".work")["counts"]["dead"] == stays
    assert [broker.counts(name)["counts"]["ready"] for name in graves] == [1 - stays] * copies


def test_a_large_body_is_stored_once_and_streamed_to_each_queue(tmp_path):
    """Eight copies would not fit the segment."""
    body = bytes(range(251)) * (12 * KIB)
    names = [f"q{i}" for i in range(8)]
    with NixieBroker(tmp_path, "--segment-bytes", "8M") as broker, pika.BlockingConnection(pika.ConnectionParameters(
            "127.0.0.1", broker.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for name in names:
            channel.queue_declare(name, durable=True)
            channel.queue_bind(name, "amq.fanout")
        channel.basic_publish("amq.fanout", "", body)
        assert len(list((tmp_path / "data").glob("segment-*"))) == 1
        assert all(channel.basic_get(name, auto_ack=True)[2] == body for name in names)


def test_a_rejection_in_a_transaction_reaches_filtered_subscriptions(broker, channel, queue):
    """Only the commit knows which filters match, so it cannot reserve room for the copies."""
    channel.exchange_declare(queue, "fanout", durable=True)
    channel.queue_declare(queue + ".dead", durable=True)
    broker.request("PUT", f"/topics/{queue}/subscriptions/{queue}.dead",
                   {"filter": 'attributes.CloudPubSubDeadLetterSourceSubscriptionProject = "default"'})
    channel.queue_declare(queue + ".work", durable=True, arguments={"x-dead-letter-exchange": queue})
    channel = channel.connection.channel()  # without confirms, which exclude transactions
    channel.basic_publish("", queue + ".work", b"y")
    tag = channel.basic_get(queue + ".work")[0].delivery_tag
    channel.tx_select()
    channel.basic_reject(tag, requeue=False)
    channel.tx_commit()
    assert next(channel.consume(queue + ".dead", inactivity_timeout=10))[2] == b"y"
