"""AMQP 1.0 clients for tests, independent of Nixie's codec: Qpid Proton on a blocking socket, and raw frames."""
import base64
import hmac
import itertools
import socket
import struct
import urllib.parse
import uuid
from decimal import Decimal

import proton
from proton import Data, Delivery, Described, Endpoint, Link, Message, decimal32, decimal64, decimal128, symbol, uint, ulong

TIMEOUT = 30
NEVER = 4_000_000_000  # an expiry, in seconds
numbers = itertools.count(1)


class Refused(Exception):
    def __init__(self, condition, description=""):
        super().__init__(f"{condition}: {description}")
        self.condition, self.description = condition, description


def refusal(condition):
    return Refused(str(condition.name), condition.description) if condition else Refused(None)


def create_queue(client, name, settings=None, **policy):
    """A queue with Service Bus's defaults. `settings` is its member of `protocols`."""
    queue = client.queue(name)
    queue.put(**{"max_retries": 250, "max_deliveries": 10, "backoff": {"kind": "fixed", "base_seconds": 0}, "lease_seconds": 60,
                 "protocols": {"servicebus": settings or {}}, **policy})
    return queue


def sas(name, key, path="", expiry=NEVER):
    resource = urllib.parse.quote_plus(f"sb://localhost/{path}")
    signature = base64.b64encode(hmac.digest(key.encode(), f"{resource}\n{expiry}".encode(), "sha256"))
    return f"SharedAccessSignature sr={resource}&sig={urllib.parse.quote_plus(signature)}&se={expiry}&skn={name}"


def dec(text, bits=128):
    """An IEEE 754 decimal whose coefficient needs no implicit prefix."""
    exponent_bits, bias = {32: (8, 101), 64: (10, 398), 128: (14, 6176)}[bits]
    sign, digits, exponent = Decimal(text).as_tuple()
    n = sign << bits - 1 | exponent + bias << bits - 1 - exponent_bits | int("".join(map(str, digits)))
    return {32: decimal32, 64: decimal64}[bits](n) if bits < 128 else decimal128(n.to_bytes(16, "big"))


def message(body=b"x", **fields):
    """Bytes become a data section, as the SDKs send them. Any other body is a value."""
    m = Message(body=body, **fields)
    m.inferred = isinstance(body, bytes)
    return m


class Connection:
    def __init__(self, server, user=None, password=None, port=None, tls=None, frame_max=None, sasl=True, hostname=None):
        self.socket = socket.create_connection((server.host, port or server.amqp_port), TIMEOUT)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=server.host)
        self.connection, self.transport = proton.Connection(), proton.Transport()
        self.connection.container = "test"
        if hostname:
            self.connection.hostname = hostname
        if frame_max:
            self.transport.max_frame_size = frame_max
        if user:
            self.connection.user, self.connection.password = user, password
        if sasl:
            self.transport.sasl().allow_insecure_mechs = True
            self.transport.sasl().allowed_mechs("PLAIN" if user else "ANONYMOUS")
        self.transport.bind(self.connection)
        self.connection.open()
        self.session = self.connection.session()
        self.session.open()
        self.nodes = {}
        self.until(lambda: not self.session.state & Endpoint.REMOTE_UNINIT)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def flush(self):
        while (pending := self.transport.pending()) > 0:
            self.socket.sendall(self.transport.peek(pending))
            self.transport.pop(pending)

    def until(self, condition, link=None):
        """Raises Refused if the connection or the link is closed first."""
        self.flush()
        while not condition():
            if link and link.state & Endpoint.REMOTE_CLOSED:
                raise refusal(link.remote_condition)
            if self.connection.state & Endpoint.REMOTE_CLOSED:
                raise refusal(self.connection.remote_condition)
            data = self.socket.recv(self.transport.capacity()) if self.transport.capacity() > 0 else b""
            if not data:
                raise refusal(self.transport.condition)
            self.transport.push(data)
            self.flush()

    def close(self):
        self.connection.close()
        self.until(lambda: self.connection.state & Endpoint.REMOTE_CLOSED)
        self.socket.close()

    def attach(self, link):
        link.open()
        self.until(lambda: not link.state & Endpoint.REMOTE_UNINIT)
        if (link.remote_target if link.is_sender else link.remote_source).type == proton.Terminus.UNSPECIFIED:
            self.until(lambda: False, link)

    def sender(self, address):
        return Sender(self, address)

    def receiver(self, address, **options):
        return Receiver(self, address, **options)

    def request(self, node, operation, body=None, **properties):
        """Returns the reply."""
        if node not in self.nodes:
            self.nodes[node] = self.sender(node), self.receiver(node)
        sender, receiver = self.nodes[node]
        request = Message(id=ulong(next(numbers)), body=body, properties={"operation": operation, **properties})
        sender.send(request)
        reply = receiver.receive().message
        assert reply.correlation_id == request.id
        return reply

    def put_token(self, path, token):
        """Returns the status code."""
        return self.request("$cbs", "put-token", token, name=f"sb://localhost/{path}", type="jwt").properties["status-code"]


