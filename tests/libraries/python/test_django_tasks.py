"""A new Django 6 project, set up from the guide alone."""
import contextlib
import itertools
import json
import os
import pathlib
import signal
import sys

import pytest

from lib import guides, runbook, sdk
from lib.client import Client, seconds
from lib.packages import install

PAGE = "docs/workers/django.md"
PACKAGES = pathlib.Path(__file__).resolve().parent / "django6"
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


@pytest.fixture(scope="session")
def python():
    """Django 6 needs Python 3.12."""
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
    program = sys.executable if sys.version_info >= (3, 12) else sdk.need(cache / "nixie/python-3.13/bin/python3")
    install(PACKAGES / "requirements.txt", PACKAGES / "build", program, "-m", "pip", "install", "--quiet", "--upgrade", "--no-deps",
            "--target", "build", "-r", "requirements.txt")
    return program


class Project:
    def __init__(self, folder, python, site, server):
        self.folder, self.server, self.numbers = folder / "project", server, itertools.count()
        self.queue = Client(server).queue("default")
        self.queue.put(backoff={"kind": "fixed", "base_seconds": 0})
        self.folder.mkdir()
        (folder / "bin").mkdir()
        (folder / "bin/python").symlink_to(python)
        self.env = {"PATH": f"{folder}/bin:{os.environ['PATH']}", "PYTHONPATH": f"{site}:{PACKAGES}/build", "PYTHONDONTWRITEBYTECODE": "1",
                    "NIXIE_SERVER": f"http://127.0.0.1:{server.port}"}
        self.run("python -m django startproject mysite . && python manage.py startapp store")
        self.append("mysite/settings.py", 'INSTALLED_APPS += ["store"]\n' + guides.samples("django.md", "python")[0])
        for name, text in guides.files("django.md", "python").items():
            self.append(name, text)

    def append(self, name, text):
        with open(self.folder / name, "a") as file:
            file.write(text)

    def run(self, commands):
        return runbook.run_commands(commands, self.env, self.folder)

    def shell(self, source):
        (self.folder / "script").write_text("from store.tasks import *\n" + source)
        return self.run("python manage.py shell -v 0 <script")

    @contextlib.contextmanager
    def worker(self, command="python manage.py nixie_worker"):
        folder = self.folder.parent / f"worker{next(self.numbers)}"
        folder.mkdir()
        with sdk.running(["sh", "-c", f"cd '{self.folder}' && exec {command}"], folder, self.env) as worker:
            yield worker
            worker.process.terminate()
            assert worker.process.wait(60) == 0

    def wait(self, worker, **counts):
        worker.until(lambda: counts.items() <= self.queue.counts().items(), self.queue.counts, 60)
        return worker.output.read_text()


@pytest.fixture
def project(tmp_path, python, site, start):
    return Project(tmp_path, python, site, start(test_clock=False))


def signals(output):
    return [line for line in output.splitlines() if line.startswith("signal ")]


def test_from_a_bug_to_the_redrive(project):
    [work], (enqueue, groups, redrive) = runbook.blocks("Set up", PAGE), runbook.blocks("From a bug to the redrive", PAGE)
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
    project.append("mysite/settings.py", 'TASKS["default"]["QUEUES"] = ["default", "other"]\n')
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
