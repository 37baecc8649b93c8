"""Orders that fail or hang at a webhook receiver do not stop the delivery of the others."""
import contextlib

import pytest

from incidents.adapters import python_library
from incidents.drill import Drill
from incidents.ledger import OK, healthy
from incidents.scenarios import BAD_CURRENCY, buggy
from lib.kafka import free_ports

CONCURRENCY = 8  # the default of a queue that pushes


class Receiver(python_library.Consumer):
    server_flags = ("--push-allow", "127.0.0.1")

    def create_queue(self):
        self.port, = free_ports(1)
        self.drill.create_queue(self.queue, push={"url": f"http://127.0.0.1:{self.port}/", "timeout_seconds": 3},
                                backoff={"cap_seconds": 1}, breaker={"open_seconds": 1})

    def command(self):
        return [*self.python("webhook_receiver.py"), str(self.port)]


@pytest.fixture
def drill(tmp_path):
    with contextlib.ExitStack() as stack:
        drill = Drill(Receiver, tmp_path, stack)
        drill.deploy("1")
        drill.expect_processed("worker-starts", drill.send(100))
        yield drill


def send_mixed(drill, bad_count, spacing):
    """Returns the bad orders."""
    ids = [order_id for _ in range(bad_count) for order_id in drill.create(1, currency=BAD_CURRENCY) + drill.create(spacing - 1)]
    drill.publish(ids)
    return set(ids[::spacing])


def test_one_order_in_five_fails(drill):
    drill.configure(**{"breaker.open_seconds": 300})  # an opening outlasts the drill's patience
    drill.ledger.switch(buggy)
    bad = send_mixed(drill, 100, spacing=5)
    drill.wait(lambda: drill.dead_count() >= len(bad))
    drill.audit(bad, pages=1)


def test_some_orders_hang(drill):
    ledger = drill.ledger

    def hanging(order, _version):
        if order["currency"] == BAD_CURRENCY:
            ledger.wait_for_switch()
        return OK

    def hung_calls():
        return sum(order_id in hung for order_id in list(ledger.running))

    ledger.switch(hanging)
    drill.configure(backoff=None)  # with the default, all second attempts precede any third one
    hung = send_mixed(drill, 64, spacing=10)
    drill.require("the retries start", lambda: hung_calls() > len(hung) + CONCURRENCY)
    later, before = drill.send(1), hung_calls()
    drill.expect_processed("worker-continues", later)
    retries = hung_calls() - before
    drill.expect("later-orders-pass", retries <= 3 * CONCURRENCY, f"a healthy order waited for {retries} retries")
    drill.expect_page(1)
    ledger.switch(healthy)
    drill.audit(set(), pages=1)


def test_a_long_run_of_orders_fails(drill):
    ledger = drill.ledger
    ledger.switch(buggy)
    bad, later = drill.send(1000, currency=BAD_CURRENCY), drill.send(200)

    def tried():
        return len(bad & ledger.attempted())

    drill.wait(lambda: later <= ledger.applied() or tried() > 500)
    drill.expect("later-orders-pass", later <= ledger.applied() and tried() <= 500,
                 f"{len(later - ledger.applied())} healthy orders wait, and {tried()} bad ones were tried")
    drill.expect_page(1)
    ledger.switch(healthy)
    drill.audit(set(), pages=1)
