"""An HTTP proxy whose test decides the fate of each request. It passes headers on, but refuses presence connections."""
import contextlib
import http.client
import http.server
import threading


class Exchange(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle(self):
        self.generation = self.server.generation
        with contextlib.suppress(OSError, http.client.HTTPException):
            super().handle()

    def do_POST(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.close_connection = True  # unless there is a complete reply
        if self.generation == self.server.generation:
            self.server.intercept(self)
        else:
            self.hang()

    do_GET = do_DELETE = do_POST

    def log_message(self, *_):
        pass

    def forward(self):
        """Returns the status and body of the server's reply."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.upstream, timeout=120)) as connection:
            connection.request(self.command, self.path, self.body, dict(self.headers))
            response = connection.getresponse()
            return response.status, response.read()

    def reply(self, status, body, missing_bytes=0):
        self.send_response_only(status)
        self.send_header("Content-Type", "application/json" if body.startswith(b"{") else "text/html")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body[:len(body) - missing_bytes])
        self.close_connection = missing_bytes > 0

    def relay(self):
        self.reply(*self.forward())

    def hang(self):
        self.server.closed.wait()


def firewall(status, word):
    """Returns an `intercept` that refuses every body with the word."""
    return lambda exchange: exchange.reply(status, b"<html>Blocked</html>") if word in exchange.body else exchange.relay()


def round_robin(backends):
    """Returns an `intercept` that rotates failures and empty settle requests through backends. The first answers 404, seven times."""
    script = iter(([True] + [False] * (backends - 1)) * 7)

    def intercept(exchange):
        is_rotated = b'"fail"' in exchange.body or (exchange.body == b'{"items":[]}' and "Nixie-Reclaim" not in exchange.headers)
        exchange.reply(*((404, b"no route") if is_rotated and next(script, False) else exchange.forward()))

    return intercept


class FaultyProxy(http.server.ThreadingHTTPServer):
    """`intercept(exchange)` handles each request. If it sends no reply, the connection is closed."""

    request_queue_size = 128

    def __init__(self, upstream):
        super().__init__(("127.0.0.1", 0), Exchange)
        self.upstream, self.address = upstream, f"127.0.0.1:{self.server_port}"
        self.intercept, self.generation, self.closed = Exchange.relay, 0, threading.Event()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def forget_connections(self):
        """Like a restarted firewall: later requests on the open connections vanish."""
        self.generation += 1

    def __exit__(self, *_):
        self.closed.set()
        self.shutdown()
        self.server_close()
