"""An application retries a failed message itself, and then parks it (src/engine/redrive/README.md#an-applications-own-retries)."""
import itertools
import time

import pika
import pytest

from lib.error_queues import Lot, leads_to, shop, spring  # noqa: F401
from lib.jobs import counts
from lib.observe import eventually

ROUTES = ["delay", "listener", "listener after a copy"]


class Application(Lot):
    """Retries through a delay queue, or through a listener on a DLQ, which gets the message by a rejection or as a copy."""

    def __init__(self, shop, route):  # noqa: F811
        super().__init__(shop)
        self.route, self.retries = route, 0
        self.name = "work" if route == "delay" else "listened"
        self.queue = shop.api.queue(self.name)
        self.lot.put(error_queue=True)
        self.channel.queue_declare("listened", durable=True, arguments=leads_to("dlq"))
        self.channel.queue_declare("dlq", durable=True)
        self.attach_listener()
        shop.publish(None, self.name)
        self.retry()
        self.park()

    def attach_listener(self):
        self.listener = self.shop.connect("guest", "guest")
        deliveries = self.listener.consume("dlq", inactivity_timeout=0.05)
        self.deliveries = itertools.chain([next(deliveries)], deliveries)

    def fail(self):
        if self.route == "listener after a copy":
            self.move(self.name, "dlq", spring("", self.name))
        else:
            self.reject(self.name)

    def receive(self):
        received = []
        eventually(lambda: received.append(next(self.deliveries)) or received[-1][0])
        return received[-1]

    def listen(self, to):
        """The listener publishes the next message to that queue, if any, and acknowledges it."""
        method, properties, body = self.receive()
        if to:
            self.retries += 1
            properties.headers["x-retries"] = self.retries
            self.listener.basic_publish("", to, body, properties)
        self.listener.basic_ack(method.delivery_tag)
        self.listener.queue_declare("dlq", passive=True)

    def retry(self):
        self.fail()
        if self.route != "delay":
            self.listen(self.name)

    def park(self):
        if self.route == "delay":
            self.move(self.name, "lot")
        else:
            self.fail()
            self.listen("lot")


def outcome(job):
    return counts(job(), "succeeded", "died_again", "open")


@pytest.mark.parametrize("route", ROUTES)
def test_a_success_after_retries_is_a_success(shop, route):  # noqa: F811
    app = Application(shop, route)
    job = shop.redrive(app.name)
    for _ in range(2):
        app.retry()
        assert outcome(job) == (0, 0, 1)
    app.take(app.name)
    eventually(lambda: outcome(job) == (1, 0, 0))
    assert shop.api.letters() == []


@pytest.mark.parametrize("route", ROUTES)
def test_a_letter_that_is_parked_again_has_died_again_and_keeps_its_redrive_count(shop, route):  # noqa: F811
    app = Application(shop, route)
    for count in 1, 2:
        job = shop.redrive(app.name)
        app.retry()
        app.retry()
        app.park()
        assert outcome(job) == (0, 1, 0) and not job().get("new_since")
        assert [(letter["queue"], letter["redrive_count"]) for letter in app.queue.letters()] == [("lot", count)]


@pytest.mark.parametrize("route", ROUTES[1:])
def test_a_letter_that_the_listener_drops_has_died_again(shop, route):  # noqa: F811
    app = Application(shop, route)
    job = shop.redrive(app.name)
    app.fail()
    app.listen(None)
    assert outcome(job) == (0, 1, 0)


@pytest.mark.parametrize("route", ROUTES[1:])
def test_without_a_listener_since_the_start_the_first_failure_counts(shop, route):  # noqa: F811
    app = Application(shop, route)
    app.restart_server()
    job = shop.redrive(app.name)
    app.fail()
    eventually(lambda: outcome(job) == (0, 1, 0))
    assert [letter["queue"] for letter in app.queue.letters()] == ["dlq"]


@pytest.mark.parametrize("route", ROUTES[1:])
def test_the_letter_of_a_listener_that_has_stopped_is_listed_and_can_be_redriven(shop, route):  # noqa: F811
    app = Application(shop, route)
    first = shop.redrive(app.name)
    app.fail()
    app.receive()
    app.listener.close()
    eventually(lambda: [letter["queue"] for letter in app.queue.letters()] == ["dlq"])
    assert outcome(first) == (0, 0, 1)
    second = shop.redrive(app.name)
    app.take(app.name)
    eventually(lambda: (outcome(first), outcome(second)) == ((0, 1, 0), (1, 0, 0)))


def test_a_failure_that_names_another_origin_counts_at_once(shop):  # noqa: F811
    app = Application(shop, "listener")
    job = shop.redrive(app.name)
    app.move(app.name, "dlq", spring("", "audit"))
    assert outcome(job) == (0, 1, 0)


