"""The tests of an application with `results`. They pass both with `on_commit` and with `outbox`."""
import datetime
import json
import pickle
import uuid

import pytest
from asgiref.sync import async_to_sync
from case_fixtures import committing
from django.db import transaction
from django.tasks import default_task_backend, task
from django.tasks.exceptions import TaskResultDoesNotExist, TaskResultMismatch
from django.tasks.signals import task_enqueued
from django.utils import timezone
from store.tasks import charge, record

import nixie
from nixie._transport import encode
from nixie.django import NixieBackend, TaskDiscarded, TaskFailed, run_task

VALUES = {"json": {"a": (1, "é")}, "none": None, "text": "7", "largest": "é" * 32767, "large": "x" * 65536, "object": object()}
ERRORS = {"builtin": KeyError("a\nfake.KeyError: b"), "module": json.JSONDecodeError("bad", "", 0), "permanent": nixie.PermanentError(),
          "group": ExceptionGroup("both", [KeyError(), ValueError()])}


@task
def give(name):
    return VALUES[name]


@task
async def give_async(name):
    return VALUES[name]


@task
def throw(name):
    raise ERRORS[name]


@task(takes_context=True)
def observe(context):
    result = observe.get_result(context.task_result.id)
    return [result.status, result.attempts, result.started_at is not None, result.finished_at, default_task_backend.cancel(result.id)]


@pytest.fixture(autouse=True)
def two_queues(monkeypatch):
    monkeypatch.setattr(record.get_backend(), "queues", {"default", "other"})


@pytest.fixture(params=["sync", "async"])
def call(request):
    """call(thing, "refresh") uses `refresh` or `arefresh`."""
    def run(thing, name, *arguments):
        return (getattr(thing, name) if request.param == "sync" else async_to_sync(getattr(thing, "a" + name)))(*arguments)
    return run


def request(server, method, path, **body):
    return server.client._transport.request(method, path, encode(body)).json


def test_a_result_is_ready_until_it_has_its_value(drain, call):
    with transaction.atomic():
        result = charge.using(priority=7).enqueue(1, currency="EUR")
        assert call(charge, "get_result", result.id) == result
    assert call(charge, "get_result", result.id) == result == call(default_task_backend, "get_result", result.id)
    with pytest.raises(ValueError, match="not finished"):
        _ = result.return_value
    drain()
    call(result, "refresh")
    assert (result.status, result.return_value, result.errors, result.attempts) == ("SUCCESSFUL", {"rate": 1.0}, [], 1)
    assert result.enqueued_at <= result.started_at <= result.last_attempted_at <= result.finished_at <= timezone.now()
    assert pickle.loads(pickle.dumps(result)) == result == charge.get_result(result.id)


@pytest.mark.parametrize("function", [give, give_async], ids=["function", "coroutine"])
def test_a_value_that_is_not_stored_is_not_taken_for_none(drain, function):
    ids = {name: function.enqueue(name).id for name in VALUES}
    drain()
    results = {name: function.get_result(id) for name, id in ids.items()}
    assert {result.status for result in results.values()} == {"SUCCESSFUL"}
    assert [results[name].return_value for name in ("json", "none", "text", "largest")] == [{"a": [1, "é"]}, None, "7", VALUES["largest"]]
    for name, reason in ("large", "too_large"), ("object", "not stored"):
        with pytest.raises(ValueError, match=reason):
            _ = results[name].return_value


@pytest.mark.django_db
@pytest.mark.parametrize("name", ERRORS)
def test_errors_name_their_class(nixie_server, name):
    result = throw.using(max_retries=1).enqueue(name)
    nixie_server.drain("default", run_task, raise_dead=False)
    result.refresh()
    [error] = result.errors
    assert (result.status, error.exception_class, result.attempts) == ("FAILED", type(ERRORS[name]), 1)
    assert "raise ERRORS[name]" in error.traceback and "nixie-task" not in error.traceback
    assert result.enqueued_at <= result.started_at <= result.finished_at


@pytest.mark.django_db
def test_a_retry_is_ready_and_a_dead_letter_queue_is_failed(nixie_server):
    request(nixie_server, "PUT", "/queues/default", dead_letter_topic="letters", backoff={"kind": "fixed", "base_seconds": 0})
    result = record.using(max_retries=2).enqueue(1)
    nixie_server.drain("other", run_task)
    for status in "READY", "FAILED":
        message = request(nixie_server, "POST", "/queues/default/claim")["message"]
        request(nixie_server, "POST", f"/queues/default/messages/{message['id']}/fail", error="no trace", error_class="attempt_timeout")
        result = default_task_backend.get_result(result.id)
        assert (result.status, result.task.queue_name) == (status, "default")
        assert [(error.exception_class, error.traceback) for error in result.errors] == [(TaskFailed, "no trace")]
    assert default_task_backend.cancel(result.id) is False


def test_a_running_task_cannot_be_cancelled(drain):
    result = observe.enqueue()
    drain()
    result.refresh()
    assert result.return_value == ["RUNNING", 1, True, None, False] and default_task_backend.cancel(result.id) is False


