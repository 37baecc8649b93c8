"""A minimal AMQP 0-9-1 client."""
from __future__ import annotations

import contextlib
import socket
import struct
from typing import Any

from pika import frame, spec  # type: ignore[import]

from growth.workload import Json, batches, payload


class Amqp:
    """One pipelined channel. pika only encodes, because its connections cost more than the server that is measured."""

    def __init__(self, stack: contextlib.ExitStack, port: int, name: str) -> None:
        self.socket = stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=120))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = bytearray()
        self.tags: list[int] = []
        login = [spec.Connection.StartOk({"connection_name": name}, "PLAIN", "\0guest\0guest"),
                 spec.Connection.TuneOk(2047, 131072, 0), spec.Connection.Open()]
        self.socket.sendall(frame.ProtocolHeader().marshal() + b"".join(frame.Method(0, method).marshal() for method in login))
        self.send(spec.Channel.Open())

    def send(self, *items: Any) -> None:
        """Sends methods or encoded frames, and waits until the server has handled them."""
        for batch in batches(items):
            batch += (spec.Exchange.Declare(exchange="amq.direct", type="direct", passive=True),)
            self.socket.sendall(b"".join(item if isinstance(item, bytes) else frame.Method(1, item).marshal() for item in batch))
            while spec.Exchange.DeclareOk.INDEX not in self.read():
                pass

    def read(self) -> list[int]:
        """Returns the numbers of the methods that have arrived, and keeps the tags of deliveries."""
        data, methods = self.socket.recv(65536), []
        assert data, "the server closed the connection"
        self.input += data
        while len(self.input) >= 7 and len(self.input) >= (end := 8 + struct.unpack_from(">I", self.input, 3)[0]):
            if self.input[0] == spec.FRAME_METHOD:
                method = frame.decode_frame(bytes(self.input[:end]))[1].method
                assert not method.NAME.endswith(".Close"), method
                methods.append(method.INDEX)
                if method.NAME == "Basic.Deliver":
                    self.tags.append(method.delivery_tag)
            del self.input[:end]
        return methods

    def consume(self, queue: str, prefetch: int) -> Amqp:
        self.send(spec.Basic.Qos(prefetch_count=prefetch), spec.Basic.Consume(queue=queue))
        return self

    def take(self, count: int) -> list[int]:
        while len(self.tags) < count:
            self.read()
        taken, self.tags = self.tags[:count], self.tags[count:]
        return taken


def declare(queue: str, arguments: Json | None = None) -> Any:
    return spec.Queue.Declare(queue=queue, durable=True, nowait=True, arguments=arguments)


def bind(queue: str, exchange: str, key: str) -> Any:
    return spec.Queue.Bind(queue=queue, exchange=exchange, routing_key=key, nowait=True)


def publish(key: str, exchange: str = "", body: Any = None, **properties: Any) -> bytes:
    body = (body or payload()).encode()
    return bytes(frame.Method(1, spec.Basic.Publish(exchange=exchange, routing_key=key)).marshal()
                 + frame.Header(1, len(body), spec.BasicProperties(**properties)).marshal() + frame.Body(1, body).marshal())


def reject(tag: int) -> Any:
    return spec.Basic.Reject(tag, requeue=False)