def test_an_audit_record_with_the_headers_of_an_earlier_failure_is_a_success(shop):  # noqa: F811
    app = Application(shop, "listener after a copy")
    job = shop.redrive(app.name)
    app.retry()
    app.move(app.name, "audit", {"NServiceBus.ProcessingEnded": "now"})
    assert outcome(job) == (1, 0, 0)


def test_a_replayed_letter_keeps_its_redrive_count(shop):  # noqa: F811
    app = Application(shop, "listener after a copy")
    assert app.cli("redrive", app.name, app.queue.letters()[0]["id"]).returncode == 0
    app.park()
    assert [letter["redrive_count"] for letter in app.queue.letters()] == [1]


def test_the_option_that_the_plan_prints_is_enough(shop):  # noqa: F811
    app = Application(shop, "listener")
    assert app.plan(app.name)["retry_counter"].endswith("with --remove header.x-retries --clear-deaths")
    assert "retry_counter" not in app.plan(app.name, "--remove", "header.x-retries", "--clear-deaths")


@pytest.mark.parametrize("route", ROUTES)
def test_the_cause_of_a_parked_letter_does_not_count_its_retries(shop, route):  # noqa: F811
    [cause] = Application(shop, route).queue.groups()
    assert (cause["count"], cause["total"], cause.get("regressed_at")) == (1, 1, None)


@pytest.mark.parametrize("route", ROUTES[1:])
@pytest.mark.parametrize("is_job", [True, False], ids=["late listener", "replay"])
def test_a_listeners_retry_keeps_the_redrive_count_outside_a_job(shop, route, is_job):  # noqa: F811
    app = Application(shop, route)
    for count in 1, 2:
        app.listener.close()
        if is_job:
            shop.redrive(app.name)
        else:
            assert app.cli("redrive", app.name, app.queue.letters()[0]["id"]).returncode == 0
        app.fail()
        app.attach_listener()
        app.listen(app.name)
        app.retry()
        app.park()
        assert [(letter["queue"], letter["redrive_count"]) for letter in app.queue.letters()] == [("lot", count)]


def test_the_plan_prints_every_counter(shop):  # noqa: F811
    app = Application(shop, "listener")
    shop.redrive(app.name)
    app.fail()
    _, properties, body = app.receive()
    shop.publish({**properties.headers, "retry-count": 1}, "lot", body)
    options = app.plan(app.name)["retry_counter"].partition("reset it with")[2].split()
    assert sorted(options) == ["--clear-deaths", "--remove", "--remove", "header.retry-count", "header.x-retries"]


class Subscriber:
    """One of two services that get the same event, with a parking lot of its own."""

    def __init__(self, shop, name, channel):  # noqa: F811
        self.name, self.channel, self.queue = name, channel, shop.api.queue(name)
        channel.queue_declare(name, durable=True, arguments=leads_to(f"{name}.wait"))
        channel.queue_declare(f"{name}.wait", durable=True, arguments=leads_to(name, **{"x-message-ttl": 1}))
        channel.queue_declare(f"{name}.lot", durable=True)
        shop.api.queue(f"{name}.lot").put(error_queue=True)
        shop.publish(None, name)

    def get(self):
        received = []
        eventually(lambda: received.append(self.channel.basic_get(self.name)) or received[-1][0])
        return received[-1]

    def park(self, delivery):
        method, properties, body = delivery
        self.channel.basic_publish("", f"{self.name}.lot", body, properties)
        self.acknowledge(method)

    def acknowledge(self, method):
        self.channel.basic_ack(method.delivery_tag)
        self.channel.queue_declare(self.name, passive=True)


@pytest.mark.parametrize("is_redriven", [False, True], ids=["live", "redriven too"])
@pytest.mark.parametrize("evidence", ["x-death", "connection"])
def test_the_failure_of_one_subscriber_is_not_that_of_another(shop, evidence, is_redriven):  # noqa: F811
    billing = Subscriber(shop, "billing", shop.channel)
    shipping = Subscriber(shop, "shipping", shop.channel if evidence == "x-death" else shop.connect("guest", "guest"))
    if evidence == "x-death":
        for service in billing, shipping:
            service.channel.basic_reject(service.get()[0].delivery_tag, requeue=False)
    billing.park(billing.get())
    if is_redriven:
        shipping.park(shipping.get())
    jobs = [shop.redrive(service.name) for service in (billing, shipping)[:1 + is_redriven]]
    held = billing.get()
    shipping.park(shipping.get())
    billing.acknowledge(held[0])
    eventually(lambda: [outcome(job) for job in jobs] == [(1, 0, 0), (0, 1, 0)][:len(jobs)])
    assert billing.queue.letters() == [] and [letter["queue"] for letter in shipping.queue.letters()] == ["shipping.lot"]


