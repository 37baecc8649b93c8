"""The tests of an application that pass both with and without an outbox."""
import datetime

import pytest
from case_fixtures import committing
from django.contrib.auth.models import User
from django.core.handlers.base import BaseHandler
from django.db import connections, transaction
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
from django.tasks.signals import task_enqueued, task_started
from django.test import TestCase
from django.utils import timezone
from store.tasks import calls, count_users, parent, record

import nixie.testing
from nixie.django import run_task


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


@pytest.mark.parametrize("outer, inner", [("default", "other"), ("other", "default")])
@pytest.mark.parametrize("_kind", [pytest.param("committing", marks=committing),
                                   pytest.param("wrapped", marks=pytest.mark.django_db(databases=["default", "other"]))])
def test_a_task_waits_for_the_transactions_of_all_databases(nixie_server, enqueue, outer, inner, _kind):
    def drain():
        nixie_server.drain("default", run_task)
        return calls

    with transaction.atomic(using=outer):
        enqueue("only the outer one")
        with transaction.atomic(using=inner):
            enqueue("the inner one commits")
        transaction.set_rollback(True, using=outer)
    with transaction.atomic(using=outer):
        with transaction.atomic(using=inner):
            lost = enqueue("the inner one is rolled back")
            transaction.set_rollback(True, using=inner)
        with pytest.raises(TaskResultDoesNotExist):
            lost.refresh()
        with transaction.atomic(using=inner):
            enqueue("both commit")
            cancelled = enqueue("cancelled")
        assert record.get_backend().cancel(cancelled.id) and drain() == []
    assert drain() == ["both commit"]


@committing
def test_atomic_requests(nixie_server, monkeypatch):
    def view(fails):
        record.enqueue(fails)
        assert nixie_server.drain("default", run_task).succeeded == []
        if fails:
            raise KeyError

    for settings in connections.settings.values():
        monkeypatch.setitem(settings, "ATOMIC_REQUESTS", True)
    with pytest.raises(KeyError):
        BaseHandler().make_view_atomic(view)(True)
    BaseHandler().make_view_atomic(view)(False)
    nixie_server.drain("default", run_task)
    assert calls == [False]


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
