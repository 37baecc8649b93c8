"""What a worker shares with its application: Django's connections, the event loop's executor, and log handlers."""
import pathlib

import pytest

from lib import sdk

WEB = pathlib.Path(__file__).resolve().parent / "web"
DJANGO = """
import asyncio, django, nixie
from asgiref.sync import sync_to_async
from django import db
from django.conf import settings
settings.configure(DATABASES={{"default": {{"ENGINE": "django.db.backends.sqlite3", "NAME": "app.db", "CONN_MAX_AGE": {max_age}}}}})
django.setup()
used = set()

def query():
    used.add(db.connections["default"])
    return db.connection.cursor().execute("SELECT 1")

def function(message):
    query()
    assert message.text == "good"

async def coroutine(message):
    cursor = await sync_to_async(query)()
    await asyncio.sleep(message.id % 4 / 50)  # other jobs end while this cursor is open
    await sync_to_async(cursor.fetchall)()
    assert message.text == "good"

nixie.Worker("orders", {handler}, concurrency=4).run()
print("is connected:", any(wrapper.connection is not None for wrapper in used))
"""


def run_jobs(app, queue):
    queue.batch([{"payload": payload, "max_retries": 1} for payload in ["good", "good", "bad"] * 6])
    app.until(lambda: queue.counts()["succeeded"] + queue.counts()["dead"] == 18, queue.counts)
    assert queue.counts()["succeeded"] == 12, app.output.read_text()


@pytest.mark.parametrize("max_age", [0, None])
@pytest.mark.parametrize("handler", ["function", "coroutine", "lambda message: coroutine(message)"])
def test_djangos_connections_follow_their_maximum_age(program, orders, handler, max_age):
    sdk.python(WEB)
    queue = orders()
    app = program(DJANGO.format(handler=handler, max_age=max_age), queue.server, WEB / "build")
    run_jobs(app, queue)
    app.process.terminate()
    assert app.process.wait(120) == 0 and f"is connected: {max_age is None}" in app.output.read_text()


def test_a_worker_needs_neither_django_nor_the_executor_nor_a_prompt_error_log(program, orders):
    sdk.python(WEB)
    queue = orders()
    run_jobs(program("""
import asyncio, logging, sys, threading, nixie

async def handle(message):
    for _ in range(40):
        asyncio.get_running_loop().run_in_executor(None, threading.Event().wait)
    assert message.text == "good" and "django" not in sys.modules

mailer = logging.Handler(logging.ERROR)
mailer.emit = lambda record: threading.Event().wait()
logging.getLogger().addHandler(mailer)
nixie.Worker("orders", handle).run()
""", queue.server, WEB / "build"), queue)