def subscribers_of(shop, kind="fanout", keys=("event", "event")):  # noqa: F811
    """Billing and shipping, each with its own connection."""
    services = [Subscriber(shop, name, shop.connect("guest", "guest")) for name in ("billing", "shipping")]
    shop.channel.exchange_declare("sales", kind)
    for service, key in zip(services, keys, strict=True):
        shop.channel.queue_bind(service.name, "sales", key)
    return services


@pytest.mark.parametrize("to", ["shipping.wait", "shipping", "shipping.lot"])
@pytest.mark.parametrize("kind", ["fanout", "direct", "topic"])
def test_a_subscriber_that_acknowledges_first_does_not_fail_the_letter_of_another(shop, kind, to):  # noqa: F811
    billing, shipping = subscribers_of(shop, kind)
    billing.park(billing.get())
    job = shop.redrive(billing.name)
    held = billing.get()
    method, properties, body = shipping.get()
    shipping.acknowledge(method)
    properties.headers = {"x-retries": 1}
    shipping.channel.basic_publish("", to, body, properties)
    billing.acknowledge(held[0])
    eventually(lambda: outcome(job) == (1, 0, 0))
    assert billing.queue.letters() == []


@pytest.mark.parametrize(("keys", "letters"), [(("event", "event"), 0), (("invoice", "parcel"), 1)], ids=["same key", "other keys"])
def test_a_live_message_is_not_the_origin_of_another_subscribers_letter(shop, keys, letters):  # noqa: F811
    billing, shipping = subscribers_of(shop, "direct", keys)
    billing.get()
    method, properties, body = shipping.get()
    shipping.acknowledge(method)
    shipping.channel.basic_publish("", "shipping.lot", body, properties)
    assert (len(billing.queue.letters()), len(shop.api.queue("shipping.lot").letters())) == (letters, 1)


@pytest.mark.parametrize(("to", "expected"), [("billing.lot", (0, 1, 0)), ("nowhere", (0, 0, 1)), ("billing.wait", (0, 0, 1))])
def test_a_failure_counts_although_another_subscribers_connection_publishes_it(shop, to, expected):  # noqa: F811
    """A retry that reaches no queue is a rejection, which this queue retries."""
    billing, shipping = subscribers_of(shop)
    billing.park(billing.get())
    shipping.acknowledge(shipping.get()[0])
    job = shop.redrive(billing.name)
    method, properties, body = billing.get()
    properties.headers = {"x-retries": 1}
    shipping.channel.basic_publish("", to, body, properties)
    billing.acknowledge(method)
    assert outcome(job) == expected


@pytest.mark.parametrize(("headers", "expected"), [(None, (1, 0, 0)), ({"x-retries": 1}, (0, 1, 0))], ids=["new message", "retry"])
def test_only_a_retry_revokes_the_success_of_a_finished_job(shop, headers, expected):  # noqa: F811
    app = Application(shop, "delay")
    job = shop.redrive(app.name)
    app.take(app.name)
    eventually(lambda: job()["state"] == "done")
    shop.publish(headers, app.name)
    app.park()
    assert (outcome(job), len(app.queue.letters())) == (expected, 1)


@pytest.mark.parametrize("route", ROUTES[1:])
def test_a_job_awaits_a_listener_that_starts_after_the_worker(shop, route):  # noqa: F811
    app = Application(shop, route)
    shop.connections.pop().close()
    job = shop.redrive(app.name)
    app.fail()
    eventually(app.queue.letters)
    app.attach_listener()
    app.listen(app.name)
    app.take(app.name)
    eventually(lambda: outcome(job) == (1, 0, 0))


@pytest.mark.parametrize("label", ["header", "wrapped header", "message id"])
@pytest.mark.parametrize("letter_fails", [False, True])
def test_a_live_message_with_equal_content_does_not_take_the_letters_place(shop, letter_fails, label):  # noqa: F811
    def send(channel, queue, order, **headers):
        labels = {"header": {"order": order}, "wrapped header": {"context": {"order": order}}}.get(label, {})
        properties = pika.BasicProperties(headers=labels | headers, message_id=None if labels else order)
        channel.basic_publish("", queue, b"sync", properties)

    def finish(delivery):
        app.channel.basic_ack(delivery[0].delivery_tag)
        app.channel.queue_declare("work", passive=True)

    app, producer = Lot(shop), shop.connect("guest", "guest")
    app.lot.put(error_queue=True)
    send(producer, "work", "old")
    first = app.get("work")
    send(app.channel, "lot", "old")
    finish(first)
    job = shop.redrive("work")
    letter = app.get("work")
    send(producer, "work", "new")
    live = app.get("work")
    send(app.channel, "work", "new", retries=1)
    if letter_fails:
        send(app.channel, "lot", "old")
    finish(letter)
    finish(live)
    assert outcome(job) == ((0, 1, 0) if letter_fails else (1, 0, 0))


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("to", ["shipping.wait", "shipping.lot"])
def test_the_route_tells_subscribers_apart_that_publish_on_another_connection(shop, to, restarts):  # noqa: F811
    app = Lot(shop)
    billing, shipping = (Subscriber(shop, name, shop.channel) for name in ("billing", "shipping"))
    billing.park(billing.get())
    if restarts:
        app.restart_server()
        billing.channel = shipping.channel = shop.channel
        shipping.channel.queue_purge("shipping")
        shop.publish(None, "shipping")
    job = shop.redrive(billing.name)
    held, (method, _, body) = billing.get(), shipping.get()
    shop.connect("guest", "guest").basic_publish("", to, body, pika.BasicProperties(headers={"x-retries": 1}))
    shipping.acknowledge(method)
    billing.acknowledge(held[0])
    assert outcome(job) == (1, 0, 0)
    assert (billing.queue.letters(), len(shipping.queue.letters())) == ([], int(to == "shipping.lot"))


