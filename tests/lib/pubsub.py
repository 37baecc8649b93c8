"""A light Pub/Sub client for gRPC and REST that needs no SDK.

Messages are dicts with the field names of pubsub.proto. `data` is bytes, a map is a dict, a duration or timestamp is a number of
seconds, and a field mask is a list. In a response, an absent scalar has its default and an absent message is None.
"""
import base64
import collections
import gzip
import http.client
import json
import re
import socket
import struct
import urllib.parse

import h2.config
import h2.connection
import h2.events
import h2.exceptions
import h2.settings

from lib.server import ROOT

CODES = """OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED RESOURCE_EXHAUSTED
    FAILED_PRECONDITION ABORTED OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS UNAUTHENTICATED""".split()

# -- protobuf -----------------------------------------------------------------------------------------------------------------

Field = collections.namedtuple("Field", "name number type is_repeated")
PROTO = re.sub(r"//.*", "", (ROOT / "src/wire/pubsub/pubsub.proto").read_text())
TYPES = {name: [Field(field, int(number), kind, bool(repeated))
                for repeated, kind, field, number in re.findall(r"(repeated )?(\w+) (\w+) = (\d+);", body)]
         for name, body in re.findall(r"message (\w+) \{(.*?)\}", PROTO, re.S)}


def varint(value):
    value &= 2**64 - 1
    out = bytearray()
    while value > 127:
        out.append(value & 127 | 128)
        value >>= 7
    return bytes(out) + bytes([value])


def encode(kind, message):
    if kind in ("Duration", "Timestamp") and not isinstance(message, dict):
        message = {"seconds": int(message), "nanos": round(message % 1 * 1e6) * 1000}
    elif kind == "FieldMask" and not isinstance(message, dict):
        message = {"paths": message}
    fields = {f.name: f for f in TYPES[kind]}
    out = []
    for name, given in message.items():
        if given is None:
            continue
        f = fields[name]
        if f.type == "Entry" and isinstance(given, dict):
            given = [{"key": k, "value": v} for k, v in given.items()]
        for value in given if f.is_repeated else [given]:
            if f.type in TYPES or f.type == "bytes":
                data = encode(f.type, value) if f.type in TYPES else value.encode() if isinstance(value, str) else value
                out += [varint(f.number << 3 | 2), varint(len(data)), data]
            else:
                out += [varint(f.number << 3), varint(int(value))]
    return b"".join(out)


def read_varint(data, at):
    value = shift = 0
    while data[at] & 128:
        value |= (data[at] & 127) << shift
        at, shift = at + 1, shift + 7
    return value | data[at] << shift, at + 1


def convert(f, raw):
    if f.type in TYPES:
        return None if raw is None else decode(f.type, raw)
    if f.type == "bytes":
        return (raw or b"") if f.name == "data" else (raw or b"").decode()
    return bool(raw) if f.type == "bool" else ((raw or 0) + 2**63) % 2**64 - 2**63


def split_fields(data):
    found, at = collections.defaultdict(list), 0
    while at < len(data):
        tag, at = read_varint(data, at)
        value, at = read_varint(data, at)
        if tag & 7 == 2:
            value, at = data[at:at + value], at + value
        found[tag >> 3].append(value)
    return found


def decode(kind, data):
    found, message = split_fields(data), {}
    for f in TYPES[kind]:
        values = [convert(f, raw) for raw in found[f.number] or ([] if f.is_repeated else [None])]
        message[f.name] = {e["key"]: e["value"] for e in values} if f.type == "Entry" else values if f.is_repeated else values[-1]
    if kind in ("Duration", "Timestamp"):
        return message["seconds"] + message["nanos"] / 1e9
    return message


def frame(data, compress=False):
    data = gzip.compress(data, 1) if compress else data
    return struct.pack(">BI", compress, len(data)) + data


# -- methods ------------------------------------------------------------------------------------------------------------------

def method_table():
    table = {name: (f"{name}Request", f"{name}Response" if f"{name}Response" in TYPES else "Empty")
             for name in "Publish Pull StreamingPull Acknowledge ModifyAckDeadline ModifyPushConfig Seek".split()}
    table["DetachSubscription"] = ("NameRequest", "Empty")
    for kind in ("Topic", "Subscription", "Snapshot"):
        table[f"Create{kind}"] = ("CreateSnapshotRequest" if kind == "Snapshot" else kind, kind)
        table[f"Get{kind}"] = ("NameRequest", kind)
        table[f"Update{kind}"] = (f"Update{kind}Request", kind)
        table[f"Delete{kind}"] = ("NameRequest", "Empty")
    for name in "ListTopics ListSubscriptions ListSnapshots ListTopicSubscriptions ListTopicSnapshots".split():
        table[name] = ("ListRequest", f"{name}Response")
    table["ListSchemas"] = ("ListSchemasRequest", "Empty")
    return table | {f"{verb}IamPolicy": (f"{verb}IamPolicyRequest", "Policy") for verb in ("Get", "Set")}


