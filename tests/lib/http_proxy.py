"""Forward proxies on loopback. Both connect only to 127.0.0.1."""
import contextlib
import select
import socket
import socketserver
import subprocess
import threading
import urllib.parse

from lib.webhooks import eventually

# A label over 63 bytes cannot be put into a DNS query, so the lookup fails without one.
UNRESOLVABLE = "x" * 64


class Handler(socketserver.StreamRequestHandler):
    rbufsize = 0

    def handle(self):
        head = b""
        with contextlib.suppress(OSError):
            while not head.endswith(b"\r\n\r\n"):
                if not (byte := self.rfile.read(1)):
                    return
                head += byte
            self.server.heads.append(head.decode())
            if (answer := self.server.answer) is not None:
                self.request.sendall(answer)
                self.request.shutdown(socket.SHUT_WR)
                self.rfile.read()
            else:
                self.relay(head)

    def relay(self, head):
        method, target, _ = head.decode().split(" ", 2)
        port = urllib.parse.urlsplit(f"//{target}" if method == "CONNECT" else target).port
        with socket.create_connection(("127.0.0.1", port)) as upstream:
            if method == "CONNECT":
                self.request.sendall(b"HTTP/1.0 200 Connection established\r\nContent-Length: 5\r\n\r\n")
            else:
                upstream.sendall(head)
            while True:
                for ready in select.select([self.request, upstream], [], [])[0]:
                    if not (data := ready.recv(65536)):
                        return
                    (upstream if ready is self.request else self.request).sendall(data)


class RecordingProxy(socketserver.ThreadingTCPServer):
    """`heads` has the first request head of each connection. If `answer` is set, it is sent instead of relaying."""

    daemon_threads = True
    request_queue_size = 256

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.heads, self.answer = [], None
        self.address = f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def refuse(self, status, headers="", body=""):
        self.answer = f"HTTP/1.1 {status} No\r\n{headers}Connection: close\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()

    def server_close(self):
        self.shutdown()
        super().server_close()


@contextlib.contextmanager
def reserved_port():
    """Connections to the port are refused until a server with SO_REUSEADDR listens on it."""
    with socket.socket() as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        s.bind(("127.0.0.1", 0))
        yield s.getsockname()[1]


@contextlib.contextmanager
def listening(port, *command):
    """Runs a server, and waits until it accepts connections."""
    def accepts():
        assert process.poll() is None, f"{command[0]} did not start"
        with socket.socket() as s:
            return s.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen(command, stdin=subprocess.DEVNULL, env={}) as process:
        try:
            eventually(accepts)
            yield
        finally:
            process.kill()


@contextlib.contextmanager
def tinyproxy(folder, *lines):
    """Yields its address."""
    with reserved_port() as port:
        (folder / "allowed").write_text("^127\\.0\\.0\\.1$\n")
        (folder / "tinyproxy.conf").write_text("\n".join(
            [f"Port {port}", "Listen 127.0.0.1", "Timeout 600", f'Filter "{folder}/allowed"', "FilterDefaultDeny Yes", *lines, ""]))
        with listening(port, "/usr/bin/tinyproxy", "-d", "-c", folder / "tinyproxy.conf"):
            yield f"127.0.0.1:{port}"
