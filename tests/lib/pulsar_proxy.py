"""A Pulsar proxy in front of the test broker, whose frames a test can observe, change or drop."""
import collections
import contextlib
import socket
import threading

from lib import pulsar_wire as wire

HIDDEN_BROKER = "127.0.0.1:0"  # no client can connect to it directly


class Proxy:
    def __init__(self, namespace):
        self.broker_port = namespace.broker.port
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"pulsar://127.0.0.1:{self.listener.getsockname()[1]}/{namespace.name}"
        self.sockets = [self.listener]
        self.seen = collections.defaultdict(list)  # command type: bodies
        # Command type: a function from the body and the entry to the bytes to forward instead.
        self.rules = {wire.LOOKUP_REPLY: self.through_proxy, wire.CONNECT: lambda body, _: wire.frame(wire.CONNECT, {**body, 6: None})}
        threading.Thread(target=self._accept, daemon=True).start()

    @staticmethod
    def through_proxy(body, _):
        return wire.frame(wire.LOOKUP_REPLY, {**body, 1: f"pulsar://{HIDDEN_BROKER}", 8: True})

    def drop(self, kind):
        self.rules[kind] = lambda *_: b""

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                pair = [self.listener.accept()[0], socket.create_connection(("127.0.0.1", self.broker_port))]
                self.sockets += pair
                for direction in (pair, pair[::-1]):
                    threading.Thread(target=self._forward, args=direction, daemon=True).start()

    def _forward(self, source, target):
        with contextlib.suppress(OSError), source.makefile("rb") as stream:
            while True:
                kind, encoded, entry = wire.read_frame(stream)
                body, rule = dict(wire.fields(encoded)), self.rules.get(kind)
                self.seen[kind].append(body)
                target.sendall(rule(body, entry) if rule else wire.frame(kind, encoded, entry))
        self._shut_down([source, target])

    @staticmethod
    def _shut_down(sockets):
        for s in sockets:
            with contextlib.suppress(OSError):
                s.shutdown(socket.SHUT_RDWR)

    def disconnect(self):
        self._shut_down(self.sockets[1:])

    def close(self):
        self._shut_down(self.sockets)
        for s in self.sockets:
            s.close()