METHODS = method_table()


def method_path(method):
    if "Iam" in method:
        return f"/google.iam.v1.IAMPolicy/{method}"
    if "Schema" in method:
        return f"/google.pubsub.v1.SchemaService/{method}"
    is_publisher = "Topic" in method or method in ("Publish", "DetachSubscription")
    return f"/google.pubsub.v1.{'Publisher' if is_publisher else 'Subscriber'}/{method}"


class RpcError(Exception):
    """`code` is the status's name, and `info` its ErrorInfo or None."""

    def __init__(self, code, message, info=None):
        super().__init__(f"{code}: {message}")
        self.code, self.message, self.info = code, message, info


class Call:
    """A call in flight."""

    def __init__(self, client, stream_id, types):
        self.client, self.id = client, stream_id
        self.request_type, self.response_type = types
        self.headers = {}  # and trailers
        self.input = bytearray()
        self.is_ended = False

    def write(self, data, end=False):
        """Sends raw bytes as flow control allows; stops if the server ends the call."""
        client, rest = self.client, memoryview(data)
        while not self.is_ended:
            try:
                n = min(len(rest), client.h2.local_flow_control_window(self.id), client.h2.max_outbound_frame_size)
                if n == 0 and rest:
                    client.read()
                    continue
                client.h2.send_data(self.id, bytes(rest[:n]), end_stream=end and n == len(rest))
            except h2.exceptions.StreamClosedError:
                break
            client.flush()
            rest = rest[n:]
            if not rest:
                break

    def send(self, **fields):
        self.write(frame(encode(self.request_type, fields)))

    def half_close(self):
        self.write(b"", end=True)

    def cancel(self):
        """Returns when the server has seen the cancellation."""
        if not self.is_ended:
            self.is_ended = True
            self.client.h2.reset_stream(self.id, 8)
            self.client.ping()

    def has_response(self):
        return len(self.input) >= 5 and len(self.input) >= 5 + int.from_bytes(self.input[1:5], "big")

    def receive(self):
        """The next response; None after the status OK. Raises RpcError for any other status."""
        while not self.has_response() and not self.is_ended:
            self.client.read()
        if self.has_response():
            end = 5 + int.from_bytes(self.input[1:5], "big")
            data = bytes(self.input[5:end])
            del self.input[:end]
            return decode(self.response_type, data)
        code = CODES[int(self.headers.get("grpc-status", CODES.index("UNAVAILABLE")))]
        if code == "OK":
            return None
        raise RpcError(code, urllib.parse.unquote(self.headers.get("grpc-message", "the stream ended without a status")), self.info())

    def info(self):
        if "grpc-status-details-bin" not in self.headers:
            return None
        status = split_fields(base64.b64decode(self.headers["grpc-status-details-bin"] + "=="))
        detail = split_fields(status[3][0])
        assert status[1] == [int(self.headers["grpc-status"])] and detail[1] == [b"type.googleapis.com/google.rpc.ErrorInfo"]
        return decode("ErrorInfo", detail[2][0])

    def result(self):
        """The only response of a unary call."""
        response = self.receive()
        assert response is not None and self.receive() is None
        return response


class Draining(h2.connection.H2ConnectionStateMachine):
    """HTTP/2 lets calls finish after GOAWAY, but h2 would reject their frames."""

    def process_input(self, input_):
        return [] if input_ == h2.connection.ConnectionInputs.RECV_GOAWAY else super().process_input(input_)


class Connection(h2.connection.H2Connection):
    def _receive_goaway_frame(self, goaway):
        """The base class refuses all later frames, although open streams may still finish."""
        event = h2.events.ConnectionTerminated()
        event.error_code, event.last_stream_id = goaway.error_code, goaway.last_stream_id
        return [], [event]


