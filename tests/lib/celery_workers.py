"""Celery workers with the Python library's hook."""
import pytest

from lib import python_hooks as hooks
from lib.python_hooks import PATIENT
from lib.python_library import samples

broker, celery_packages = hooks.broker, hooks.celery_packages

TASKS = """
import os, time

def note(text):
    with open("ledger", "a") as ledger:
        print(text, file=ledger)

def wait_for(name):
    while not os.path.exists(name):
        time.sleep(0.05)

@app.task
def slow(order="good"):
    note("start")
    wait_for("finish")
    charge(order)
    return 1
"""
SAMPLE = samples("celery.md")[0]


@pytest.fixture
def celery_worker(program, broker, celery_packages):
    def run(code, *paths, app=SAMPLE, pool="prefork", **variables):
        main = f'\napp.worker_main(["worker", "--pool={pool}", "--concurrency=2", "--without-mingle", "--without-gossip"])\n'
        worker = program(PATIENT + app + TASKS + code + main, broker, *celery_packages, *paths,
                         **{"CELERY_BROKER_URL": broker.amqp_url, **variables})
        ledger = worker.output.with_name("ledger")
        ledger.touch()
        worker.notes = lambda: ledger.read_text().split()
        worker.signal = lambda name: ledger.with_name(name).touch()
        worker.wait_for = lambda condition: worker.until(condition, worker.notes, 90)
        return worker
    return run


@pytest.fixture
def tasks(broker):
    queue = broker.client.queue("celery")
    queue.put()
    return queue
