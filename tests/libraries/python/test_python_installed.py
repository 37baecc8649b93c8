"""An application that pip has installed has its own functions as culprits."""
# ruff: noqa: F811
import os
import subprocess
import sys

import pika
import pytest

from lib.python_hooks import PATIENT, broker, packages  # noqa: F401
from lib.python_library import causes
from lib.server import environment

CULPRIT = "total (prices.py)"
FAILING = "import toolkit\n\ndef total(price):\n    return toolkit.double(price)\n"
HANDLERS = """
import functools, threading
import toolkit
from .prices import total

def plain(message):
    total(None)

def with_option(option, message):
    total(None)

async def coroutine(message):
    total(None)

@toolkit.wrapping
def wrapped(message):
    total(None)

@toolkit.hiding
@toolkit.hiding
def hidden(message):
    total(None)

def hang(message):
    threading.Event().wait()

def closure(price):
    return lambda message: total(price)

class Orders(toolkit.Consumer):
    def __call__(self, message):
        total(None)

def consume(hook):
    with hook:
        total(None)
"""
TOOLKIT = """
import functools

def double(value):
    return value * 2

def middleware(message, handler):
    return handler(message)

def hiding(function):
    return lambda message: function(message)

def wrapping(function):
    return functools.wraps(function)(hiding(function))

class Consumer:
    def dispatch(self, message):
        self(message)
"""
IN_NAMESPACE = "from {} import cloud\n\ndef handle(message):\n    cloud.fail()\n"
FILES = {
    "toolkit.py": TOOLKIT,
    "single.py": FAILING,
    "billing/__init__.py": "",
    "billing/prices.py": FAILING,
    "billing/handlers.py": HANDLERS,
    "billing/main.py": "import nixie\nfrom .prices import total\nnixie.Worker('orders', lambda message: total(None)).run()\n",
    "billing/tasks.py": "from django.tasks import task\nfrom .prices import total\n\n@task\ndef bill():\n    total(None)\n",
    "native/cloud.py": "def fail():\n    raise TypeError\n",
    "native/app/__init__.py": IN_NAMESPACE.format("native"),
    "native/lone.py": IN_NAMESPACE.format("native"),
    "extended/__init__.py": "__path__ = __import__('pkgutil').extend_path(__path__, __name__)\n",
    "extended/cloud.py": "def fail():\n    raise TypeError\n",
    "extended/app/__init__.py": IN_NAMESPACE.format("extended"),
    "pyproject.toml": '[project]\nname = "billing"\nversion = "1"\n[tool.setuptools]\npy-modules = ["toolkit", "single"]\n'
                      'packages = ["billing", "native", "native.app", "extended", "extended.app"]\n',
}
IMPORTS = "import functools, runpy, nixie, toolkit, single, native.app, native.lone, extended.app\nfrom billing.handlers import *\n"


def write_files(folder, prefix=""):
    for name in filter(lambda name: name.startswith(prefix), FILES):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(FILES[name])
    return folder


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    """The folder in which pip has put the application and its library `toolkit`."""
    source, prefix = write_files(tmp_path_factory.mktemp("source")), tmp_path_factory.mktemp("prefix")
    done = subprocess.run([sys.executable, "-m", "pip", "install", "--no-index", "--no-cache-dir", "--no-build-isolation", "--ignore-installed",
                           "--prefix", prefix, source], env=environment(), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=240)
    assert done.returncode == 0, done.stdout + done.stderr
    [file] = prefix.rglob("toolkit.py")
    return file.parent


@pytest.fixture
def queue(broker):
    queue = broker.client.queue("orders")
    queue.put(max_retries=1)
    return queue


def letter_of(worker, queue):
    """Returns the dead letter of a new message, with its cause's `culprit`."""
    message = queue.enqueue()
    worker.until(lambda: queue.read(message)["status"] == "dead", queue.counts)
    letter = queue.read(message)
    return letter | {"culprit": queue.client.group(letter["death"]["group"]).get("culprit")}


@pytest.mark.parametrize("arguments, culprit", [
    ("plain", CULPRIT),
    ("functools.partial(with_option, 1)", CULPRIT),
    ("coroutine", CULPRIT),
    ("wrapped", CULPRIT),
    ("hidden", CULPRIT),
    ("closure(None)", CULPRIT),
    ("Orders()", CULPRIT),
    ("Orders().dispatch", CULPRIT),
    ("plain, middleware=toolkit.middleware", CULPRIT),
    ("single.total", "total (single.py)"),
    ("native.app.handle", "handle (__init__.py)"),
    ("native.lone.handle", "handle (lone.py)"),
    ("extended.app.handle", "handle (__init__.py)"),
])
def test_the_handler_names_the_application(program, broker, queue, installed, arguments, culprit):
    worker = program(f"{IMPORTS}nixie.Worker('orders', {arguments}).run()", broker, installed)
    assert letter_of(worker, queue)["culprit"] == culprit
    assert "nixie-application" not in worker.output.read_text()