class Client:
    """One HTTP/2 connection, opened on first use and again after it was lost. `tls` is an SSLContext."""

    def __init__(self, server, token=None, tls=None, timeout=30, window=2**30):
        self.server, self.token, self.tls, self.timeout, self.window = server, token, tls, timeout, window
        self.socket = self.h2 = self.goaway = None
        self.calls = {}
        self.pings = self.starts = 0

    def connect(self):
        self.close()
        self.starts = getattr(self.server, "starts", 0)
        self.socket = socket.create_connection((self.server.host, self.server.port), self.timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self.tls:
            self.tls.set_alpn_protocols(["h2"])
            self.socket = self.tls.wrap_socket(self.socket, server_hostname="localhost")
        self.h2 = Connection(h2.config.H2Configuration(header_encoding="utf-8"))
        self.h2.state_machine = Draining()
        self.h2.initiate_connection()
        self.h2.update_settings({h2.settings.SettingCodes.INITIAL_WINDOW_SIZE: self.window})
        self.h2.increment_flow_control_window(2**30)
        self.ping()

    def close(self):
        if self.socket:
            self.socket.close()
        self.socket = None
        for call in self.calls.values():
            call.is_ended = True
        self.calls = {}

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.close()

    def flush(self):
        try:
            if self.socket:
                self.socket.sendall(self.h2.data_to_send())
        except ConnectionError:
            pass  # the next read reports it

    def read(self):
        """Waits for input and handles it."""
        try:
            data = self.socket.recv(2**20)
        except ConnectionError:
            data = b""
        if not data:
            self.close()
            return
        for event in self.h2.receive_data(data):
            self.handle(event)
        self.flush()

    def handle(self, event):
        call = self.calls.get(getattr(event, "stream_id", None))
        if isinstance(event, h2.events.PingAckReceived):
            self.pings += 1
        elif isinstance(event, h2.events.ConnectionTerminated):
            self.goaway = event
        elif call and isinstance(event, (h2.events.ResponseReceived, h2.events.TrailersReceived)):
            call.headers.update(event.headers)
        elif call and isinstance(event, h2.events.DataReceived):
            call.input += event.data
        elif call and isinstance(event, (h2.events.StreamEnded, h2.events.StreamReset)):
            call.is_ended = True
            del self.calls[call.id]

    def ping(self):
        """A round trip: the server has read everything that was sent before."""
        before = self.pings
        self.h2.ping(b"12345678")
        self.flush()
        while self.socket and self.pings == before:
            self.read()

    def open(self, method, headers=None):
        """Sends only the headers. `method` is a name or a path; a header whose value is None is left out."""
        if self.socket is None or self.starts != getattr(self.server, "starts", 0):
            self.connect()
        head = {":method": "POST", ":scheme": "https" if self.tls else "http", ":authority": f"localhost:{self.server.port}",
                ":path": method_path(method) if method in METHODS else method, "content-type": "application/grpc", "te": "trailers",
                "user-agent": "nixie-tests", "authorization": self.token and f"Bearer {self.token}", **(headers or {})}
        call = Call(self, self.h2.get_next_available_stream_id(), METHODS.get(method, ("Empty", "Empty")))
        self.calls[call.id] = call
        self.h2.send_headers(call.id, [(name, value) for name, value in head.items() if value is not None])
        return call

    def start(self, method, /, headers=None, timeout=None, **fields):
        """Begins a unary call. `timeout` is its deadline in seconds."""
        call = self.open(method, {"grpc-timeout": timeout and f"{round(timeout * 1000)}m", **(headers or {})})
        call.write(frame(encode(call.request_type, fields)), end=True)
        return call

    def call(self, method, /, **fields):
        return self.start(method, **fields).result()

    def error(self, method, /, **fields):
        """The RpcError of a call that must fail."""
        try:
            response = self.call(method, **fields)
        except RpcError as e:
            return e
        raise AssertionError(f"{method} succeeded: {response}")

    def stream(self, headers=None, **fields):
        """Opens a StreamingPull with its first request."""
        call = self.open("StreamingPull", headers)
        call.send(**fields)
        return call

    def rest(self, verb, path, body=None, headers=None):
        """(status, JSON) of a REST request. `path` follows /v1/; a body of bytes is sent as it is."""
        if self.tls:
            self.tls.set_alpn_protocols(["http/1.1"])
            connection = http.client.HTTPSConnection("localhost", self.server.port, timeout=self.timeout, context=self.tls)
        else:
            connection = http.client.HTTPConnection(self.server.host, self.server.port, timeout=self.timeout)
        try:
            head = {"Content-Type": "application/json", **({"Authorization": f"Bearer {self.token}"} if self.token else {})}
            data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
            connection.request(verb, f"/v1/{path}", data, {**head, **(headers or {})})
            reply = connection.getresponse()
            return reply.status, json.loads(reply.read())
        finally:
            connection.close()
