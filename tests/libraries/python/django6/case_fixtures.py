"""The fixtures of the files *_cases.py, which run in a Django project that has the database `other`."""
import json

import pytest
from asgiref.sync import async_to_sync
from django.tasks import task_backends
from store.tasks import calls, record

from nixie.django import NixieBackend, run_task

committing = pytest.mark.django_db(transaction=True, databases=["default", "other"])


@pytest.fixture(autouse=True)
def forget_calls():
    calls.clear()


@pytest.fixture(params=[pytest.param(True, marks=committing, id="committing"), pytest.param(False, marks=pytest.mark.django_db, id="wrapped")])
def drain(nixie_server):
    """Runs a test with real commits, and within pytest-django's transaction. Returns the calls so far."""
    def run():
        nixie_server.drain("default", run_task)
        return calls
    return run


@pytest.fixture(params=["enqueue", "aenqueue"])
def enqueue(request):
    return record.enqueue if request.param == "enqueue" else async_to_sync(record.aenqueue)


def name_database(monkeypatch, **options):
    backend = NixieBackend("default", {"OPTIONS": options})
    monkeypatch.setattr(task_backends._connections, "default", backend, raising=False)


def stored(server):
    messages = server.client._transport.request("GET", "/queues/default/messages", b"").json["messages"]
    return [json.loads(message["payload"])["args"][0] for message in messages]