@pytest.mark.parametrize("queues", [{"default", "other"}, set()], ids=["listed", "any"])
def test_the_id_alone_finds_a_task_in_another_queue(drain, nixie_server, monkeypatch, queues):
    monkeypatch.setattr(record.get_backend(), "queues", queues)
    id = charge.using(queue_name="other").enqueue(1, "EUR").id
    nixie_server.drain("other", run_task)
    for source in charge, default_task_backend:
        assert (source.get_result(id).task.queue_name, source.get_result(id).return_value) == ("other", {"rate": 1.0})


def test_unknown_and_foreign_ids(drain, nixie_server, call):
    nixie_server.client.enqueue("default", "not a task", uid=(foreign := str(uuid.uuid4())), delay_seconds=3600)
    with transaction.atomic():
        rolled_back = record.enqueue(1).id
        transaction.set_rollback(True)
    for id in rolled_back, "", "123", "9" * 5000, "../x", 123:
        for name in "get_result", "cancel":
            with pytest.raises(TaskResultDoesNotExist):
                call(default_task_backend, name, id)
    with pytest.raises(TaskResultDoesNotExist):
        call(record, "get_result", foreign)
    with pytest.raises(TaskResultMismatch):
        call(charge, "get_result", record.enqueue(1).id)


@pytest.mark.parametrize("mask", [["payload"], ["payload.args", "payload.kwargs"]], ids=["payload", "arguments"])
def test_masks_hide_no_task(drain, nixie_server, call, mask):
    request(nixie_server, "PUT", "/queues/default", mask=mask)
    done, cancelled = charge.enqueue(1, "EUR"), record.enqueue("cancelled")
    assert call(default_task_backend, "cancel", cancelled.id) is True and drain() == []
    call(done, "refresh")
    assert done.return_value == {"rate": 1.0} and call(charge, "get_result", done.id).args == []
    if mask == ["payload"]:
        with pytest.raises(nixie.NixieError, match="call get_result on the task"):
            default_task_backend.get_result(done.id)
    request(nixie_server, "PUT", "/queues/default", mask=["result"])
    with pytest.raises(ValueError, match="masked"):
        _ = charge.get_result(done.id).return_value


@pytest.mark.django_db
def test_the_id_follows_an_edit(nixie_server):
    result = charge.enqueue(1, "CHF")
    [(letter, _)] = nixie_server.drain("default", run_task, raise_dead=False).dead
    request(nixie_server, "POST", f"/queues/default/messages/{letter.id}/edit", payload=letter.text.replace("CHF", "EUR"))
    nixie_server.drain("default", run_task)
    assert charge.get_result(result.id).return_value == {"rate": 1.0}


def test_a_committed_task_is_cancelled_despite_a_rollback(drain, call):
    result = record.using(run_after=timezone.now() + datetime.timedelta(days=1)).enqueue(1)
    assert call(default_task_backend, "cancel", result.id) is True
    with transaction.atomic():
        assert call(default_task_backend, "cancel", result.id) is True
        transaction.set_rollback(True)
    result.refresh()
    assert (drain(), result.status, result.attempts, result.started_at) == ([], "FAILED", 0, None)
    assert [error.exception_class for error in result.errors] == [TaskDiscarded]


def test_a_transaction_cancels_its_own_task_despite_a_savepoint(drain, call):
    def note(task_result, **_):
        announced.append(task_result.args)

    announced = []
    task_enqueued.connect(note)
    with transaction.atomic():
        plain, restored, _ = (record.enqueue(value).id for value in ("plain", "restored", "kept"))
        assert call(default_task_backend, "cancel", plain) is True
        with transaction.atomic():
            assert call(default_task_backend, "cancel", restored) is True
            transaction.set_rollback(True)
    assert drain() == ["kept"] and announced == [["kept"]]
    for id in plain, restored:
        with pytest.raises(TaskResultDoesNotExist):
            record.get_result(id)


@pytest.mark.parametrize("option", ["on_commit", "outbox"])
def test_a_transaction_cancels_its_own_task_through_another_backend(drain, option):
    other = NixieBackend("second", {"OPTIONS": {option: "default"}})
    with transaction.atomic():
        assert other.cancel(record.enqueue(1).id) is True
    assert drain() == []


@committing
def test_a_manual_transaction_cancels_its_own_task(nixie_server):
    transaction.set_autocommit(False)
    id = record.enqueue(1).id
    savepoint = transaction.savepoint_create()
    assert default_task_backend.cancel(id) is True
    transaction.savepoint_rollback(savepoint)
    transaction.commit()
    transaction.set_autocommit(True)
    assert nixie_server.drain("default", run_task).succeeded == []


def test_without_the_option_nothing_is_stored_but_a_uuid_is_a_uid(drain, nixie_server, monkeypatch):
    monkeypatch.setattr(record.get_backend(), "supports_get_result", False)
    with transaction.atomic():
        done, cancelled = charge.enqueue(1, "EUR"), record.enqueue(1)
    assert default_task_backend.cancel(cancelled.id) and default_task_backend.cancel(record.enqueue(2).id) and drain() == []
    assert nixie_server.client.outcome("default", done.id)[1:4] == ("succeeded", None, None)
    with pytest.raises(NotImplementedError, match='"results": True'):
        done.refresh()
