"""AMQP consumers that republish their failures to an error queue or a parking lot."""
import json

import pika
import pytest

from lib.access import GUEST, SERVER_TOKEN
from lib.client import Client
from lib.jobs import Jobs
from lib.observe import eventually
from lib.server import Server, run
from lib.storage import server_env

JAVA = """org.springframework.amqp.rabbit.support.ListenerExecutionFailedException: Listener method 'handle' threw exception
\tat org.springframework.amqp.rabbit.listener.adapter.InvocableHandler.invoke(InvocableHandler.java:200)
Caused by: java.lang.IllegalStateException: %s
\tat com.acme.Orders.charge(Orders.java:41)
\t... 12 more
"""


def spring(exchange, key, error="no stock"):
    return {"x-exception-message": error, "x-exception-stacktrace": JAVA % error, "x-original-exchange": exchange,
            "x-original-routingKey": key}


class Shop:
    """The queues orders and audit, both bound to the fan-out exchange events, and the error queue errors."""

    def __init__(self, server):
        self.server, self.api = server, Client(server, token=SERVER_TOKEN)
        self.env, self.connections = {**server_env(server), "NIXIE_TOKEN": SERVER_TOKEN}, []
        self.channel = self.connect("guest", "guest")
        self.channel.exchange_declare("events", "fanout", durable=True)
        for name in "orders", "audit":
            self.channel.queue_declare(name, durable=True)
            self.channel.queue_bind(name, "events")
        self.orders, self.audit, self.errors = map(self.api.queue, ("orders", "audit", "errors"))
        self.errors.put(error_queue=True)

    def connect(self, user, password, vhost="/"):
        self.connections.append(pika.BlockingConnection(pika.ConnectionParameters(
            self.server.host, self.server.amqp_port, vhost, pika.PlainCredentials(user, password), heartbeat=0)))
        channel = self.connections[-1].channel()
        channel.confirm_delivery()
        return channel

    def publish(self, headers, queue="errors", body=b"order", exchange=""):
        self.channel.basic_publish(exchange, queue, body, pika.BasicProperties(headers=headers))

    def redrive(self, queue="orders", **fields):
        jobs = Jobs(self.api)
        job = jobs.read_sent(jobs.redrive(queue=queue, **fields))
        return lambda: jobs.read(job)

    def receive(self, queue="orders"):
        method, properties, body = self.channel.basic_get(queue)
        return method, properties.headers, body


@pytest.fixture
def shop(tmp_path):
    flags = "--token", SERVER_TOKEN, *GUEST, "--segment-bytes", "2M", "--payload-max", "900K"
    with Server(tmp_path / "data", *flags, test_clock=False, amqp="127.0.0.1:0") as server:
        shop = Shop(server)
        yield shop
        shop.api.check_conservation()
        for connection in shop.connections:
            connection.close()
        verified = run("backup", tmp_path / "backup", env=shop.env)  # replays the log, and checks the invariants of the state
        assert verified.returncode == 0, verified


def leads_to(queue, **arguments):
    return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue, **arguments}


class Lot:
    """The queue `work`, whose rejected messages return by way of `wait`, and a parking lot `lot` that is not declared."""

    def __init__(self, shop):  # noqa: F811
        self.shop, self.channel = shop, shop.channel
        self.channel.queue_declare("work", durable=True, arguments=leads_to("wait"))
        self.channel.queue_declare("wait", durable=True, arguments=leads_to("work", **{"x-message-ttl": 1}))
        self.channel.queue_declare("lot", durable=True)
        self.work, self.lot = shop.api.queue("work"), shop.api.queue("lot")

    def get(self, queue, auto_ack=False):
        received = []
        eventually(lambda: received.append(self.channel.basic_get(queue, auto_ack)) or received[-1][0])
        return received[-1]

    def take(self, queue):
        """Returns the next message, which it has acknowledged."""
        delivery = self.get(queue)
        self.channel.basic_ack(delivery[0].delivery_tag)
        self.channel.queue_declare(queue, passive=True)  # the acknowledgement has arrived
        return delivery

    def move(self, source, to, headers=None, acks_first=False):
        """Returns the message as it was delivered."""
        method, properties, body = self.take(source) if acks_first else self.get(source)
        self.shop.publish({**(properties.headers or {}), **(headers or {})}, to, body)
        if not acks_first:
            self.channel.basic_ack(method.delivery_tag)
        self.channel.queue_declare(to, passive=True)  # the acknowledgement has arrived
        return method, properties, body

    def reject(self, queue):
        self.channel.basic_reject(self.get(queue)[0].delivery_tag, requeue=False)

    def restart_server(self):
        shop = self.shop  # noqa: F811
        while shop.connections:
            shop.connections.pop().close()
        shop.api.close()
        shop.server.restart()
        shop.env["NIXIE_SERVER"] = f"127.0.0.1:{shop.server.port}"
        self.channel = shop.channel = shop.connect("guest", "guest")

    def cli(self, *arguments):
        return run(*arguments, env=self.shop.env)

    def plan(self, queue, *options):
        plan = json.loads(self.cli("redrive", queue, "--all", "--dry-run", *options).stdout)
        return {warning["code"]: warning["message"] for warning in plan["warnings"]}

    def findings(self):
        return {(f["code"], f["queue"]): f["fix"] for f in self.shop.api.get("/doctor").json["findings"] if f["code"] in ("D170", "D171")}
