"""An application retries through a delay queue that ends in a relay (src/engine/redrive/README.md#relays)."""
import pika
import pytest

from lib.error_queues import Lot, leads_to, shop  # noqa: F401
from lib.jobs import counts
from lib.observe import eventually


class Application(Lot):
    """Its copy for the delay queue shows no failure, because it wraps the headers, as amqplib-retry does."""

    def __init__(self, shop):  # noqa: F811
        super().__init__(shop)
        self.retries = 0
        self.lot.put(error_queue=True)
        self.channel.queue_declare("delayed", durable=True, arguments=leads_to("relay"))
        self.channel.queue_declare("relay", durable=True)
        shop.publish(None, "work")
        self.retry()
        self.move("work", "lot")

    def delay(self, ms=1):
        method, _, body = self.get("work")
        self.retries += 1
        properties = pika.BasicProperties(expiration=str(ms), headers={"original": {"count": self.retries}})
        self.channel.basic_publish("", "delayed", body, properties)
        self.acknowledge(method)

    def relay(self, counter="x-retries"):
        method, properties, body = self.get("relay")
        self.shop.publish({counter: properties.headers["original"]["count"]}, "work", body)
        self.acknowledge(method)

    def retry(self, counter="x-retries"):
        self.delay()
        self.relay(counter)

    def acknowledge(self, method):
        self.channel.basic_ack(method.delivery_tag)
        self.channel.queue_declare("work", passive=True)


def outcome(job):
    return counts(job(), "succeeded", "died_again", "open")


@pytest.mark.parametrize("counter", ["x-retries", "unknown"])
def test_a_success_after_relayed_retries_is_a_success(shop, counter):  # noqa: F811
    app = Application(shop)
    job = shop.redrive("work")
    for _ in range(2):
        app.retry(counter)
        assert outcome(job) == (0, 0, 1)
    app.take("work")
    eventually(lambda: outcome(job) == (1, 0, 0))
    assert app.work.letters() == []


@pytest.mark.parametrize("restarts", [False, True])
def test_a_letter_that_is_parked_after_relayed_retries_has_died_again(shop, restarts):  # noqa: F811
    app = Application(shop)
    job = shop.redrive("work")
    for _ in range(7):
        app.retry()
    app.delay()
    if restarts:
        app.restart_server()
    app.relay()
    app.move("work", "lot")
    assert outcome(job) == (0, 1, 0)
    assert [letter["death"]["redrive_count"] for letter in app.work.letters()] == [1]


def test_an_acknowledgement_in_the_relay_proves_no_success(shop):  # noqa: F811
    app = Application(shop)
    job = shop.redrive("work")
    app.delay()
    app.take("relay")
    eventually(lambda: job().get("unverified") == 1)
    assert outcome(job) == (0, 0, 0) and "suspected_failure" not in job()


def test_a_job_does_not_await_a_long_delay(shop):  # noqa: F811
    app = Application(shop)
    job = shop.redrive("work")
    app.delay(16 * 60 * 1000)
    assert (outcome(job), job()["unverified"]) == ((0, 0, 0), 1)


def test_an_equal_message_in_the_relay_does_not_hide_the_origin(shop):  # noqa: F811
    app = Application(shop)
    for _ in range(2):
        shop.publish(None, "work")
    app.delay()
    app.get("relay")
    app.move("work", "lot")
    assert len(app.work.letters()) == 2


def test_a_retry_that_a_delay_returns_is_not_with_a_relay(shop):  # noqa: F811
    app = Application(shop)
    app.channel.queue_declare("short", durable=True, arguments=leads_to("work", **{"x-message-ttl": 1}))
    job = shop.redrive("work")
    app.move("work", "short", {"x-retries": 9})
    app.take("work")
    eventually(lambda: outcome(job) == (1, 0, 0))
