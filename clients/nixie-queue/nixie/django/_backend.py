"""Enqueues Django's tasks, and offers their results and their cancellation."""
import dataclasses
import functools
import logging
import math
import time
import uuid
from collections.abc import Mapping, Sequence
from typing import Any

from asgiref.sync import sync_to_async
from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, connections
from django.tasks import Task, TaskResult, TaskResultStatus
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.exceptions import InvalidTask
from django.tasks.signals import task_enqueued
from django.utils import timezone

from .._arguments import with_uid_header
from .._client import Client
from .._errors import POSTPONE_SECONDS_MAX
from . import _commit, _outbox, _sentry
from ._payload import encode_call, message_fields
from ._result import NixieTaskResult, build_result, expected_task
from ._task import MAX_RETRIES_MAX, NixieTask
from ._tracker import Tracker

log = logging.getLogger("nixie")

OPTIONS = ("server", "token", "cacert", "enqueue_seconds", "on_commit", "outbox", "deploy_seconds", "results")
ENQUEUE_SECONDS_DEFAULT = 5


@functools.cache
def shared_client(server: str | None, token: str | None, cacert: str | None, **timeouts: float) -> Client:
    """Django creates a backend for each thread or async request, so a client of its own would not reuse connections."""
    return Client(server, token=token, cacert=cacert, **timeouts)


def log_unsent(task: Task, payload: str, error: BaseException) -> None:
    with _sentry.one_event(error):
        log.error("cannot send the task %s to the queue %s after its commit: %s", task.module_path, task.queue_name, payload, exc_info=error)


def with_uuid(result: TaskResult) -> tuple[TaskResult, str]:
    """Returns the result with a UUID, and the payload. The server may get such a task only after `enqueue` has returned."""
    if message_fields(result.task).get("delay_seconds", 0) > POSTPONE_SECONDS_MAX:
        raise InvalidTask("run_after must be at most 365 days ahead")
    result = dataclasses.replace(result, id=str(uuid.uuid4()))
    return result, encode_call(result, result.id, with_time=isinstance(result, NixieTaskResult))


def outbox_message(result: TaskResult, payload: str) -> dict[str, Any]:
    return {"payload": payload} | with_uid_header(message_fields(result.task, result.id))