def test_a_module_that_runs_as_the_program(program, broker, queue, installed):
    worker = program("import runpy\nrunpy.run_module('billing.main', run_name='__main__', alter_sys=True)", broker, installed)
    assert letter_of(worker, queue)["culprit"] == CULPRIT


@pytest.mark.parametrize("handler", ["toolkit.hiding(plain)", "functools.partial(toolkit.middleware, handler=plain)", "int"])
def test_an_uncertain_package_is_not_declared(program, broker, queue, installed, handler):
    worker = program(f"{IMPORTS}nixie.Worker('orders', {handler}).run()", broker, installed)
    assert "nixie-application" not in letter_of(worker, queue)["detail"]


@pytest.mark.parametrize("handler", ["plain", "wrapped", "hidden"])
def test_the_cause_is_the_same_as_in_the_source_folder(program, broker, queue, installed, tmp_path, handler):
    source = f"{IMPORTS}nixie.Worker('orders', {handler}, max_jobs=1).run()"
    first = letter_of(program(source, broker, write_files(tmp_path / "source", "billing/"), installed), queue)
    second = letter_of(program(source, broker, installed), queue)
    assert first["detail"].startswith("Traceback") and second["detail"].startswith(f"nixie-application {installed}/billing/\nTraceback")
    assert first["death"]["group"] == second["death"]["group"]


def test_a_hung_handler(program, broker, queue, installed):
    queue.put(max_retries=1, max_attempt_seconds=1)
    worker = program(f"{IMPORTS}nixie.Worker('orders', hang).run()", broker, installed)
    assert letter_of(worker, queue)["culprit"] == "hang (handlers.py)"
    assert "timed out" in worker.output.read_text() and "nixie-application" not in worker.output.read_text()


def expect_culprits(worker, queue, *expected):
    worker.until(lambda: [cause[2] for cause in causes(queue)] == list(expected), lambda: causes(queue))


@pytest.mark.parametrize("call", [
    "consume(nixie.hooks.pika('orders', pika.BasicProperties(message_id='a')))",
    "nixie.hooks.lambda_batch(wrapped, partial=True)"
    "({'Records': [{'messageId': 'a', 'eventSource': 'aws:sqs', 'eventSourceARN': 'arn:orders'}]})",
], ids=["block", "lambda"])
def test_a_hook(program, broker, queue, installed, call):
    with pika.BlockingConnection(pika.URLParameters(broker.amqp_url)) as connection:
        channel = connection.channel()
        channel.basic_publish("", "orders", "bad", pika.BasicProperties(message_id="a"))
        channel.basic_reject(next(channel.consume("orders"))[0].delivery_tag, requeue=False)
    source = f"{PATIENT}{IMPORTS}import pika, signal\ntry:\n    {call}\nfinally:\n    signal.pause()\n"
    expect_culprits(program(source, broker, installed), queue, CULPRIT)


CELERY = """
import celery, os
app = celery.Celery("tasks", broker=os.environ["AMQP_URL"])
nixie.hooks.celery(app)
app.task(wrapped).delay(1)
app.task(with_option, bind=True, autoretry_for=[TypeError], max_retries=0).delay(1)
app.tasks["celery.accumulate"].delay(index=1)
app.worker_main(["worker", "--pool=solo", "--without-mingle", "--without-gossip"])
"""


def test_celery(program, broker, installed):
    worker, queue = program(PATIENT + IMPORTS + CELERY, broker, installed, AMQP_URL=broker.amqp_url), broker.client.queue("celery")
    expect_culprits(worker, queue, "", CULPRIT, CULPRIT)
    assert [cause[0] for cause in causes(queue)] == ["IndexError", "TypeError", "TypeError"]


DRAMATIQ = """
import dramatiq, os, signal
from dramatiq.brokers.rabbitmq import RabbitmqBroker
broker = RabbitmqBroker(url=os.environ["AMQP_URL"])
nixie.hooks.dramatiq(broker)
dramatiq.actor(wrapped, broker=broker, max_retries=0).send(1)
dramatiq.Worker(broker).start()
signal.pause()
"""


def test_dramatiq(program, broker, installed):
    worker = program(PATIENT + IMPORTS + DRAMATIQ, broker, installed, packages("libraries/python/tasks"), AMQP_URL=broker.amqp_url)
    expect_culprits(worker, broker.client.queue("default"), CULPRIT)


def test_django(project, installed):
    project.env["PYTHONPATH"] += f"{os.pathsep}{installed}"
    project.append("mysite/settings.py", 'INSTALLED_APPS += ["billing"]\n')
    result_id = project.shell("from billing.tasks import bill\nprint(bill.using(max_retries=1).enqueue().id)").split()[-1]
    with project.worker() as worker:
        project.wait(worker, dead=1)
    [cause] = project.queue.groups()
    assert cause["title"].startswith("[task billing.tasks.bill] TypeError") and cause["culprit"] == CULPRIT
    shown = project.shell(f"from billing.tasks import bill\nprint(bill.get_result('{result_id}').errors[0].traceback)")
    assert shown.startswith("Traceback")
