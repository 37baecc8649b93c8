"""A server with one source, and the tests that apply to every broker whose queues lose what Nixie collects."""
import collections
import contextlib
import os
import re
import signal
import subprocess
import time

from lib.client import Client
from lib.observe import eventually


def certificate(folder, name, subject="IP:127.0.0.1"):
    """Returns the paths of a self-signed certificate and its key."""
    cert, key = folder / f"{name}.crt", folder / f"{name}.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
                    f"/CN={name}", "-addext", f"subjectAltName={subject}", "-out", cert, "-keyout", key], check=True, capture_output=True)
    return cert, key


@contextlib.contextmanager
def frozen(process):
    process.send_signal(signal.SIGSTOP)
    try:
        os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)  # its threads run until one of them takes the signal
        yield
    finally:
        process.send_signal(signal.SIGCONT)


def numbered(count, size=0):
    return [f"{i:05}".ljust(size, ".") for i in range(count)]


class Collector:
    """The source is named `orders`. By default it collects broker.dlq and may send to any queue."""

    def __init__(self, start, folder, broker, *flags):
        self.broker, self.secrets = broker, folder / "secrets"
        self.secrets.mkdir(exist_ok=True)
        for name, value in broker.secrets.items():
            self.set_secret(name, value)
        self.server = start("--secrets-dir", self.secrets, *flags, test_clock=False)

    def set_secret(self, name, value):
        (self.secrets / ".new").write_text(value)
        (self.secrets / ".new").replace(self.secrets / name)

    def request(self, method, path, *body):
        with contextlib.closing(Client(self.server, timeout=120)) as client:
            return client.call(method, path, *body)

    def call(self, method, path, *body):
        reply = self.request(method, path, *body)
        assert reply.status < 300, reply
        return reply.json if reply.body else None

    def definition(self, options=None, **members):
        return {"url": self.broker.url, "allow": ["*"], "observe_seconds": 3600, "options": {**self.broker.options, **(options or {})},
                **({} if "live" in members else {"dead": [self.broker.dlq]}), **members}

    def add(self, **members):
        return self.call("PUT", "/sources/orders", self.definition(**members))

    def refusal(self, **members):
        reply = self.request("PUT", "/sources/orders", self.definition(**members))
        assert reply.status >= 400, reply
        return reply.body.decode()

    def status(self):
        return self.call("GET", "/sources/orders")["status"]

    def wait(self, **expected):
        try:
            eventually(lambda: expected.items() <= self.status().items(), 120)
        except AssertionError:
            raise AssertionError(f"expected {expected}, but the status is {self.status()}") from None

    def letters(self):
        with contextlib.closing(Client(self.server, timeout=120)) as client:
            return sorted(client.queue("orders").letters(limit=1000), key=lambda letter: letter["id"])

    def collect(self, count, **members):
        self.add(**members)
        self.wait(collected=count)
        return self.letters()

    def redrive(self, **members):
        return self.call("POST", "/redrives", {"queue": "orders", "all": True, "sample": 0, **members})

    def plan_findings(self, **members):
        return self.redrive(dry_run=True, **members)["warnings"]

    def wait_for_job(self, job, condition):
        def current():
            return self.call("GET", f"/redrives/{job['id']}")
        eventually(lambda: condition(current()), 120)
        return current()

    def reports_duplicates(self, job):
        return any(warning["code"] == "resent" for warning in self.call("GET", f"/redrives/{job['id']}")["warnings"])

    def await_retries(self):
        """Waits for several failed attempts, and returns the source's error."""
        eventually(lambda: self.status()["errors"] >= 3 and self.status()["error"], 120)
        return self.status()["error"]

    def refused_letters(self, count=1):
        """Waits for this many letters that the broker refused. Each gets the member `refusal`, the broker's reason."""
        def refused():
            letters = self.call("GET", "/dead?limit=1000&attempts=yes&q=queue:orders")["letters"]
            return [{**letter, "refusal": letter["attempts"][-1]["error"]} for letter in sorted(letters, key=lambda letter: letter["id"])
                    if letter["attempts"][-1].get("error_class") == "RedriveRefused"]
        eventually(lambda: len(refused()) == count)
        return refused()

    def work(self, count):
        """Processes live messages and returns them."""
        done = []
        with contextlib.closing(Client(self.server, timeout=120)) as client:
            queue = client.queue("orders")

            def step():
                for message in queue.claim_many(100, lease_seconds=600):
                    queue.succeed(message)
                    done.append(message)
                return len(done) >= count
            eventually(step, 120)
        return done

    def assert_collected(self, payloads):
        """Waits until the broker's queue is empty. A repeat is acceptable only if it is marked."""
        def unmarked():
            return [m["payload"] for m in self.letters() if not m["source"].get("possible_duplicate")]
        self.wait(lag=0)
        eventually(lambda: self.broker.depth(self.broker.dlq) == 0 and len(unmarked()) >= len(payloads), 120)
        surplus = collections.Counter(unmarked())
        surplus.subtract(payloads)
        assert not any(surplus.values()), f"repeated: {+surplus}, missing: {-surplus}"