class Endpoints:
    def close(self):
        self.link.close()
        self.connection.until(lambda: self.link.state & Endpoint.REMOTE_CLOSED)

    def wait_for_detach(self):
        """Returns the condition."""
        self.connection.until(lambda: self.link.state & Endpoint.REMOTE_CLOSED)
        return refusal(self.link.remote_condition).condition


class Sender(Endpoints):
    def __init__(self, connection, address, properties=None):
        self.connection, self.link = connection, connection.session.sender(f"sender-{next(numbers)}")
        self.link.target.address = address
        if properties:
            self.link.properties = {symbol(k): v for k, v in properties.items()}
        connection.attach(self.link)

    def start(self, what):
        """`what` is a Message or its encoding. Returns the unsettled delivery."""
        delivery = self.link.delivery(str(next(numbers)))
        self.link.stream(what if isinstance(what, bytes) else what.encode())
        self.link.advance()
        return delivery

    def send(self, *messages):
        """Waits until all are accepted."""
        for delivery in [self.start(m) for m in messages]:
            self.connection.until(lambda d=delivery: d.settled, self.link)
            if delivery.remote_state != Delivery.ACCEPTED:
                raise refusal(delivery.remote.condition)
            delivery.settle()


class Receiver(Endpoints):
    """Peek-lock, unless `delete`. With `confirm`, a settlement waits for the server's answer, as most SDKs do."""

    def __init__(self, connection, address, delete=False, confirm=True, filters=None, properties=None, browse=False):
        self.connection, self.link, self.confirm = connection, connection.session.receiver(f"receiver-{next(numbers)}"), confirm
        self.link.source.address = address
        self.link.snd_settle_mode = Link.SND_SETTLED if delete else Link.SND_UNSETTLED
        self.link.rcv_settle_mode = Link.RCV_SECOND if confirm else Link.RCV_FIRST
        if browse:
            self.link.source.distribution_mode = proton.Terminus.DIST_MODE_COPY
        if filters:
            self.link.source.filter.put_dict({symbol(k): v for k, v in filters.items()})
        if properties:
            self.link.properties = {symbol(k): v for k, v in properties.items()}
        connection.attach(self.link)

    def has_message(self):
        return bool(self.link.current) and not self.link.current.partial

    def receive(self):
        """Waits for one message, and grants credit for it if there is none."""
        if self.link.credit == 0:
            self.link.flow(1)
        self.connection.until(self.has_message, self.link)
        delivery = self.link.current
        encoded = self.link.recv(delivery.pending)
        self.link.advance()
        return Received(self, delivery, encoded)

    def drain(self, count=100):
        """The messages that are available now."""
        self.link.drain(count)
        self.connection.until(lambda: not self.link.draining(), self.link)
        self.link.drain_mode = False
        return [self.receive() for _ in range(self.link.queued)]


class Received:
    def __init__(self, receiver, delivery, encoded):
        self.receiver, self.delivery, self.encoded = receiver, delivery, encoded
        self.message = Message()
        self.message.decode(encoded)
        self.body, self.properties, self.annotations = self.message.body, self.message.properties or {}, self.message.annotations or {}
        self.lock_token = (self.message.instructions or {}).get("x-opt-lock-token")

    def settle(self, outcome):
        self.delivery.update(outcome)
        if self.receiver.confirm:
            self.receiver.connection.until(lambda: self.delivery.settled, self.receiver.link)
            if self.delivery.remote.condition:
                raise refusal(self.delivery.remote.condition)
            assert self.delivery.remote_state == outcome
        self.delivery.settle()
        self.receiver.connection.flush()

    def complete(self):
        self.settle(Delivery.ACCEPTED)

    def release(self):
        self.settle(Delivery.RELEASED)

    def abandon(self, **properties):
        self.delivery.local.annotations = {symbol(k): v for k, v in properties.items()} or None
        self.settle(Delivery.MODIFIED)

    def defer(self, **properties):
        self.delivery.local.undeliverable = True
        self.abandon(**properties)

    def dead_letter(self, reason=None, description=None, **properties):
        info = {"DeadLetterReason": reason, "DeadLetterErrorDescription": description, **properties}
        self.delivery.local.condition = proton.Condition("com.microsoft:dead-letter", None, {symbol(k): v for k, v in info.items()})
        self.settle(Delivery.REJECTED)


