"""A second Nixie as the Service Bus namespace of a source, and a relay that lets a test intervene."""
import contextlib
import itertools
import socket
import socketserver
import threading

from lib.client import Client, encode
from lib.collector import Collector
from lib.observe import eventually
from lib.servicebus import Connection, create_queue

KEY = "a+b/c="
FLAGS = ("--servicebus-key", f"Root:{KEY}", "--servicebus-key", "Listen:key:listener", "--amqp-user", "guest:guest",
         "--amqp-user", "listener:secret", "--amqp-permission", "listener / ^$ ^$ .*")
DEAD = "/$DeadLetterQueue"
numbers = itertools.count()


class ServiceBusBroker:
    """Has a new queue `work`, whose dead-letter queue is `dlq`. Locks are short, so that lost completions show soon."""

    def __init__(self, server, token=None):
        self.server, self.token, self.url = server, token, f"servicebus://127.0.0.1:{server.amqp_port}"
        self.secrets = {"bus": f"Endpoint=sb://127.0.0.1/;SharedAccessKeyName=Root;SharedAccessKey={KEY}"}
        self.options = {"tls": "off", "connection-string": "bus"}
        self.with_settings = {"admin-url": f"http://127.0.0.1:{server.port}"}
        self.work = self.declare(f"work-{next(numbers)}")
        self.dlq = self.work + DEAD

    @contextlib.contextmanager
    def queue(self, name):
        with contextlib.closing(Client(self.server, timeout=120, token=self.token)) as client:
            yield client.queue(name.removesuffix(DEAD))

    def connect(self):
        return Connection(self.server, "Root", KEY)

    def declare(self, name, settings=None, **policy):
        with contextlib.closing(Client(self.server, timeout=120, token=self.token)) as client:
            create_queue(client, name, settings, **{"lease_seconds": 2, "max_deliveries": 200, **policy})
        return name

    def subscribe(self, topic, name, *rules, **policy):
        """Creates the topic if necessary, and returns the subscription's path."""
        path = self.declare(f"{topic}/Subscriptions/{name}", **policy)
        with self.queue(path) as queue:
            assert queue.client.put(f"/topics/{topic}", {"type": "fanout"}).status < 300
            assert queue.client.put(f"/topics/{topic}/subscriptions/{encode(path)}", {"rules": list(rules)} if rules else {}).status < 300
        return path

    def dead_letter(self, entity, *messages, reason="Invalid", description=None):
        with self.connect() as amqp:
            amqp.sender(entity).send(*messages)
            receiver = amqp.receiver(entity)
            for _ in messages:
                receiver.receive().dead_letter(reason, description)

    def receive(self, entity):
        with self.connect() as amqp:
            return amqp.receiver(entity, delete=True, confirm=False).receive()

    def delete(self, name):
        with self.queue(name) as queue:
            queue.delete(discard=True)

    def put(self, name, bodies, **members):
        with self.queue(name) as queue:
            queue.batch([{"payload": body, **members} for body in bodies])
        if name.endswith(DEAD):
            self.fail(len(bodies), name)

    def settle(self, name, count, **item):
        """Waits for the messages, and returns them."""
        messages = []
        with self.queue(name) as queue:
            def step():
                if claimed := queue.claim_many(count - len(messages), lease_seconds=600):
                    queue.settle([{"id": m["id"], **item} for m in claimed])
                    messages.extend(claimed)
                return len(messages) == count
            eventually(step, 120)
        return messages

    def fail(self, count, name=None):
        self.settle(name or self.work, count, action="fail", permanent=True)

    def take(self, name, count):
        return [m["payload"] for m in self.settle(name, count, action="succeed")]

    def depth(self, name):
        with self.queue(name) as queue:
            counts = queue.counts()
        return counts["dead"] if name.endswith(DEAD) else counts["pending"] + counts["processing"]

    def restart(self):
        self.server.amqp = f"127.0.0.1:{self.server.amqp_port}"
        self.server.start()


class ServiceBusCollector(Collector):
    def wait(self, **expected):
        """AMQP does not report a backlog."""
        super().wait(**{**expected, "lag": None})

    def notes(self, **members):
        report = self.call("PUT", "/sources/orders?dry_run=true", self.definition(**members))
        return "\n".join(note["message"] for note in report["notes"])

    def warnings(self, **members):
        """Of a redrive's plan, without its notes."""
        return "\n".join(w["message"] for w in self.redrive(dry_run=True, **members)["warnings"] if w["code"] != "broker_note")


class RelayHandler(socketserver.BaseRequestHandler):
    def handle(self):
        target, source = ("127.0.0.1", self.server.target), (self.server.source, 0)
        with contextlib.suppress(OSError), socket.create_connection(target, source_address=source) as broker:
            self.server.streams.append(sent := bytearray())
            threading.Thread(target=self.copy, args=(broker, self.request, lambda data: self.server.from_broker(data)),
                             daemon=True).start()
            self.copy(self.request, broker, lambda data: sent.extend(data) or self.server.to_broker(data))

    @staticmethod
    def copy(source, target, hook):
        with contextlib.suppress(OSError):
            while (data := source.recv(65536)) and (data := hook(data)):
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


class Relay(socketserver.ThreadingTCPServer):
    """The two hooks return the bytes to forward, or None to cut the connection. `streams` has what each client sent."""

    daemon_threads = True

    def __init__(self, target, source="127.0.0.1"):
        super().__init__(("127.0.0.1", 0), RelayHandler)
        self.target, self.source, self.streams = target, source, []
        self.to_broker = self.from_broker = lambda data: data
        self.url = f"servicebus://127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def server_close(self):
        self.shutdown()
        super().server_close()