class QueueBrokerTests:
    """Needs the fixtures `nixie`, a Collector, and `broker`, which has a queue `work` that dead-letters to `dlq`."""

    def test_round_trip_with_a_second_death(self, nixie, broker):
        broker.put(broker.work, ["a"])
        broker.fail(1)
        first, = nixie.collect(1)
        assert (first["payload"], first["source"]["topic"]) == ("a", broker.work)
        nixie.redrive()
        broker.fail(1)
        nixie.wait(collected=2)
        second, = nixie.letters()
        assert (second["id"], second["redrive_count"]) == (first["id"], 1)
        nixie.redrive()
        assert broker.take(broker.work, 1) == ["a"]
        nixie.wait(sent=2, lag=0)
        assert nixie.letters() == []

    def test_a_falling_backlog_holds_a_sample_until_the_messages_ahead_have_left(self, nixie, broker):
        broker.put(broker.dlq, ["letter"] * 2)
        nixie.collect(2, observe_seconds=3)
        broker.put(broker.work, ["ahead"] * 400)
        path = f"/redrives/{nixie.redrive(topic=broker.work, sample=1)['id']}"

        def work(consumed, arrived):
            broker.consume(broker.work, consumed)
            broker.put(broker.work, ["live"] * arrived)
            time.sleep(0.2)
            return nixie.call("GET", path)

        eventually(lambda: re.search("is falling.*--without-evidence", str(work(1, 0)["waiting_for"])), 120)
        for _ in range(40):  # more than two periods
            assert work(1, 0)["sent"] == 1

        broker.put(broker.work, ["live"] * 5)
        time.sleep(1.5)
        for _ in range(30):  # arrivals do not end the wait
            assert work(5, 1)["sent"] == 1

        broker.put(broker.work, ["live"] * 150)
        eventually(lambda: "no consumer" in nixie.call("GET", path)["waiting_for"], 120)
        for _ in range(20):
            assert work(0, 1)["sent"] == 1

        eventually(lambda: work(10, 9)["state"] == "stopped", 120)  # a depth gives no proof
        held = nixie.call("GET", path)
        assert broker.depth(broker.work) > 20 and (held["sent"], held["unverified"]) == (1, 1) and "no evidence" in held["stop_reason"]
        nixie.call("PATCH", path, {"state": "running"})
        nixie.wait(sent=2)

    def test_dry_run_counts_and_warns_of_removal(self, nixie, broker):
        broker.put(broker.dlq, numbered(17))
        report = nixie.call("PUT", "/sources/orders?dry_run=true", nixie.definition(dead=[broker.dlq, "misspelt"]))
        assert report["topics"] == [{"name": broker.dlq, "live": False, "records": 17}], report
        assert report["removes_records"] and "misspelt" in str(report), report
        assert broker.was_never_delivered(broker.dlq)

    def test_equal_messages_are_all_kept(self, nixie, broker):
        broker.put(broker.dlq, ["same"] * 3)
        nixie.add()
        nixie.wait(collected=3)
        nixie.assert_collected(["same"] * 3)

    def test_a_pattern_collects_every_matching_queue(self, nixie, broker):
        queues = [broker.declare(f"{broker.work}-{i}-error") for i in range(5)]
        for queue in [*queues, broker.work]:
            broker.put(queue, [queue])
        assert sorted(m["payload"] for m in nixie.collect(5, dead=[f"{broker.work}*-error"])) == queues
        assert broker.was_never_delivered(broker.work)

    def test_a_live_pattern_does_not_give_dead_letters_to_workers(self, nixie, broker):
        broker.put(broker.dlq, ["dead"])
        broker.put(broker.work, ["live"])
        assert [m["payload"] for m in nixie.collect(1, live=[broker.work + "*"], dead=[broker.dlq])] == ["dead"]
        assert [m["payload"] for m in nixie.work(1)] == ["live"]

    def test_a_letter_without_an_origin_goes_to_the_chosen_queue(self, nixie, broker):
        broker.put(broker.dlq, numbered(300))
        assert {m["source"]["topic"] for m in nixie.collect(300)} == {None}
        nixie.redrive(topic=broker.work)
        assert sorted(broker.take(broker.work, 300)) == numbered(300)

    def test_a_letter_stays_dead_if_its_queue_is_gone(self, nixie, broker):
        broker.put(broker.work, ["a"])
        broker.fail(1)
        nixie.collect(1)
        broker.delete(broker.work)
        assert any(finding.get("missing") and "does not exist" in finding["message"] for finding in nixie.plan_findings())
        nixie.redrive()
        letter, = nixie.refused_letters()
        assert letter["payload"] == "a" and "does not exist" in letter["refusal"]

    def test_live_consumption_is_bounded(self, nixie, broker):
        broker.options.pop("visibility-timeout", None)  # the short one of these tests must not expire here
        broker.put(broker.work, numbered(90))
        nixie.add(live=[broker.work], backlog=3)
        nixie.wait(consumed=3, lag=87)
        messages = nixie.work(90)
        assert sorted(m["payload"] for m in messages) == numbered(90)
        nixie.wait(consumed=90, lag=0)
        assert broker.depth(broker.dlq) == 0

    def test_pause_and_resume(self, nixie, broker):
        nixie.add()
        nixie.wait(state="running")
        nixie.call("POST", "/sources/orders/pause")
        broker.put(broker.dlq, numbered(300))
        eventually(lambda: nixie.status()["lag"])
        nixie.call("POST", "/sources/orders/resume")
        nixie.assert_collected(numbered(300))

    def test_killing_nixie_loses_nothing(self, nixie, broker):
        payloads = numbered(900)
        nixie.add()
        for start in 0, 300, 600:
            nixie.server.kill()
            broker.put(broker.dlq, payloads[start:start + 300])
            nixie.server.start()
            eventually(lambda: nixie.status()["collected"])
        nixie.assert_collected(payloads)

    def test_killing_the_broker_loses_nothing(self, nixie, broker):
        broker.put(broker.dlq, ["redriven"])  # not by rejection, which RabbitMQ may repeat when it recovers
        letter, = nixie.collect(1)
        nixie.wait(lag=0)
        broker.put(broker.dlq, numbered(300))
        broker.server.kill()
        try:
            nixie.wait(state="failing")
            nixie.call("POST", "/redrives", {"queue": "orders", "filter": f"id:{letter['id']}", "topic": broker.work})
        finally:
            broker.restart()
        nixie.server.restart(kill=True)
        assert broker.take(broker.work, 1) == ["redriven"]
        nixie.assert_collected(numbered(300))

    def test_a_hung_broker_blocks_neither_clients_nor_shutdown(self, nixie, broker):
        broker.put(broker.work, ["a"])
        broker.fail(1)
        nixie.collect(1)
        with frozen(broker.server.process):
            nixie.redrive()
            nixie.call("POST", "/queues/other/messages", {"payload": "x"})
            assert nixie.status()["sent"] == 0
            nixie.server.restart()
        assert broker.take(broker.work, 1) == ["a"]

    def test_a_full_nixie_stops_reading(self, start, tmp_path, broker):
        nixie = Collector(start, tmp_path, broker, "--payload-max", "512K", "--segment-bytes", "1M", "--data-max-bytes", "16M")
        nixie.add()
        for size in 400000, 20000:
            while nixie.request("POST", "/queues/ballast/messages", {"payload": "x" * size}).status != 507:
                pass
        payloads = numbered(300, 200)
        broker.put(broker.dlq, payloads)
        nixie.wait(state="full")
        eventually(lambda: nixie.status()["lag"])
        nixie.call("DELETE", "/queues/ballast?discard=true")
        nixie.assert_collected(payloads)

    def test_an_oversized_message_stays_in_the_broker_and_does_not_block_it(self, start, tmp_path, broker):
        nixie = Collector(start, tmp_path, broker, "--payload-max", "64K", "--segment-bytes", "1M")
        queue = broker.declare(broker.work + "-large")
        broker.put(queue, ["before", "x" * 900000, "after", "last"])
        nixie.add(live=[queue], backlog=1)
        assert sorted(m["payload"] for m in nixie.work(3)) == ["after", "before", "last"]
        eventually(lambda: "remains in the broker" in str(nixie.status()["warning"]) and nixie.letters())
        assert [m["error_class"] for m in nixie.letters()] == ["RecordTooLarge"]
        nixie.server.stop()
        eventually(lambda: broker.take(queue, 1) == ["x" * 900000])
