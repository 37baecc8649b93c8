"""A new Django 6 project, set up from the guide alone."""
import json
import signal

import pytest

from lib import guides, runbook
from lib.client import seconds
from lib.django_project import PAGE

MORE_TASKS = '''
import asyncio
from django.contrib.auth.models import User
from django.tasks.signals import task_enqueued, task_finished, task_started


@task
async def count_users():
    await asyncio.sleep(0)
    return await User.objects.acount()


@task(takes_context=True)
def succeed_at_second_attempt(context):
    return 1 // (context.attempt - 1)


def undeclared():
    print("ran undeclared code")


def report(signal, task_result, **_):
    event = {task_enqueued: "enqueued", task_started: "started", task_finished: "finished"}[signal]
    outcome = task_result.return_value if task_result.status == "SUCCESSFUL" else [e.exception_class_path for e in task_result.errors]
    print("signal", event, task_result.task.name, task_result.status, task_result.args, outcome, flush=True)


for signal in task_enqueued, task_started, task_finished:
    signal.connect(report)
'''


def signals(output):
    return [line for line in output.splitlines() if line.startswith("signal ")]


def test_from_a_bug_to_the_redrive(project):
    [work], (enqueue, groups, redrive) = runbook.blocks("Run a worker", PAGE), runbook.blocks("From a bug to the redrive", PAGE)
    with project.worker(work) as worker:
        project.run(enqueue)
        project.wait(worker, succeeded=1, dead=1)
    assert "[task store.tasks.charge] KeyError: 'CHF'" in project.run(groups)
    assert project.queue.letters()[0]["key"] == "store.tasks.charge"
    project.append("store/tasks.py", 'RATES["CHF"] = 1.1\n')
    project.append("queues.yaml", *guides.samples("django.md", "yaml"))
    with project.worker(work) as worker:
        project.run(redrive + "nixie apply queues.yaml --yes && nixie schedules default monthly-fee --run")
        output = project.wait(worker, succeeded=3, dead=0)
    assert "order 2 at the rate 1.1" in output and "order 7" in output and "order 1" not in output
    assert "1 passed" in project.run("python -m pytest --ds mysite.settings test_charge.py")


def test_the_signals_are_those_of_the_immediate_backend(project):
    project.append("store/tasks.py", MORE_TASKS)
    project.run("python manage.py migrate auth")
    calls = "charge.enqueue(1, 'EUR'); asyncio.run(count_users.aenqueue()); succeed_at_second_attempt.enqueue()"
    sent = signals(project.shell(calls))
    with project.worker() as worker:
        *first_attempts, _, retried = signals(project.wait(worker, succeeded=3))
    assert retried == "signal finished succeed_at_second_attempt SUCCESSFUL [] 1"
    project.append("mysite/settings.py", "del TASKS\n")
    assert sorted(sent + first_attempts) == sorted(signals(project.shell(calls))) and len(sent) == 3


def test_priorities_delays_and_queues(project):
    project.append("mysite/settings.py", 'TASKS["default"]["QUEUES"] = ["default", "other"]\ndel TASKS["default"]["OPTIONS"]\n')
    priorities = [-100, -10, -1, 0, 1, 2, 5, 10, 50, 100]
    delayed = int(project.shell(f"""
import datetime
for priority in {priorities}:
    charge.using(priority=priority).enqueue(priority, "EUR")
charge.using(queue_name="other").enqueue(1, "CHF")
print(charge.using(run_after=datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=1)).enqueue(1, "EUR").id)
"""))
    with project.worker() as worker:
        output = project.wait(worker, succeeded=10, pending=1)
        worker.until(lambda: project.queue.client.queue("other").all()[0]["retry_count"], lambda: "the second queue is not served")
    assert [int(line.split()[2]) for line in output.splitlines() if line.startswith("charged")] == priorities[::-1]
    message = project.queue.read(delayed)
    assert 3500 < seconds(message["available_at"], message["created_at"]) <= 3600


def test_only_declared_tasks_run(project):
    project.append("mysite/settings.py", 'TASKS["default"].pop("OPTIONS", None)\n')
    project.append("store/tasks.py", MORE_TASKS)
    project.append("store/unused.py", "print('ran undeclared code')")
    for name in "store.tasks.undeclared", "store.unused.anything", "os.getpid", "":
        project.queue.enqueue(json.dumps({"task": name}))
    for payload in "{", "[]", '{"task": "store.tasks.charge", "args": "12"}':
        project.queue.enqueue(payload)
    with project.worker() as worker:
        assert "ran undeclared code" not in project.wait(worker, dead=7)
    failures = sorted((letter["error_class"], letter["retry_count"]) for letter in project.queue.letters())
    assert failures == [("PermanentError", 1)] * 3 + [("UnknownTask", 3)] * 4


@pytest.mark.parametrize("error", ["TimeoutError", "ConnectionRefusedError"])
def test_an_enqueue_gives_up_within_five_seconds(project, error):
    """On a simulated clock, on which a silent server takes the whole timeout to connect, to read the request and to reply."""
    assert 4.5 < float(project.shell(f"""
import nixie, time
now = 0
def sleep(seconds):
    global now
    now += seconds
def exchange(transport, index, request, timeout):
    sleep(3 * timeout * ({error} is TimeoutError))
    raise {error}
time.monotonic, time.sleep, nixie._transport.Transport._exchange = lambda: now, sleep, exchange
try:
    charge.enqueue(1, "EUR")
except nixie.UnavailableError:
    print(now)
""")) <= 5


def test_a_frozen_server_stores_a_retried_enqueue_once(project):
    project.server.process.send_signal(signal.SIGSTOP)
    try:
        output = project.shell("try:\n    charge.enqueue(1, 'EUR')\nexcept Exception as error:\n    print(repr(error))")
    finally:
        project.server.process.send_signal(signal.SIGCONT)
    assert "UnavailableError" in output and project.queue.counts()["pending"] <= 1


def test_mistakes_are_named(project, start):
    assert "not among the QUEUES" in project.run("! python manage.py nixie_worker defualt")
    project.env["NIXIE_SERVER"] = f"http://127.0.0.1:{start(env={'NIXIE_TOKEN': 'a-token-that-the-worker-lacks'}).port}"
    assert "CommandError: 401" in project.run("! python manage.py nixie_worker")
    project.append("mysite/settings.py", 'TASKS["default"]["OPTIONS"] = {"url": "x"}\n')
    assert "unknown option 'url'" in project.run("! python manage.py check")
