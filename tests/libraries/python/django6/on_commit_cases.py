"""The tests of an application without an outbox, besides those in transaction_cases.py."""
import collections
import json
import logging
import time

import pytest
from asgiref.sync import async_to_sync
from case_fixtures import committing, name_database, stored
from django.core.exceptions import SynchronousOnlyOperation
from django.db import transaction
from django.tasks.signals import task_enqueued
from django.test import TransactionTestCase
from store.tasks import record

import nixie.testing
from nixie._transport import Transport
from nixie.django import run_task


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


def test_a_refused_task_raises_after_the_others_are_sent(drain, caplog):
    with pytest.raises(nixie.ApiError):
        with transaction.atomic():
            record.enqueue(1)
            refused = record.using(queue_name="x" * 300).enqueue("refused")
            record.enqueue(2)
        drain()  # stands for the commit of a wrapped test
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
    called = []
    with pytest.raises(nixie.UnavailableError), transaction.atomic():
        for value in range(1, 8):
            record.enqueue(value)
        transaction.on_commit(lambda: called.append(True))
    assert called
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
def test_a_failed_send_raises_from_a_manual_commit(nixie_server, monkeypatch):
    fail_sends(monkeypatch, nixie.ApiError(403, "forbidden", ""), [1])
    transaction.set_autocommit(False)
    record.enqueue(1)
    record.enqueue(2)
    with pytest.raises(nixie.ApiError):
        transaction.commit()
    transaction.set_autocommit(True)
    assert stored(nixie_server) == [2]


@committing
def test_only_the_named_database_counts(nixie_server, enqueue, monkeypatch):
    name_database(monkeypatch, on_commit="default")
    with transaction.atomic(using="other"):
        enqueue(1)
        with transaction.atomic():
            enqueue(2)
            assert stored(nixie_server) == [1]
        assert stored(nixie_server) == [1, 2]


def test_a_coroutine_cannot_bypass_its_callers_transaction(drain):
    @async_to_sync
    async def enqueue_blocking(value):
        record.enqueue(value)

    with transaction.atomic(), pytest.raises(SynchronousOnlyOperation, match="aenqueue"):
        enqueue_blocking(1)
    enqueue_blocking(2)
    assert drain() == [2]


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


class WithCommits(TransactionTestCase):
    async def test_an_async_caller_without_a_transaction(self):
        with nixie.testing.temporary_server() as server:
            await record.aenqueue(1)
            assert stored(server) == [1]
