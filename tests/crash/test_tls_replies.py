"""A connection flushes its output when a TLS handshake ends. That must not include a reply whose records are not yet durable."""
import contextlib
import ssl
import subprocess

import pytest

from lib.client import Client, tls_context
from lib.hung_disk import HungDisk
from lib.observe import eventually
from lib.raw import request
from lib.server import Server

REQUESTS = {
    "http": request("POST", "/queues/orders/messages", b'{"payload": "x"}'),
    "sqs": request("POST", "/", b'{"QueueUrl": "https://localhost/000000000000/orders", "MessageBody": "x"}',
                   "Content-Type: application/x-amz-json-1.0", "X-Amz-Target: AmazonSQS.SendMessage"),
}


class Session:
    """A TLS 1.3 client whose last handshake message stays unsent until `flush`."""

    def __init__(self, socket, context):
        self.socket, self.incoming, self.outgoing = socket, ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self.incoming, self.outgoing, server_hostname="localhost")
        while True:
            try:
                self.tls.do_handshake()
                return
            except ssl.SSLWantReadError:
                self.flush()
                self.incoming.write(socket.recv(65536))

    def flush(self):
        self.socket.sendall(self.outgoing.read())

    def read(self):
        """The next plain text, or nothing if the session has ended or a non-blocking socket has no more input."""
        with contextlib.suppress(ssl.SSLError, BlockingIOError):
            while True:
                with contextlib.suppress(ssl.SSLWantReadError):
                    return self.tls.read()
                received = self.socket.recv(65536)
                if not received:
                    break
                self.incoming.write(received)
        return b""


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("tls")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=localhost", "-out", "cert.pem", "-keyout",
                    "key.pem", "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1"], cwd=folder, check=True, capture_output=True)
    return folder


@pytest.mark.parametrize("protocol", REQUESTS)
def test_a_request_that_arrives_with_the_handshake_waits_for_the_disk(folder, tmp_path, protocol):
    disk, context = HungDisk(folder), tls_context(folder / "cert.pem")
    with Server(tmp_path / "data", "--tls-cert", folder / "cert.pem", "--tls-key", folder / "key.pem", "--disk-timeout", 1,
                env=disk.env, test_clock=False) as server, server.connect(120) as socket:
        client = Client(server, tls=context)
        assert client.put("/queues/orders", {}).status in (200, 201)
        session = Session(socket, context)
        try:
            disk.hang()
            session.tls.write(REQUESTS[protocol])
            session.flush()
            eventually(lambda: client.get("/readyz").status == 503)
            socket.setblocking(False)
            assert session.read() == b""
        finally:
            disk.recover()
        socket.settimeout(120)
        assert session.read().startswith(b"HTTP/1.1 20")
