"""The record of every order and attempt, kept outside Nixie. README.md describes the request that consumers send."""
import collections
import contextlib
import socketserver
import threading
import time
import urllib.parse

OK, CRASH, TIMEOUT, CURRENCY, SHIPPING = "ok", "crash", "timeout", "currency", "shipping"
Attempt = collections.namedtuple("Attempt", "id version pid outcome at")


def healthy(_order, _version):
    return OK


class Ledger(socketserver.ThreadingTCPServer):
    """`behavior(order, version)` returns the outcome of an attempt. It runs under the lock, and may block in `wait`."""
    daemon_threads = True
    request_queue_size = 128

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.behavior, self.switched_at = healthy, time.monotonic()
        self.orders, self.attempts, self.running, self.errors = {}, [], [], []
        self.crashed = set()  # process ids
        self.broken = ()  # prefixes of the process ids whose attempts all time out
        self.changed = threading.Condition()
        self.is_closed = False
        threading.Thread(target=self.serve_forever, args=(0.1,), daemon=True).start()

    def create(self, count, **fields):
        """Returns the ids of new orders."""
        with self.changed:
            orders = [{"id": f"order-{n:05}", "currency": ("EUR", "USD")[n % 2], "shipping": ("post", "courier", "pickup")[n % 3],
                       "amount": 10 + n % 7, **fields} for n in range(len(self.orders), len(self.orders) + count)]
            self.orders.update((order["id"], order) for order in orders)
        return [order["id"] for order in orders]

    def attempt(self, order_id, version, pid):
        with self.changed:
            self.running.append(order_id)
            self.changed.notify_all()
            outcome = TIMEOUT if pid.startswith(self.broken) else self.behavior(self.orders[order_id], version)
            if outcome == CRASH or pid in self.crashed:  # a crash interrupts every handler of the process
                outcome = CRASH
                self.crashed.add(pid)
            self.running.remove(order_id)
            self.attempts.append(Attempt(order_id, version, pid, outcome, time.monotonic()))
            self.changed.notify_all()
        return outcome

    def wait(self, condition, seconds=None):
        """Blocks the calling behavior, and lets other attempts proceed."""
        return self.changed.wait_for(lambda: self.is_closed or condition(), seconds)

    def switch(self, behavior):
        with self.changed:
            self.behavior, self.switched_at = behavior, time.monotonic()
            self.changed.notify_all()

    def wait_for_switch(self):
        current = self.behavior
        self.wait(lambda: self.behavior is not current)

    def applied(self):
        return {attempt.id for attempt in self.attempts if attempt.outcome == OK}

    def attempted(self, since=0):
        return {attempt.id for attempt in self.attempts[since:]}

    def backlog(self):
        """The number of orders that the consumer has never got."""
        return len(self.orders) - len(self.attempted())

    def server_close(self):
        self.is_closed = True
        self.switch(healthy)
        self.shutdown()
        super().server_close()


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        with contextlib.suppress(ConnectionError):  # consumers are killed at any time
            request = self.rfile.readline().decode()
            if b"\r\n" not in self.rfile:
                return
            try:
                query = dict(urllib.parse.parse_qsl(request.split()[1].partition("?")[2]))
                outcome = self.server.attempt(query["id"], query["version"], query["pid"])
            except Exception as error:
                self.server.errors.append(error)
                raise
            self.wfile.write(f"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {len(outcome)}\r\n\r\n{outcome}".encode())