def test_a_listeners_retry_is_not_that_of_an_equal_message_in_the_work_queue(shop):  # noqa: F811
    app = Application(shop, "listener")
    shop.publish(None, app.name)
    app.park()
    job = shop.redrive(app.name)
    held = app.get(app.name)
    app.retry()
    app.channel.basic_ack(held[0].delivery_tag)
    app.take(app.name)
    eventually(lambda: outcome(job) == (2, 0, 0))


@pytest.mark.parametrize("route", ROUTES[:2])
def test_a_restart_between_retries_is_no_death(shop, route):  # noqa: F811
    app = Application(shop, route)
    job = shop.redrive(app.name)
    app.retry()
    app.restart_server()
    app.attach_listener()
    app.retry()
    app.take(app.name)
    eventually(lambda: outcome(job) == (1, 0, 0))


@pytest.mark.parametrize("is_parked", [False, True])
def test_a_job_awaits_retries_that_follow_their_acknowledgement(shop, is_parked):  # noqa: F811
    app = Application(shop, "delay")
    shop.publish(None, app.name, b"another")
    app.park()
    job = shop.redrive(app.name)
    held = app.get(app.name)  # keeps the job open, however late the copy is
    app.move(app.name, "wait", {"x-retry": 1}, acks_first=True)
    app.channel.basic_ack(held[0].delivery_tag)
    eventually(lambda: "retrying letters" in (job().get("waiting_for") or ""))
    time.sleep(1)
    assert job()["state"] != "done"
    if is_parked:
        app.move(app.name, "lot")
    else:
        app.take(app.name)
    eventually(lambda: job()["state"] == "done")
    assert outcome(job) == (2 - is_parked, is_parked, 0)
    assert [letter["redrive_count"] for letter in app.queue.letters()] == [1] * is_parked


@pytest.mark.parametrize("subscribers", [("audit", "work"), ("work", "audit")])
def test_other_subscribers_of_the_retries_are_no_part_of_the_job(shop, subscribers):  # noqa: F811
    app = Application(shop, "delay")
    app.channel.queue_delete("wait")
    app.channel.queue_declare("wait", durable=True, arguments={"x-dead-letter-exchange": "amq.fanout", "x-message-ttl": 1})
    for name in subscribers:
        app.channel.queue_bind(name, "amq.fanout")
    job = shop.redrive(app.name)
    app.retry()
    app.retry()
    app.take(app.name)
    eventually(lambda: outcome(job) == (1, 0, 0))
    assert shop.audit.counts()["pending"] == 2


def test_a_redrive_restores_the_address_of_a_letter_without_x_death(shop):  # noqa: F811
    lot = Lot(shop)
    lot.channel.queue_bind("orders", "amq.topic", "order.*")
    shop.publish(None, "order.created", exchange="amq.topic")
    for options in {}, {"clear_deaths": True}, {}:
        lot.move("orders", "errors")
        shop.redrive(**options)
        method, _, _ = lot.get("orders")
        assert (method.exchange, method.routing_key) == ("amq.topic", "order.created")
        lot.channel.basic_nack(method.delivery_tag)


def test_a_retry_that_reaches_no_queue_leaves_a_dead_letter(shop):  # noqa: F811
    lot = Lot(shop)
    shop.publish(None, "orders")
    lot.move("orders", "errors")
    job = shop.redrive()
    method, _, body = lot.get("orders")
    shop.publish({"x-retry-count": 1}, method.routing_key, body, "amq.direct")
    lot.channel.basic_ack(method.delivery_tag)
    eventually(lambda: outcome(job) == (0, 1, 0))
    assert [(cause["title"], cause["count"]) for cause in shop.orders.groups()] == [("its retry reached no queue", 1)]
