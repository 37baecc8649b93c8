"""A webhook endpoint on loopback. The test takes each request and decides on its response."""
import contextlib
import http.server
import queue
import signal
import socket
import socketserver
import threading
import time

TIMEOUT = 60


def eventually(condition):
    deadline = time.monotonic() + TIMEOUT
    while not (value := condition()):
        assert time.monotonic() < deadline, "the condition was not met"
        time.sleep(0.02)
    return value


def reload(server, path, text):
    count = server.stderr().count("SIGHUP: reloaded")
    path.write_text(text)
    server.process.send_signal(signal.SIGHUP)
    eventually(lambda: server.stderr().count("SIGHUP: reloaded") > count)


class Request:
    def __init__(self, handler):
        self.path, self.headers, self.connection = handler.path, handler.headers, handler.connection
        self.body = handler.rfile.read(int(self.headers["Content-Length"]))

    def send(self, data):
        with contextlib.suppress(OSError):
            self.connection.sendall(data)

    def respond(self, status=200, body=b"", headers=None):
        lines = "".join(f"{name}: {value}\r\n" for name, value in {"Content-Length": len(body), **(headers or {})}.items())
        self.send(f"HTTP/1.1 {status} Status\r\n{lines}\r\n".encode() + body)
        return self

    def disconnect(self):
        with contextlib.suppress(OSError):
            self.connection.shutdown(socket.SHUT_RDWR)


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        request = Request(self)
        self.server.received.append(request)
        if self.server.status:
            request.respond(self.server.status)
        self.server.requests.put(request)

    def handle(self):
        with contextlib.suppress(OSError):
            super().handle()


class Endpoint(socketserver.ThreadingTCPServer):
    """With `status`, it responds by itself."""

    daemon_threads = True
    request_queue_size = 256

    def __init__(self, status=None, tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.status, self.requests, self.received = status, queue.Queue(), []
        self.port = self.server_address[1]
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}/hook"
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def take(self):
        return self.requests.get(timeout=TIMEOUT)

    def server_close(self):
        self.status = 200
        self.shutdown()
        super().server_close()
        for request in self.received:
            request.disconnect()
