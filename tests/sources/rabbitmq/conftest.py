import contextlib
import itertools
import json
import urllib.request

import pika
import pytest

from lib import token_servers
from lib.collector import Collector, certificate
from lib.observe import eventually
from lib.rabbitmq import RabbitMQ, free_port

names = itertools.count()
CONFIG = """
max_message_size = 1000000
management.tcp.ip = 127.0.0.1
management.tcp.port = {server.management_port}
management_agent.disable_metrics_collector = {is_quiet}
listeners.ssl.1 = 127.0.0.1:{server.tls_port}
ssl_options.certfile = {server.dir}/server.crt
ssl_options.keyfile = {server.dir}/server.key
auth_backends.1 = internal
auth_backends.2 = rabbit_auth_backend_oauth2
"""
OAUTH2_CONFIG = """
[{rabbitmq_auth_backend_oauth2, [{resource_server_id, <<"rabbitmq">>}, {key_config, [{signing_keys, #{<<"test">> =>
    {map, #{<<"kty">> => <<"oct">>, <<"alg">> => <<"HS256">>, <<"k">> => <<"KEY">>}}}}]}]}].
"""


class QuietRabbitMQ(RabbitMQ):
    def environment(self):
        """Idle schedulers sleep instead of spinning."""
        variables = super().environment()
        variables["RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS"] += " +S 2 +sbwt none +sbwtdcpu none +sbwtdio none"
        variables["RABBITMQ_ADVANCED_CONFIG_FILE"] = f"{self.dir}/advanced.config"
        return variables

    def await_port(self, process, port, seconds):
        super().await_port(process, port, 240)

    def manage(self, path, method="PUT", **body):
        headers = {"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q=", "Content-Type": "application/json"}  # guest:guest
        request = urllib.request.Request(f"http://127.0.0.1:{self.management_port}/api/{path}", json.dumps(body).encode(), headers,
                                         method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=120) as reply:
            return json.loads(reply.read() or "null")


class Broker:
    """A quorum queue `work` that dead-letters to the quorum queue `dlq`. A message that is returned to `work` dies."""

    def __init__(self, server):
        self.server, self.queues = server, []
        self.url = f"amqp://nixie@127.0.0.1:{server.amqp_port}"
        self.secrets = {"rabbit": "a-dummy-password"}
        self.options = {"password": "rabbit", "management-url": f"http://127.0.0.1:{server.management_port}"}
        self.connect()
        name = f"q{next(names)}-work"
        self.dlq = self.declare(name + "-dlq", queue_type="quorum")
        self.work = self.declare(name, self.dlq, queue_type="quorum", delivery_limit=0)

    def connect(self):
        self.connection = pika.BlockingConnection(
            pika.ConnectionParameters("127.0.0.1", self.server.amqp_port, heartbeat=0, socket_timeout=120, stack_timeout=120))
        self.channel = self.connection.channel()
        self.channel.tx_select()

    def permit_exchanges(self):
        """Changes to a user who may also declare and bind Nixie's own exchanges and queues."""
        self.url = self.url.replace("nixie@", "binder@")

    def restart(self):
        self.server.start()
        self.connect()

    def declare(self, name, dlq=None, **arguments):
        arguments.update({"dead_letter_exchange": "", "dead_letter_routing_key": dlq} if dlq else {})
        self.channel.queue_declare(name, durable=True, arguments={"x-" + k.replace("_", "-"): v for k, v in arguments.items()})
        self.queues.append(name)
        return name

    def delete(self, queue):
        self.channel.queue_delete(queue)

    def depth(self, queue):
        return self.channel.queue_declare(queue, passive=True).method.message_count

    def put(self, key, bodies, exchange="", **properties):
        for body in bodies:
            self.channel.basic_publish(exchange, key, body, pika.BasicProperties(**{"delivery_mode": 2, **properties}))
        self.channel.tx_commit()

    def receive(self, queue, count):
        """Returns (method, properties, body) of each, without acknowledging."""
        messages = []
        for message in itertools.islice(self.channel.consume(queue, inactivity_timeout=120), count):
            assert message[0], f"only {len(messages)} of {count} messages arrived"
            messages.append(message)
        self.channel.cancel()
        return messages

    def take(self, queue, count):
        return [body.decode() for _, _, body in self.receive(queue, count)]

    def consume(self, queue, count):
        """Gets and acknowledges one at a time, and returns the bodies."""
        bodies = [self.channel.basic_get(queue, auto_ack=True)[2] for _ in range(count)]
        assert None not in bodies, "the queue is empty"
        return bodies

    def fail(self, count, queue=None):
        for method, _, _ in self.receive(queue or self.work, count):
            self.channel.basic_reject(method.delivery_tag, requeue=False)
        self.channel.tx_commit()

    def was_never_delivered(self, queue):
        eventually(lambda: self.depth(queue))
        return not any(method.redelivered for method, _, _ in self.receive(queue, self.depth(queue)))


@contextlib.contextmanager
def running_server(folder, has_statistics, settings=""):
    server = QuietRabbitMQ(folder)
    server.management_port, server.tls_port = free_port(), free_port()
    certificate(server.dir, "server")
    (server.dir / "enabled_plugins").write_text("[rabbitmq_management, rabbitmq_auth_backend_oauth2].\n")
    (server.dir / "advanced.config").write_text(OAUTH2_CONFIG.replace("KEY", token_servers.encode(token_servers.KEY)))
    with (server.dir / "rabbitmq.conf").open("a") as config:
        config.write(CONFIG.format(server=server, is_quiet=json.dumps(not has_statistics)) + settings)
    with server:
        server.manage("users/nixie", password="a-dummy-password", tags="management")
        server.manage("permissions/%2F/nixie", configure="^$", write=r"^amq\.default$", read="^(?!forbidden)")
        server.manage("users/binder", password="a-dummy-password", tags="management")
        server.manage("permissions/%2F/binder", configure=r"^nixie\.", write=r"^(amq\.default$|nixie\.|q)", read=".*")
        yield server


@pytest.fixture(scope="session")
def rabbitmq(tmp_path_factory):
    """Without statistics, because every sample would wait for them."""
    with running_server(tmp_path_factory.mktemp("rabbitmq"), False) as server:
        yield server


@pytest.fixture(scope="module")
def rabbitmq_with_statistics(tmp_path_factory):
    with running_server(tmp_path_factory.mktemp("rabbitmq"), True) as server:
        yield server


@pytest.fixture
def broker(rabbitmq):
    made = Broker(rabbitmq)
    yield made
    for queue in made.queues:
        made.delete(queue)
    made.connection.close()


@pytest.fixture
def nixie(broker, start, tmp_path):
    return Collector(start, tmp_path, broker)