class NixieBackend(BaseTaskBackend):
    task_class = NixieTask
    supports_defer = True
    supports_async_task = True
    supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        if unknown := sorted(self.options.keys() - set(OPTIONS)):
            raise ImproperlyConfigured(f"TASKS[{alias!r}] has the unknown option {unknown[0]!r}; the options are {', '.join(OPTIONS)}")
        self._enqueue_seconds = self.options.get("enqueue_seconds", ENQUEUE_SECONDS_DEFAULT)
        if not isinstance(self._enqueue_seconds, int | float) or not self._enqueue_seconds >= 1:
            raise ImproperlyConfigured(f"enqueue_seconds of TASKS[{alias!r}] must be a number of at least 1")
        self.deploy_seconds = self.options.get("deploy_seconds", 0)
        if type(self.deploy_seconds) not in (int, float) or not 0 <= self.deploy_seconds < math.inf:
            raise ImproperlyConfigured(f"deploy_seconds of TASKS[{alias!r}] must be a number of at least 0")
        self.supports_get_result = self.options.get("results", False)
        if not isinstance(self.supports_get_result, bool):
            raise ImproperlyConfigured(f"results of TASKS[{alias!r}] must be True or False")
        on_commit, outbox = self._database_option("on_commit"), self._database_option("outbox")
        if on_commit is not None and outbox is not None:
            raise ImproperlyConfigured(f"TASKS[{alias!r}] has both on_commit and outbox; remove on_commit, which outbox replaces")
        self._named_database = on_commit or outbox
        server = self.options.get("server")
        self._connection = {"server": ",".join(server) if isinstance(server, list | tuple) else server,
                            "token": self.options.get("token"), "cacert": self.options.get("cacert")}

    def _database_option(self, name: str) -> str | None:
        database: str | None = self.options.get(name)
        if database is not None and not (isinstance(database, str) and database in connections.settings):
            raise ImproperlyConfigured(f'{name} of TASKS[{self.alias!r}] must be an alias in DATABASES, such as "default"')
        return database

    @functools.cached_property
    def outbox_database(self) -> str | None:
        """The declaration of a task creates its backend, perhaps before the applications are loaded."""
        if self._named_database is not None:
            return self._database_option("outbox")
        return DEFAULT_DB_ALIAS if apps.is_installed(_outbox.APPLICATION) else None

    def check(self, **_: Any) -> list[Any]:
        return [] if self.outbox_database is None else _outbox.check(self.outbox_database)

    def worker_client(self) -> Client:
        return Client(**self._connection)

    def validate_task(self, task: Task) -> None:
        super().validate_task(task)
        max_retries = getattr(task, "max_retries", None)
        if max_retries is not None and (type(max_retries) is not int or not 1 <= max_retries <= MAX_RETRIES_MAX):
            raise InvalidTask(f"max_retries must be a whole number from 1 to {MAX_RETRIES_MAX}; for more, set it on the queue")

    def enqueue(self, task: Task, args: Sequence[Any], kwargs: Mapping[str, Any]) -> TaskResult:
        _commit.refuse_hidden_transaction(self._named_database)
        result = self._new_result(task, args, kwargs)
        if self.outbox_database is not None:
            return self._insert(result)
        if (deferred := self._defer(result)) is not None:
            return deferred
        result = self._send_now(result, time.monotonic() + self._enqueue_seconds)
        task_enqueued.send(type(self), task_result=result)
        return result

    async def aenqueue(self, task: Task, args: Sequence[Any], kwargs: Mapping[str, Any]) -> TaskResult:
        """Only the thread that runs the queries knows of their transaction. Django's own version would also occupy it while sending."""
        result = self._new_result(task, args, kwargs)
        if self.outbox_database is not None:
            return await sync_to_async(self._insert)(result)
        if (deferred := await sync_to_async(self._defer)(result)) is not None:
            return deferred
        result = await sync_to_async(self._send_now, thread_sensitive=False)(result, time.monotonic() + self._enqueue_seconds)
        await task_enqueued.asend(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> TaskResult:
        if not self.supports_get_result:
            raise NotImplementedError(f'retrieving or refreshing results needs "results": True in the OPTIONS of TASKS[{self.alias!r}]')
        task = expected_task.get()
        return build_result(str(result_id), self._tracker(task).find(str(result_id)), self.alias, task)

    def cancel(self, result_id: str) -> bool:
        """Returns True if the task will not run, and False if it is running or has finished. A rollback does not undo it.

        Raises TaskResultDoesNotExist for an unknown ID, and UnavailableError if the server does not get the task in `enqueue_seconds`.
        """
        return self._tracker(None).cancel(str(result_id), self._enqueue_seconds)

    async def acancel(self, result_id: str) -> bool:
        return await sync_to_async(self.cancel)(result_id)  # type: ignore[no-any-return]

    def _tracker(self, task: Task | None) -> Tracker:
        patient = shared_client(**self._connection, timeout=self._enqueue_seconds, retry_seconds=self._enqueue_seconds)
        hasty = shared_client(**self._connection, timeout=self._enqueue_seconds / 3, retry_seconds=0)
        return Tracker(patient._transport, hasty._transport, self.queues, task and task.queue_name, self.outbox_database)

    def _new_result(self, task: Task, args: Sequence[Any], kwargs: Mapping[str, Any]) -> TaskResult:
        self.validate_task(task)
        result_class = NixieTaskResult if self.supports_get_result else TaskResult
        # The constructor copies the arguments as JSON values, or raises a TypeError.
        return result_class(task=task, id="", status=TaskResultStatus.READY, enqueued_at=timezone.now(), started_at=None, finished_at=None,
                            last_attempted_at=None, args=args, kwargs=kwargs, backend=self.alias, errors=[], worker_ids=[])

    def _send(self, task: Task, payload: str, deadline: float, task_id: str | None = None, *, retry: bool = True) -> int:
        client = shared_client(**self._connection, retry_seconds=self._enqueue_seconds)
        return client._enqueue_until(deadline, task.queue_name, payload, message_fields(task, task_id), retry=retry)

    def _send_now(self, result: TaskResult, deadline: float) -> TaskResult:
        if self.supports_get_result:  # the role `track` cannot read a message by its ID
            result, payload = with_uuid(result)
            self._send(result.task, payload, deadline, result.id)
            return result
        return dataclasses.replace(result, id=str(self._send(result.task, encode_call(result), deadline)))

    def _transactions(self) -> list[Any]:
        """The connections whose commit a new task waits for. If an option names a database, only that one counts."""
        main = connections[self._named_database or DEFAULT_DB_ALIAS]
        others = [] if self._named_database else [other for other in connections.all(initialized_only=True) if other is not main]
        return ([main] if _commit.is_in_transaction(main) else []) + list(filter(_commit.has_begun_transaction, others))

    def _announce(self, result: TaskResult) -> None:
        task_enqueued.send_robust(type(self), task_result=result)

    def _send_later(self, result: TaskResult, payload: str) -> _commit.WaitingTask:
        def send(retry: bool) -> None:
            self._send(result.task, payload, time.monotonic() + self._enqueue_seconds, result.id, retry=retry)
            self._announce(result)

        message = {"queue": result.task.queue_name, "payload": payload} | message_fields(result.task)
        return _commit.WaitingTask(result.id, message, send, functools.partial(log_unsent, result.task, payload))

    def _defer(self, result: TaskResult) -> TaskResult | None:
        """Returns None outside a transaction. Raises the errors that can be known now, while the caller can still roll back."""
        if not (transactions := self._transactions()):
            return None
        result, payload = with_uuid(result)
        _commit.send_on_commit(self._send_later(result, payload), transactions)
        return result

    def _insert(self, result: TaskResult) -> TaskResult:
        """In a transaction of the outbox's database alone, only the signal waits for the commit."""
        connection, transactions = connections[self.outbox_database], self._transactions()
        result, payload = with_uuid(result)
        queue, message = result.task.queue_name, outbox_message(result, payload)
        _outbox.validate(connection, queue, message)
        if any(other is not connection for other in transactions):
            _commit.send_on_commit(self._insert_later(result, payload, connection), transactions)
            return result
        _outbox.insert(connection, result.id, queue, message)
        if transactions:
            undo = functools.partial(_outbox.delete, connection.alias, result.id)
            waiting = _commit.WaitingTask(result.id, message | {"queue": queue}, lambda _retry: self._announce(result), undo=undo)
            _commit.send_on_commit(waiting, transactions)
        else:
            self._announce(result)
        return result

    def _insert_later(self, result: TaskResult, payload: str, connection: Any) -> _commit.WaitingTask:
        """For a task that also waits for another database. The row joins the last commit if it can, and otherwise follows it."""
        direct, is_inserted = self._send_later(result, payload), False

        def insert(committing: Any) -> None:
            nonlocal is_inserted
            if committing is connection:
                _outbox.insert(connection, result.id, result.task.queue_name, outbox_message(result, payload))
                is_inserted = True

        def send(retry: bool) -> None:
            if not is_inserted and not _commit.is_in_transaction(connection):  # a later transaction could roll the row back
                insert(connection)
            if is_inserted:
                self._announce(result)
            else:
                direct.send(retry)

        return dataclasses.replace(direct, send=send, before_last_commit=insert)
