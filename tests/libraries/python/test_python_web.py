"""The recipes for FastAPI and Django, in the application of web/app."""
import contextlib
import http.client
import json
import pathlib
import re
import shutil
import signal

import pytest

from lib import guides, sdk
from lib.client import Client

WEB = pathlib.Path(__file__).resolve().parent / "web"
UVICORN = "import uvicorn; uvicorn.main(['service:app', '--port=0'])"
DJANGO = """
import django, nixie
from django.core.management import call_command
from django.test import RequestFactory
django.setup()
from store import models, views
call_command("migrate", run_syncdb=True)
for _ in range({orders}):
    views.place(RequestFactory().post("/"))
"""


@pytest.fixture
def charges(start):
    server = start(test_clock=False)
    with contextlib.closing(Client(server)) as client:
        queue = client.queue("charges")
        queue.server = server
        queue.put(max_retries=1)
        yield queue


@pytest.fixture
def recipe(program, tmp_path):
    sdk.python(WEB)
    app = shutil.copytree(WEB / "app", tmp_path / "recipe")
    for name, text in (guides.files("web-frameworks.md#fastapi", "python") | guides.files("web-frameworks.md#django", "python")).items():
        (app / name).parent.mkdir(parents=True, exist_ok=True)
        (app / name).write_text(text)
    return lambda source, server: program(source, server, app, WEB / "build", DJANGO_SETTINGS_MODULE="store.settings")


def charged(app, queue, jobs):
    app.until(lambda: queue.counts()["succeeded"] + queue.counts()["dead"] == jobs, queue.counts)
    return sorted(map(int, re.findall(r"charged (\d+)", app.output.read_text())))


def test_fastapi(recipe, charges):
    def port():
        return re.search(r"running on http://127.0.0.1:(\d+) ", app.output.read_text())

    def post(path):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", int(port()[1]), timeout=120)) as connection:
            connection.request("POST", path)
            return json.load(connection.getresponse())

    app = recipe(UVICORN, charges.server)
    app.until(port, lambda: "not listening")
    replies = [post(f"/orders/{order}") for order in [*range(40), 0]]
    assert [reply["duplicate"] for reply in replies] == [False] * 40 + [True]
    assert (charged(app, charges, 40), charges.counts()["dead"]) == (list(range(40)), 0)
    app.process.terminate()
    assert app.process.wait(60) == -signal.SIGTERM and "Application shutdown complete" in app.output.read_text()


def test_fastapi_stops_with_its_worker(recipe, start):
    app = recipe(UVICORN, start(env={"NIXIE_TOKEN": "a-token-that-the-service-lacks"}))
    assert app.process.wait(120) != 0 and "the worker is stopping: 401" in app.output.read_text()


def test_django_survives_broken_connections(recipe, charges):
    app = recipe(DJANGO.format(orders=20) + "call_command('worker')", charges.server)
    assert charged(app, charges, 20) == list(range(1, 21))
    app.process.terminate()
    assert app.process.wait(60) == 0


def test_django_coroutines_survive_broken_connections(recipe, charges):
    app = recipe(DJANGO.format(orders=3) + """
from asgiref.sync import sync_to_async
async def charge(message):
    order = await models.Order.objects.aget(pk=message.json()["order"])
    await sync_to_async(order.charge)()
nixie.Worker("charges", charge).run()
""", charges.server)
    assert charged(app, charges, 3) == [1, 2, 3]
