"""The tests of an application with `on_commit`. test_django_commit.py runs them in a Django project that has the database `other`."""
import collections
import datetime
import json
import logging
import time

import pytest
from asgiref.sync import async_to_sync
from django.contrib.auth.models import User
from django.db import transaction
from django.tasks.exceptions import InvalidTask
from django.tasks.signals import task_enqueued, task_started
from django.test import TestCase, TransactionTestCase
from django.utils import timezone
from store.tasks import calls, count_users, parent, record

import nixie.testing
from nixie._transport import Transport
from nixie.django import run_task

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


def stored(server):
    messages = server.client._transport.request("GET", "/queues/default/messages", b"").json["messages"]
    return [json.loads(message["payload"])["args"][0] for message in messages]


def fail_sends(monkeypatch, error, values):
    """Makes each attempt to send one of the values raise the error. Returns the number of attempts for each value."""
    def attempt(transport, method, path, body, *arguments):
        if method == "POST" and transport is Transport.replacement:
            value = json.loads(json.loads(body)["payload"])["args"][0]
            attempts[value] += 1
            if value in values:
                raise error
        return original(transport, method, path, body, *arguments)

    attempts, original = collections.Counter(), Transport.attempt
    monkeypatch.setattr(Transport, "attempt", attempt)
    return attempts


def logged_as_unsent(caplog):
    return [json.loads(entry.args[-1])["args"][0] for entry in caplog.records if entry.levelno == logging.ERROR]


def test_the_outermost_commit_sends_in_order(drain, enqueue):
    with transaction.atomic():
        enqueue(1)
        with transaction.atomic():
            enqueue(2)
        assert drain() == []
    enqueue(3)
    assert drain() == [1, 2, 3] == drain()


def test_a_rollback_sends_nothing(drain, enqueue):
    with pytest.raises(KeyError), transaction.atomic():
        with transaction.atomic():
            enqueue("inner block of a failed one")
        raise KeyError
    with transaction.atomic():
        enqueue("before")
        with pytest.raises(KeyError), transaction.atomic():
            enqueue("failed block")
            raise KeyError
        savepoint = transaction.savepoint_create()
        enqueue("manual savepoint")
        transaction.savepoint_rollback(savepoint)
        enqueue("after")
    with transaction.atomic():
        enqueue("marked for rollback")
        transaction.set_rollback(True)
    assert drain() == ["before", "after"]


def test_arguments_are_checked_and_copied_at_once(drain, enqueue):
    with transaction.atomic():
        items = [1]
        enqueue(items).args[0].append("changed in the result")
        items.append("changed by the caller")
        with pytest.raises(TypeError):
            enqueue(object())
        with pytest.raises(ValueError):
            enqueue(float("nan"))
        with pytest.raises(InvalidTask, match="365 days"):
            record.using(run_after=timezone.now() + datetime.timedelta(days=366)).enqueue(1)
    assert drain() == [[1]]


def test_the_worker_reports_the_id_of_the_result(drain, enqueue, nixie_server):
    def note(signal, task_result, **_):
        seen[signal].append(task_result.id)

    seen = {task_enqueued: [], task_started: []}
    for signal in seen:
        signal.connect(note)
    with transaction.atomic():
        ids = [enqueue(1).id, enqueue(2).id]
        assert seen[task_enqueued] == [] and nixie_server.client.state(ids[0]) is None
    ids.append(enqueue(3).id)
    drain()
    assert seen == {task_enqueued: ids, task_started: ids} and len(set(ids)) == 3
    assert [nixie_server.client.state(id).status for id in ids] == ["succeeded"] * 3


def test_a_task_enqueues_a_task(drain):
    parent.enqueue()
    assert drain() == ["child"]


def test_an_async_task_sees_the_rows_of_the_test(drain):
    User.objects.create(username="ada")
    count_users.enqueue()
    assert drain() == [1]


def test_a_refused_task_is_logged_and_the_others_are_sent(drain, caplog):
    with transaction.atomic():
        record.enqueue(1)
        refused = record.using(queue_name="x" * 300).enqueue("refused")
        record.enqueue(2)
    assert drain() == [1, 2]
    [error] = [entry.getMessage() for entry in caplog.records if entry.levelno == logging.ERROR]
    assert "store.tasks.record" in error and '["refused"]' in error and refused.id in error


