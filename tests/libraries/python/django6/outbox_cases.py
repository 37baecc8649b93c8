"""The tests of an application with `outbox`, besides those in transaction_cases.py. They run on SQLite and on PostgreSQL."""
import datetime
import io
import json
import uuid

import pytest
from case_fixtures import committing, name_database, stored
from django.core import mail
from django.core.management import call_command
from django.db import DatabaseError, connection, transaction
from django.db.models import F
from django.tasks.exceptions import InvalidTask
from django.test import SimpleTestCase, TransactionTestCase
from django.utils import timezone
from store.tasks import calls, record

import nixie.testing
from nixie._transport import Transport
from nixie.django import _outbox, run_task
from nixie.django.outbox.models import Row


def after(seconds):
    return record.using(run_after=timezone.now() + datetime.timedelta(seconds=seconds))


@committing
def test_an_enqueue_only_inserts_a_row(enqueue, monkeypatch, django_assert_num_queries):
    monkeypatch.setattr(record.get_backend(), "supports_get_result", False)
    monkeypatch.delattr(Transport, "__init__")
    monkeypatch.delattr(Transport, "attempt")
    with django_assert_num_queries(1):
        result = enqueue(1)
    row = Row.objects.get()
    assert (row.uuid, row.queue) == (uuid.UUID(result.id), "default")
    payload = json.dumps({"task": "store.tasks.record", "args": [1], "kwargs": {}, "nixie_task_id": result.id})
    assert json.loads(row.message) == {"payload": payload, "key": "store.tasks.record", "priority": 3,
                                       "headers": {"nixie-uid": result.id}, "properties": {"message_id": result.id}}


def test_any_text_arrives_unchanged(drain):
    text = "'); %s \\ \0 \ud800 é 😀"
    record.enqueue(text)
    assert drain() == [text] and not Row.objects.exists()


def test_a_task_keeps_its_queue_and_settings(drain, nixie_server):
    record.using(queue_name="mail/é", priority=100, max_retries=7).enqueue(1)
    assert drain() == []
    [message] = nixie_server.drain("mail/é", run_task).succeeded
    assert (message.raw["priority"], message.raw["max_retries"], calls) == (9, 7, [1])


def test_a_delay_counts_from_the_creation_of_its_row(drain):
    after(9000).enqueue("old")
    assert 8000 < json.loads(Row.objects.get().message)["delay_seconds"] <= 9000
    Row.objects.update(created_at=F("created_at") - datetime.timedelta(seconds=6000))
    after(5000).enqueue("late")
    after(1000).enqueue("early")
    assert drain() == ["early", "old", "late"]


def test_a_task_that_no_server_accepts_is_refused(drain, monkeypatch):
    monkeypatch.setattr(_outbox, "PAYLOAD_BYTES_MAX", 1000)
    with transaction.atomic():
        for task, argument in (record.using(queue_name="é" * 128), 1), (record.using(queue_name=""), 1), (record, "x" * 1000):
            with pytest.raises(InvalidTask, match="bytes"):
                task.enqueue(argument)
        record.enqueue("valid")
    assert drain() == ["valid"]


def test_a_row_that_the_server_refuses_fails_the_test(drain):
    record.enqueue("x" * 1024 * 1024)
    with pytest.raises(nixie.ApiError, match="payload"):
        drain()


def test_a_failed_insert_rolls_back_its_transaction(drain):
    def refuse(*_):
        raise DatabaseError

    with transaction.atomic():
        record.enqueue(1)
        with connection.execute_wrapper(refuse), pytest.raises(DatabaseError):
            record.enqueue(2)
    assert drain() == []


def test_a_drain_in_a_transaction_runs_only_the_earlier_tasks_once(drain):
    record.enqueue("earlier")
    with transaction.atomic():
        record.enqueue("rolled back")
        assert drain() == ["earlier"]
        transaction.set_rollback(True)
    assert drain() == ["earlier"]


@committing
def test_manual_transactions(nixie_server, enqueue):
    transaction.set_autocommit(False)
    enqueue("rolled back")
    transaction.rollback()
    enqueue(1)
    assert nixie_server.drain("default", run_task).succeeded == []
    transaction.commit()
    transaction.set_autocommit(True)
    nixie_server.drain("default", run_task)
    assert calls == [1]


@committing
def test_only_the_named_database_counts(nixie_server, enqueue, monkeypatch):
    name_database(monkeypatch, outbox="other")
    with transaction.atomic():
        enqueue(1)
        transaction.set_rollback(True)
    assert (Row.objects.count(), Row.objects.using("other").count()) == (0, 1)
    nixie_server.drain("default", run_task)
    assert calls == [1]


@committing
def test_the_row_joins_the_last_commit_or_follows_it():
    with transaction.atomic():
        transaction.on_commit(lambda: counts.append(Row.objects.count()))
        with transaction.atomic(using="other"):
            record.enqueue(1)
        counts = [Row.objects.count()]
    with transaction.atomic(using="other"):
        with transaction.atomic():
            record.enqueue(2)
        counts.append(Row.objects.count())
    assert [*counts, Row.objects.count()] == [0, 1, 1, 2]


@committing
def test_the_rows_of_a_live_site_are_left_alone(nixie_server, monkeypatch):
    record.enqueue(1)
    monkeypatch.delattr(mail, "outbox")
    assert nixie_server.drain("default", run_task).succeeded == [] and Row.objects.count() == 1


@pytest.mark.django_db
def test_a_dump_has_no_tasks():
    record.enqueue(1)
    call_command("dumpdata", "nixie_outbox", stdout=(output := io.StringIO()))
    assert json.loads(output.getvalue()) == []


class WithoutDatabase(SimpleTestCase):
    def test_a_drain_needs_none(self):
        with nixie.testing.temporary_server() as server:
            server.client.enqueue("default", {"task": "store.tasks.record", "args": [1]})
            server.drain("default", run_task)
        assert calls == [1]


class WithCommits(TransactionTestCase):
    async def check(self):
        """Each test leaves a row behind."""
        assert await Row.objects.acount() == 0
        with nixie.testing.temporary_server() as server:
            server.client.enqueue("default", {"args": ["direct"]})
            await record.aenqueue(1)
            assert await Row.objects.acount() == 1 and stored(server) == ["direct"]

    async def test_first(self):
        await self.check()

    async def test_second(self):
        await self.check()
