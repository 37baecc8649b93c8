"""Real Celery workers, and the notice that Nixie cannot see their failures."""
import pytest

from lib import celery_workers as fixtures

broker, celery_packages, celery_worker, tasks = fixtures.broker, fixtures.celery_packages, fixtures.celery_worker, fixtures.tasks

HOOK = "nixie.hooks.celery(app)"
SETUPS = {
    "hook": (HOOK, {}),
    "reports only": ("nixie.hooks.celery(app, dead_letters=False)", {}),
    "no hook": ("", {"celery": "celery_without_hook"}),
    "protocol 1": ("app.conf.task_protocol = 1", {"celery": "celery_without_hook"}),
}
# Results, control messages and events have queues of their own, which are consumed with no-ack.
TRAFFIC = """
import threading
app.conf.update(result_backend="rpc://", worker_send_task_events=True)

def watch():
    with app.connection() as connection:
        app.events.Receiver(connection, handlers={"*": lambda event: None}).capture()

def use():
    bill.delay("good").get(disable_sync_subtasks=False)
    app.control.ping(limit=1, timeout=60)
    note("done")

@celery.signals.worker_ready.connect
def begin(**_):
    for target in watch, use:
        threading.Thread(target=target, daemon=True).start()
"""


@pytest.mark.parametrize("setup", SETUPS)
def test_only_the_task_queue_of_a_worker_without_the_hook_has_it(celery_worker, broker, tasks, setup):
    code, expected = SETUPS[setup]
    worker = celery_worker(TRAFFIC, app=fixtures.SAMPLE.replace(HOOK, code))
    worker.wait_for(worker.notes)
    queues = broker.client.get("/queues").json["queues"]
    assert any("pidbox" in q["queue"] for q in queues)
    assert {q["queue"]: q["unseen_failures"]["reason"] for q in queues if "unseen_failures" in q} == expected
