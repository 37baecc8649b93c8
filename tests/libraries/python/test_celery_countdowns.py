"""A Celery worker raises its prefetch count for each countdown task that it holds."""
import pytest

from lib import celery_workers as fixtures

broker, celery_packages, celery_worker, tasks = fixtures.broker, fixtures.celery_packages, fixtures.celery_worker, fixtures.tasks

COUNTDOWNS = 12  # the worker's two processes prefetch 8
WITHOUT_HOOK = fixtures.SAMPLE.replace("nixie.hooks.celery(app)", "")


@pytest.mark.parametrize("app", [fixtures.SAMPLE, WITHOUT_HOOK], ids=["hook", "no hook"])
def test_countdown_tasks_do_not_stop_a_worker(celery_worker, broker, tasks, app):
    worker = celery_worker(f"""
import kombu
app.conf.task_queues = [kombu.Queue(name, routing_key=name) for name in ("celery", "mail")]
for queue in "celery", "mail":
    for _ in range({COUNTDOWNS}):
        bill.apply_async(["good"], countdown=86400, queue=queue)
    for _ in range(5):
        bill.apply_async(["good"], queue=queue)""", app=app)
    worker.wait_for(lambda: tasks.counts()["succeeded"] == 5)
    mail = broker.client.queue("mail")
    worker.wait_for(lambda: mail.counts()["succeeded"] == 5)
    assert tasks.counts()["processing"] == mail.counts()["processing"] == COUNTDOWNS
