"""Which failures of real Celery workers `protect` retries."""
import json

import pytest

from lib import celery_workers as fixtures
from lib import sqs
from lib.python_library import AWS

broker, celery_packages, celery_worker, tasks = fixtures.broker, fixtures.celery_packages, fixtures.celery_worker, fixtures.tasks

PROTECT = {"protect": True, "backoff": {"kind": "fixed", "base_seconds": 3600}}
TASKS = """
from celery.exceptions import Reject
os.environ["C_FORCE_ROOT"] = "1"  # for pickle
app.conf.update(accept_content=["json", "pickle"], worker_lost_wait=1, task_annotations={"annotated": {"max_retries": 0}})

def fail(*_):
    charge("bad")

def reject():
    raise Reject("invalid")

def task(name, function=fail, **options):
    function.__name__ = name  # Celery refuses that of a lambda
    return app.task(function, name=name, **options)

refund = task("refund", lambda name: note(name))

def send(name, *arguments, **options):
    task(name, *arguments, **options).apply_async(link_error=refund.si(name))
"""
FINAL = """
send("linked")
send("pickled", serializer="pickle")
send("timed_out", lambda: time.sleep(60), time_limit=1)
send("killed", lambda: os.kill(os.getpid(), 9))
(task("chained").si() | refund.si("next")).apply_async(link_error=refund.si("chained"))
task("once", max_retries=0).delay()
task("annotated").delay()
task("handled", on_failure=lambda *_: note("handled"), autoretry_for=[Exception], max_retries=1, default_retry_delay=0).delay()
task("keywords", autoretry_for=[Exception], retry_kwargs={"max_retries": 0}).delay()
task("argument", lambda self: self.retry(max_retries=0), bind=True).delay()
task("excluded", dont_autoretry_for=[TimeoutError]).delay()
task("rejected", reject).delay()
task("long_trace", lambda: exec("raise ExceptionGroup('many', [KeyError(str(n) * 8000) for n in range(9)])"), max_retries=0).delay()
"""
ORDINARY = """
task("ordinary").delay()
task("exhausted", autoretry_for=[Exception], max_retries=1, default_retry_delay=0).delay()
task("hung", lambda: time.sleep(60), time_limit=1).delay()
"""


def names(tasks, status):
    return sorted(message["headers"]["task"] for message in tasks.all(status=status))


def test_only_ordinary_failures_are_retried(celery_worker, tasks):
    tasks.put(**PROTECT)
    worker = celery_worker(TASKS + FINAL + ORDINARY)
    worker.wait_for(lambda: len(worker.notes()) >= 6 and tasks.counts()["ready"] + tasks.counts()["processing"] == 0)
    assert names(tasks, "pending") == ["exhausted", "hung", "ordinary"] and tasks.counts()["dead"] == 13
    assert set(worker.notes()) == {"chained", "handled", "killed", "linked", "pickled", "timed_out"}
    assert {group["error_class"] for group in tasks.groups()} == {
        "PaymentTimeout", "TimeLimitExceeded", "WorkerLostError", "MaxRetriesExceededError", "Reject", "ExceptionGroup"}


@pytest.mark.parametrize("pool", ["prefork", "threads"])
def test_a_failure_is_final_without_its_report(celery_worker, tasks, pool):
    tasks.put(**PROTECT)
    worker = celery_worker(TASKS + """
nixie._reporter.Sender.send = lambda *_: None
task("once", max_retries=0).delay(), task("rejected", reject).delay(), task("ordinary").delay()""", pool=pool)
    worker.wait_for(lambda: tasks.counts()["dead"] == 2 and tasks.counts()["ready"] + tasks.counts()["processing"] == 0)
    assert names(tasks, "pending") == ["ordinary"]


@pytest.mark.parametrize("policy, dead", [({}, 2), ({"retry_rejected": True}, 0)])
def test_over_sqs_a_final_failure_dies_at_its_visibility_timeout(celery_worker, broker, policy, dead):
    client = sqs.connect(broker)
    client.create_queue(QueueName="dlq")
    redrive = {"deadLetterTargetArn": "arn:aws:sqs:us-east-1:000000000000:dlq", "maxReceiveCount": 5}
    queue = broker.client.queue("celery")
    queue.put(**PROTECT, **policy)
    client.set_queue_attributes(QueueUrl="celery", Attributes={"RedrivePolicy": json.dumps(redrive), "VisibilityTimeout": "600"})
    worker = celery_worker(TASKS + """
app.conf.broker_transport_options = {"is_secure": False, "wait_time_seconds": 1}
celery.signals.task_postrun.connect(lambda **_: note("end"), weak=False)
send("linked"), task("once", max_retries=0).delay(), task("ordinary").delay()""",
                           CELERY_BROKER_URL=f"sqs://key:secret@127.0.0.1:{broker.port}", **AWS)
    worker.wait_for(lambda: worker.notes().count("end") == 4 and queue.counts()["processing"] == 3)
    for message in queue.list(status="processing"):
        queue.extend(message["id"], lease_seconds=1)
    worker.wait_for(lambda: queue.counts()["processing"] == 0)
    assert queue.counts()["pending"] == 3 - dead
    assert [message["error_class"] for message in broker.client.queue("dlq").all()] == ["PaymentTimeout"] * dead


def test_a_final_failure_has_the_cause_of_an_ordinary_one(celery_worker, tasks):
    worker = celery_worker(TASKS + 'task("ordinary").delay(), task("once", max_retries=0).delay()')
    worker.wait_for(lambda: tasks.counts()["dead"] == 2)
    assert [group["count"] for group in tasks.groups()] == [2]


@pytest.mark.parametrize("protocol", [1, 2])
def test_each_unregistered_task_has_its_own_cause(celery_worker, tasks, protocol):
    worker = celery_worker(f'app.conf.task_protocol = {protocol}\napp.send_task("shop.mail"), app.send_task("shop.resize")')
    worker.wait_for(lambda: tasks.counts()["dead"] == 2)
    assert sorted(group["title"] for group in tasks.groups()) == [
        f"NotRegistered: task shop.{name} is not registered" for name in ("mail", "resize")]


def test_an_unregistered_task_is_retried_although_it_has_error_callbacks(celery_worker, tasks):
    tasks.put(**PROTECT)
    worker = celery_worker(TASKS + 'app.send_task("shop.mail", link_error=refund.si("mail")), send("linked")')
    worker.wait_for(lambda: worker.notes() and tasks.counts()["ready"] + tasks.counts()["processing"] == 0)
    assert (names(tasks, "pending"), names(tasks, "dead"), worker.notes()) == (["shop.mail"], ["linked"], ["linked"])