# -- raw frames, for what Proton cannot send or does not show ---------------------------------------------------------------------------

OPEN, BEGIN, ATTACH, FLOW, TRANSFER, DISPOSITION, DETACH, END, CLOSE = range(0x10, 0x19)
ACCEPTED, REJECTED, SOURCE, TARGET = 0x24, 0x25, 0x28, 0x29
SASL_MECHANISMS, SASL_INIT, SASL_OUTCOME = 0x40, 0x41, 0x44
HEADER, ANNOTATIONS, PROPERTIES, APPLICATION_PROPERTIES, DATA, SEQUENCE, VALUE, FOOTER = 0x70, *range(0x72, 0x79)
BATCH_FORMAT = 0x80013700


def described(descriptor, value):
    return Described(ulong(descriptor), value)


def encode(descriptor, value):
    data = Data()
    data.put_object(described(descriptor, value))
    return data.encode()


def decode(encoded):
    """Returns the first value and the bytes after it."""
    data = Data()
    size = data.decode(encoded)
    data.rewind()
    data.next()
    return data.get_object(), encoded[size:]


def sections(encoded):
    """A list of (descriptor, value)."""
    found = []
    while encoded:
        section, encoded = decode(encoded)
        found.append((section.descriptor, section.value))
    return found


def lock_token_of(tag):
    return uuid.UUID(bytes_le=tag)


class Raw:
    """A connection with one session, after SASL MSSBCBS."""

    def __init__(self, server, window=10000, frame_max=65536, idle_ms=None):
        self.socket = socket.create_connection((server.host, server.amqp_port), TIMEOUT)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")
        self.socket.sendall(b"AMQP\3\1\0\0")
        assert self.file.read(8) == b"AMQP\3\1\0\0"
        self.mechanisms = list(self.expect(SASL_MECHANISMS)[0].elements)
        self.send_body(encode(SASL_INIT, [symbol("MSSBCBS")]), kind=1)
        assert self.expect(SASL_OUTCOME) == [0, None]
        self.socket.sendall(b"AMQP\0\1\0\0")
        assert self.file.read(8) == b"AMQP\0\1\0\0"
        self.send(OPEN, "raw", None, uint(frame_max), None, idle_ms and uint(idle_ms))
        self.open = self.expect(OPEN)
        self.send(BEGIN, None, uint(1), uint(window), uint(10000))
        self.begin = self.expect(BEGIN)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.file.close()
        self.socket.close()

    def send_body(self, body, kind=0, channel=0):
        self.socket.sendall(struct.pack(">IBBH", 8 + len(body), 2, kind, channel) + body)

    def send(self, descriptor, *fields, payload=b"", channel=0):
        self.send_body(encode(descriptor, list(fields)) + payload, channel=channel)

    def read(self):
        """Returns (descriptor, fields, payload); the descriptor of a heartbeat is None."""
        size, = struct.unpack(">I4x", self.file.read(8))
        if size == 8:
            return None, [], b""
        body = self.file.read(size - 8)
        assert body[:2] == b"\0\x53"
        value, payload = decode(body)
        return value.descriptor, value.value, payload

    def expect(self, descriptor):
        found, fields, _ = self.read()
        assert found == descriptor, (found, fields)
        return fields

    def attach_sender(self, address, handle=0):
        self.send(ATTACH, f"s{handle}", uint(handle), False, None, None, None, described(TARGET, [address]), None, None, uint(0))
        answer = self.expect(ATTACH)
        self.expect(FLOW)
        return answer

    def attach_receiver(self, address, handle=0, target=None):
        self.send(ATTACH, f"r{handle}", uint(handle), True, None, None, described(SOURCE, [address]), described(TARGET, [target]))
        return self.expect(ATTACH)

    def flow(self, seen=0, window=10000, handle=None, count=0, credit=0, drain=False, echo=False):
        link = [None] * 3 if handle is None else [uint(handle), uint(count), uint(credit)]
        self.send(FLOW, uint(seen), uint(window), uint(1), uint(10000), *link, None, drain, echo)

    def transfer(self, number, payload, handle=0, form=0, settled=False, more=False, aborted=False):
        self.send(TRANSFER, uint(handle), uint(number), b"t", uint(form), settled, more, None, None, None, aborted, payload=payload)

    def closed_with(self):
        """Skips frames until the close, and returns its condition."""
        while (frame := self.read())[0] != CLOSE:
            pass
        assert self.file.read(1) == b""
        return frame[1][0].value[0]
