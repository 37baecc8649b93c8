"""Which failures of real Celery workers `protect` retries."""
import json

import pytest

from lib import celery_workers as fixtures
from lib import guides, sqs
from lib.python_library import AWS

broker, celery_packages, celery_worker, tasks = fixtures.broker, fixtures.celery_packages, fixtures.celery_worker, fixtures.tasks

PROTECT = {"protect": True, "backoff": {"kind": "fixed", "base_seconds": 3600}}
TASKS = """
import celery.signals, celery.worker.request, celery.worker.strategy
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
app.conf.result_backend = "cache+memory://"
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
task("expected", throws=(TimeoutError,)).delay()
task("returned", after_return=lambda *_: None).delay()
task("unknown_option", idempotent=False).delay()
task("unknown_function", retry_when=lambda *_: False).delay()
task("request", Request=type("Own", (celery.worker.request.Request,), {})).delay()
task("strategy", Strategy=staticmethod(lambda *args, **kwargs: celery.worker.strategy.default(*args, **kwargs))).delay()
task("inherited", base=type("Base", (celery.Task,), {"after_return": lambda *_: None})).delay()
for name in "task_failure", "task_postrun":
    getattr(celery.signals, name).connect(lambda **_: None, sender=task(name), weak=False)
    app.tasks[name].delay()
step = refund.si("step")
celery.chord([task("member").si(), task("before_member").si() | step, task("before_chord").si() | celery.chord([step, step], step)])(step)
"""
ORDINARY = """
task("ordinary").delay()
task("exhausted", autoretry_for=[Exception], max_retries=1, default_retry_delay=0).delay()
task("hung", lambda: time.sleep(60), time_limit=1).delay()
task("options", bind=True, acks_late=True, rate_limit="100/s", soft_time_limit=60, track_started=True, ignore_result=False,
     throws=(KeyError,), dont_autoretry_for=[KeyError], retry_backoff=True).apply_async(expires=600, countdown=0.1, headers={"tenant": 1})
(task("first_step").si() | refund.si("next")).apply_async(link=refund.si("linked"))
celery.group(task("grouped").si()).delay()

class InContext(celery.Task):
    _session = None
    session = property(lambda self: self._session)

    def __call__(self, *args):
        self.calls = 1
        return self.run(*args)

    def on_success(self, *_):
        pass

task("in_context", base=InContext).delay()

def observe(**_):
    pass

observe.__module__ = "sentry_sdk.integrations.celery.beat"
celery.signals.task_failure.connect(observe)
"""


def names(tasks, status):
    return sorted(message["headers"]["task"] for message in tasks.all(status=status))


def test_only_ordinary_failures_are_retried(celery_worker, tasks):
    tasks.put(**PROTECT)
    worker = celery_worker(TASKS + FINAL + ORDINARY)
    worker.wait_for(lambda: len(worker.notes()) >= 6 and tasks.counts()["ready"] + tasks.counts()["processing"] == 0)
    assert names(tasks, "pending") == ["exhausted", "first_step", "grouped", "hung", "in_context", "options", "ordinary"]
    assert tasks.counts()["dead"] == 25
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


def test_a_rejection_that_the_hook_has_not_classified_is_final(celery_worker, tasks):
    tasks.put(**PROTECT)
    worker = celery_worker(TASKS + """
from celery.backends.base import DisabledBackend

class Unreachable(DisabledBackend):
    def mark_as_done(self, *_):
        raise ConnectionError

app.conf.accept_content = ["json"]
task("refused", serializer="pickle").delay(), task("unstored", lambda: None, backend=Unreachable(app)).delay(), task("ordinary").delay()""")
    worker.wait_for(lambda: len(tasks.all()) == 3 and tasks.counts()["ready"] + tasks.counts()["processing"] == 0)
    assert (names(tasks, "pending"), names(tasks, "dead")) == (["ordinary"], ["refused", "unstored"])
    assert "retry_rejected" not in worker.output.read_text()


@pytest.mark.parametrize("code, reason", [
    ("celery.signals.task_failure.connect(lambda **_: None, weak=False)", "the task_failure receiver __main__.<lambda>"),
    ("app.Task.after_return = lambda *_: None", "the task attribute after_return"),
    ("celery.Task.on_failure = lambda *_: None", "the task attribute on_failure")])
def test_a_worker_says_that_every_failure_is_final(celery_worker, tasks, code, reason):
    tasks.put(**PROTECT)
    worker = celery_worker(TASKS + code + '\ntask("ordinary").delay()', pool="solo")
    worker.wait_for(lambda: tasks.counts()["dead"] == 1)
    [line] = [line for line in worker.output.read_text().splitlines() if "retry_rejected" in line]
    assert f"{reason} (all tasks)" in line


def test_a_hook_that_only_reports_asks_for_no_retry(celery_worker, tasks):
    tasks.put(**PROTECT)
    worker = celery_worker(TASKS + 'task("late", acks_late=True, acks_on_failure_or_timeout=False).delay(), app.send_task("shop.mail")',
                           app=guides.replaced(fixtures.SAMPLE, "hooks.celery(app)", "hooks.celery(app, dead_letters=False)"), pool="solo")
    worker.wait_for(lambda: tasks.counts()["dead"] == 2)
    assert {group["error_class"] for group in tasks.groups()} == {"PaymentTimeout", "NotRegistered"}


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
app.loader.on_process_cleanup = lambda: note("end")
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
