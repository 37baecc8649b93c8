"""One incident with one consumer: a server, a ledger, healthy traffic and the operator's command line."""
import base64
import contextlib
import json
import re
import threading
import time

from incidents.ledger import OK, Ledger
from incidents.verdict import Missed
from lib import server, webhooks
from lib.client import Client, encode
from lib.false_clock import FalseClock

POLL_SECONDS = 0.2
MAX_WAIT_SECONDS = 900
SET_UP_PATIENCE_SECONDS = 120
VERDICT_SECONDS = 60  # by then, failures have lasted long enough to page
DEATH_VERDICT_SECONDS = 75  # a death may wait 15 s for its error report or its retry, and is judged at the end of that minute
CLOCK_STEP_SECONDS = 15  # too short to skip a verdict
DELIVERY_PATIENCE_SECONDS = 2  # after a step of the clock; some consumers keep a failed message in flight
ALERT_CHECK_SECONDS = 3  # the server checks every two seconds
PAGE_PATIENCE_SECONDS = 120


class Drill:
    size = 1  # workers
    attempts = 3  # of a message in a queue that sets no limit
    token, amqp_login = None, "guest:guest"
    lease_seconds = 5  # also the time limit; it outlasts the slow orders of the crash incident

    def __init__(self, adapter_class, folder, stack):
        self.folder, self.stack = folder, stack
        self.worker, self.starts = None, 0
        self.orders = set()  # the incident's orders, without the background traffic
        self.publishing, self.traffic_ended = threading.Lock(), threading.Event()
        self.traffic = threading.Thread(target=self._send_traffic, daemon=True)
        self.ledger = stack.enter_context(Ledger())
        self.webhook = stack.enter_context(webhooks.Endpoint(200))
        self.chat = stack.enter_context(webhooks.Endpoint(200))
        self.adapter = adapter_class(self)
        self.skipped_seconds = 0
        self.clock = FalseClock(folder / "clock") if self.adapter.allows_false_clock else None
        env = {**self.clock.env, "NIXIE_CLOCK_GRACE": "0"} if self.clock else {}
        self.start_server(env)
        self.url = f"http://127.0.0.1:{self.server.port}"
        self.amqp_url = f"amqp://{self.amqp_login}@127.0.0.1:{self.server.amqp_port}/"
        self.credentials = {"NIXIE_TOKEN": self.token, "AWS_SESSION_TOKEN": self.token} if self.token else {}
        self.headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        self.client = stack.enter_context(contextlib.closing(Client(self.server, timeout=120)))
        self.adapter.set_up()
        self.consumer = stack.enter_context(contextlib.ExitStack())
        stack.callback(self._stop_traffic)

    def start_server(self, env):
        self.server = self.stack.enter_context(server.Server(self.folder / "data", "--alerts-private", *self.adapter.server_flags,
                                                             "--chat", f"json:{self.chat.url}",
                                                             test_clock=False, amqp="127.0.0.1:0", env=env))

    # The application

    def publish(self, ids, key=None):
        with self.publishing:
            self.adapter.publish([self.ledger.orders[order_id] for order_id in ids], key)

    def create(self, count, **fields):
        ids = self.ledger.create(count, **fields)
        self.orders.update(ids)
        return ids

    def send(self, count, **fields):
        ids = self.create(count, **fields)
        self.publish(ids)
        return set(ids)

    def _send_traffic(self):
        try:
            sent_at, is_paused = {}, False  # of the orders that the consumer has not got yet
            while not self.traffic_ended.wait(0.25):
                attempted, now = self.ledger.attempted(), time.monotonic()
                sent_at = {order_id: at for order_id, at in sent_at.items() if order_id not in attempted}
                is_paused = any(is_paused or now - at > self.adapter.traffic_delay_seconds_max for at in sent_at.values())
                if not is_paused:
                    [order_id] = self.ledger.create(1)
                    sent_at[order_id] = now
                    self.publish([order_id])
        except Exception as error:
            self.ledger.errors.append(error)

    def _stop_traffic(self):
        self.traffic_ended.set()
        if self.traffic.ident:
            self.traffic.join()

    def stop_consumer(self):
        self.consumer.close()
        self.worker = None

    def variables(self, version):
        return {"LEDGER_URL": self.ledger.url, "NIXIE_SERVER": self.url, "NIXIE_WORKER_VERSION": version, **self.credentials}

    def start_consumer(self, version):
        self.stop_consumer()
        self.starts += 1
        folder = self.folder / f"consumer{self.starts}"
        folder.mkdir()
        self.worker = self.consumer.enter_context(self.adapter.running(folder, self.variables(version)))

    def deploy(self, version):
        """Replaces the consumer, and waits until the new one has processed an order. The first call starts the traffic."""
        old = {attempt.pid for attempt in self.ledger.attempts}
        self.start_consumer(version)
        if not self.traffic.ident:
            self.traffic.start()
        self.require("the consumer starts", lambda: any(
            attempt.outcome == OK and attempt.version == version and attempt.pid not in old for attempt in self.ledger.attempts))

    def catch_up(self):
        """Waits until the consumer has processed an order from the end of the queue."""
        last = self.send(1)
        self.require("the consumer catches up", lambda: last <= self.ledger.applied())

    def has_crashed(self):
        """True if the consumer's main process was told to crash."""
        return str(self.worker.process.pid) in self.ledger.crashed

    def restart_crashed(self, version):
        """Acts as the supervisor. Returns True if the only worker had crashed."""
        if not self.has_crashed():
            return False
        # Restarting after all leases and backoffs have ended makes the lost messages available together again.
        status = self.status()
        counts = status["counts"]
        if counts["processing"] == 0 and counts["ready"] + status.get("suspended", 0) == counts["pending"]:
            self.start_consumer(version)
        return True

    # The operator

    def cli(self, *arguments, check=True, stdin=b""):
        done = server.run("--server", self.url, *arguments, stdin=stdin, timeout=120, env=self.credentials)
        assert done.returncode == 0 or not check, f"{arguments}: exit status {done.returncode}\n{done.stderr}"
        done.rows = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
        return done

    def create_queue(self, name, **policy):
        self.cli("queues", name, "--put", "-", stdin=json.dumps(policy).encode())

    def configure(self, queue=None, **policy):
        if policy.get("protect"):
            policy |= self.adapter.protect_settings
        self.cli("queues", queue or self.adapter.queue, "--yes", *(f"--set={name}={json.dumps(value)}" for name, value in policy.items()))

    def discard_all(self):
        self.cli("discard", self.adapter.queue, "--all", "--why", "fixed", "--yes")

    def dead(self):
        """Returns the sorted order ids of the dead letters, with any duplicates."""
        letters = self.cli("dead", "--queue", self.adapter.queue, "--all", "--payload").rows
        payloads = (letter.get("payload") or repr(base64.b64decode(letter["payload_base64"])) for letter in letters)
        return sorted(re.search(r"order-\d+", payload)[0] for payload in payloads)

    def causes(self):
        return self.cli("groups", "--queue", self.adapter.queue).rows

    def alerts(self):
        return [json.loads(request.body) for request in self.webhook.received]

    def pages(self, are_recoveries=False):
        """The summaries that the alert `unhealthy` has sent, for any queue."""
        alerts = [json.loads(request.body) for request in self.chat.received]
        return [alert["summary"] for alert in alerts if alert["kind"] == "unhealthy" and (alert["state"] == "healthy") == are_recoveries]

    def get(self, path):
        """Waits poll the HTTP API, which is much cheaper than starting a command."""
        reply = self.client.raw("GET", path, headers=self.headers)
        assert reply.status == 200, reply
        return json.loads(reply.body)

    def status(self):
        return self.get(f"/queues/{encode(self.adapter.queue)}")

    def dead_count(self):
        return self.status()["dead_letters"]

    def has_sent_alerts(self):
        """True if no alert waits for its delivery."""
        if self.client.raw("GET", "/queues/nixie.alerts", headers=self.headers).status == 404:  # the first alert creates it
            return True
        counts = self.get("/queues/nixie.alerts")["counts"]
        return counts["pending"] + counts["processing"] == 0

    def slowdown(self):
        return self.status().get("slowdown")

    # Waits and expectations

    def _check_harness(self):
        assert not self.ledger.errors, self.ledger.errors
        assert self.server.is_running(), f"the server exited\n{self.server.stderr()[-3000:]}"
        assert not self.worker or self.worker.process.poll() is None or self.has_crashed(), f"the consumer exited\n{self._output()}"

    def _output(self):
        return self.worker.output.read_text(errors="replace")[-3000:] if self.worker else ""

    def wait(self, condition, patience=None, is_renewed=True):
        """Returns whether the condition became true. By default, every attempt at one of the incident's orders renews the patience.

        Without an explicit patience, so does a backlog that is smaller than at any earlier time of this wait.
        """
        start = last_progress = time.monotonic()
        seen, smallest_backlog = len(self.ledger.attempts), self.ledger.backlog()
        while True:
            now = time.monotonic()
            self._check_harness()
            if condition():
                return True
            recent = self.ledger.attempts[seen:]
            seen += len(recent)
            if is_renewed and any(attempt.id in self.orders for attempt in recent):
                last_progress = now
            if patience is None and (backlog := self.ledger.backlog()) < smallest_backlog:
                last_progress, smallest_backlog = now, backlog
            if now - last_progress > (patience or self.adapter.patience_seconds) or now - start > MAX_WAIT_SECONDS:
                return False
            time.sleep(POLL_SECONDS)

    def require(self, step, condition):
        """Waits for a step of the set-up. Its failure is an error in the drill, never a known failure."""
        assert self.wait(condition, SET_UP_PATIENCE_SECONDS), f"timed out: {step}\n{self.status()}\n{self._output()}"

    def advance(self, seconds, awaits_deliveries=False):
        """Lets this much of the server's time pass, and then waits for a check of the alerts.

        The server checks its alerts after every step, but before it reviews the incidents. Only the next step reports a new one.
        The steps take less time than a handler does, unless `awaits_deliveries` lets the messages in flight end after each.
        """
        if not self.clock:
            time.sleep(seconds + ALERT_CHECK_SECONDS)
            return
        steps = [min(CLOCK_STEP_SECONDS, seconds - skipped) for skipped in range(0, seconds, CLOCK_STEP_SECONDS)]
        for step in *steps, ALERT_CHECK_SECONDS:
            self.skipped_seconds += step
            self.clock.shift(f"+{self.skipped_seconds}")
            for _ in range(2):  # the first request may arrive in a turn that began before the shift
                self.status()
            if awaits_deliveries:
                self.wait(lambda: self.status()["counts"]["processing"] == 0, DELIVERY_PATIENCE_SECONDS, is_renewed=False)

    def expect(self, expectation, is_met, detail):
        self._check_harness()
        if not is_met:
            raise Missed(expectation, detail)

    def expect_processed(self, expectation, ids, patience=None):
        self.expect(expectation, self.wait(lambda: ids <= self.ledger.applied(), patience),
                    f"{len(ids - self.ledger.applied())} of {len(ids)} orders were not processed")

    def expect_no_pause(self):
        """A fleet has kept processing orders since the ledger's last switch. A single worker may pause, if only to restart."""

    def expect_page(self, number, awaits_deliveries=False):
        """Lets the current problem last until it has paged. That page must have this number."""
        if self.clock and len(self.pages()) < number:
            self.advance(VERDICT_SECONDS, awaits_deliveries)
        self.wait(lambda: len(self.pages()) >= number, PAGE_PATIENCE_SECONDS, is_renewed=False)
        self._expect_page_count(number)

    def _expect_page_count(self, count):
        pages = self.pages()
        self.expect("true-pages", len(pages) == count, f"expected {count}, and got {pages}; {self.status()['health']}")

    def audit(self, dead, expired=frozenset(), patience=None, *, pages):
        """Ends every drill: exactly these orders are dead, all others were processed, and Nixie's counts and pages agree."""
        self._stop_traffic()
        self.expect_processed("nothing-lost", self.ledger.orders.keys() - dead - expired, patience)
        self.wait(lambda: self.dead_count() == len(dead))
        listed = self.dead()
        self.expect("true-counts", listed == sorted(dead), f"{len(listed)} letters are listed, and the ledger has {len(dead)}")
        counts = {"queues": self.cli("queues", self.adapter.queue).rows[0]["dead_letters"],
                  "groups": sum(cause["count"] for cause in self.causes())}
        self.expect("true-counts", set(counts.values()) == {len(dead)}, f"{counts}, and the ledger has {len(dead)}")
        balance = self.cli("balance", check=False)
        self.expect("true-counts", balance.returncode == 0, balance.stdout + balance.stderr)
        self.advance(DEATH_VERDICT_SECONDS)
        self.require("the alerts are delivered", self.has_sent_alerts)
        self._expect_page_count(pages)