@committing
def test_a_failing_callback_or_receiver_loses_no_task(nixie_server):
    def fail(**_):
        raise KeyError

    task_enqueued.connect(fail)
    with pytest.raises(KeyError), transaction.atomic():
        record.enqueue(1)
        transaction.on_commit(fail)
        record.enqueue(2)
        record.enqueue(3)
    task_enqueued.disconnect(fail)
    assert stored(nixie_server) == [1, 2, 3]


@committing
def test_an_outage_is_not_waited_out_for_each_task(nixie_server, monkeypatch, caplog):
    skipped, monotonic = [], time.monotonic
    monkeypatch.setattr(time, "sleep", skipped.append)
    monkeypatch.setattr(time, "monotonic", lambda: monotonic() + sum(skipped))
    monkeypatch.setattr(record.get_backend(), "_enqueue_seconds", 300)
    attempts = fail_sends(monkeypatch, nixie.UnavailableError("refused"), [1, 2, 3, 4, 6])
    with transaction.atomic():
        for value in range(1, 8):
            record.enqueue(value)
    assert [value for value, count in attempts.items() if count > 1] == [1, 2, 6]
    assert stored(nixie_server) == [5, 7] and logged_as_unsent(caplog) == [1, 2, 3, 4, 6]


@committing
@pytest.mark.parametrize("autocommit", [True, False])
def test_an_exit_during_the_sending_logs_the_remaining_tasks(nixie_server, monkeypatch, caplog, autocommit):
    fail_sends(monkeypatch, SystemExit(1), [2])
    transaction.set_autocommit(autocommit)
    with pytest.raises(SystemExit):
        with transaction.atomic():
            for value in 1, 2, 3:
                record.enqueue(value)
        transaction.commit()
    transaction.set_autocommit(True)
    assert stored(nixie_server) == [1] and logged_as_unsent(caplog) == [2, 3]


@committing
def test_only_the_named_database_counts(nixie_server, enqueue):
    with transaction.atomic(using="other"):
        enqueue(1)
        with transaction.atomic():
            enqueue(2)
            assert stored(nixie_server) == [1]
        assert stored(nixie_server) == [1, 2]


@committing
def test_manual_transactions(nixie_server, enqueue):
    transaction.set_autocommit(False)
    enqueue("rolled back")
    transaction.rollback()
    enqueue(1)
    with transaction.atomic():
        enqueue(2)
    assert stored(nixie_server) == []
    transaction.commit()
    assert stored(nixie_server) == [1, 2]
    transaction.set_autocommit(True)
    assert stored(nixie_server) == [1, 2]


@committing
def test_a_result_can_be_cancelled(nixie_server):
    with transaction.atomic():
        waited = record.enqueue(1)
    for result in waited, record.enqueue(2):
        assert nixie_server.client.cancel("default", result.id) and nixie_server.client.state(result.id).status == "discarded"


@pytest.mark.django_db
def test_captured_callbacks_send_once(nixie_server, django_capture_on_commit_callbacks):
    with django_capture_on_commit_callbacks(execute=True):
        record.enqueue(1)
    assert stored(nixie_server) == [1]
    assert len(nixie_server.drain("default", run_task).succeeded) == 1


def test_an_unknown_task_does_not_wait_in_a_test(nixie_server):
    nixie_server.client.enqueue("default", {"task": "store.tasks.missing"})
    [(message, error)] = nixie_server.drain("default", run_task, raise_dead=False).dead
    assert (message.attempt, type(error).__name__) == (3, "UnknownTask")


class WithTestData(TestCase):
    @classmethod
    def setUpTestData(cls):
        record.enqueue("of the class")

    def check(self, name):
        with nixie.testing.temporary_server() as server:
            record.enqueue(name)
            server.drain("default", run_task)
        assert calls == ["of the class", name]

    def test_first(self):
        self.check("first")

    def test_second(self):
        self.check("second")


class WithCommits(TransactionTestCase):
    async def test_an_async_caller_without_a_transaction(self):
        with nixie.testing.temporary_server() as server:
            await record.aenqueue(1)
            assert stored(server) == [1]
