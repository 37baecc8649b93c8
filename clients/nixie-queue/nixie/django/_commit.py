"""Sends a task after the outermost commit of each database connection that it waits for.

It adds to the callbacks of Django's `on_commit`, and closes four gaps:

1. Django keeps a callback after a rollback to a savepoint that `atomic` did not create.
2. If a callback raises, Django drops the later ones, although the transaction has committed. A failed send is therefore raised last.
3. With autocommit turned off, Django refuses a callback, or does not call it at the commit.
4. The transaction around a test never commits, so `drain` sends the tasks that wait only for that one.

Until the commit, the transaction can read and cancel its own tasks here.
"""
import contextlib
import dataclasses
import threading
import weakref
from collections.abc import Callable, Iterator
from typing import Any

from asgiref.sync import AsyncToSync
from django.core.exceptions import SynchronousOnlyOperation
from django.db import connections
from django.db.backends.signals import connection_created
from django.dispatch import receiver

from .._errors import UnavailableError
from .._lookup import Document
from .._transport import Transport

RETRIED_FAILURES_MAX = 2  # sends in a row; further ones get a single attempt, so that an outage does not hold up a request for each task

_connections: weakref.WeakSet[Any] = weakref.WeakSet()  # those on which a task has waited
_by_thread: weakref.WeakKeyDictionary[threading.Thread, weakref.WeakSet[Any]] = weakref.WeakKeyDictionary()  # all that have connected


class _EarlierSavepoints(set[str]):
    """Contains every savepoint that the connection has created so far. Django numbers them, as in `s1234_x7`."""

    def __init__(self, connection: Any) -> None:
        super().__init__(connection.savepoint_ids)
        self._last_number = connection.savepoint_state

    def __contains__(self, savepoint: object) -> bool:
        number = str(savepoint).rpartition("_x")[2]
        return super().__contains__(savepoint) or (number.isdigit() and int(number) <= self._last_number)


@dataclasses.dataclass(eq=False)
class WaitingTask:
    """Is sent at most once to each server. A task from `setUpTestData` outlives the temporary server of one test."""

    id: str
    message: Document
    send: Callable[[bool], None]  # the argument allows retries
    log_unsent: Callable[[BaseException], None] = lambda _error: None
    undo: Callable[[], None] = lambda: None  # removes what the transaction has written for the task
    before_last_commit: Callable[[Any], None] = lambda _connection: None
    is_cancelled: bool = False
    uncommitted: set["_Callback"] = dataclasses.field(default_factory=set)  # one that a rollback has dropped stays here
    servers: list[Transport | None] = dataclasses.field(default_factory=list)

    def has_run(self) -> bool:
        return Transport.replacement in self.servers

    def cancel(self) -> None:
        self.undo()
        self.is_cancelled = True


class _Callback:
    """Stands for a task in the transaction of one connection."""

    def __init__(self, task: WaitingTask, connection: Any) -> None:
        self.task = task
        self.application_block = _application_block(connection)
        self.is_manual = not (connection.in_atomic_block and connection.commit_on_exit)
        self.errors: list[Exception] | None = None  # if set, it collects a failure, which is otherwise raised at once
        self._previous = next((entry[1] for entry in reversed(connection.run_on_commit) if isinstance(entry[1], _Callback)), None)
        self._failures_in_a_row: int = 0

    def is_due(self) -> bool:
        """True if the task is to be sent when this transaction has committed."""
        return self.task.uncommitted <= {self} and not self.task.has_run() and not self.task.is_cancelled

    def __call__(self) -> None:
        self.task.uncommitted.discard(self)
        if not self.is_due():
            return
        earlier_failures = 0 if self._previous is None else self._previous._failures_in_a_row
        try:
            self.task.send(earlier_failures < RETRIED_FAILURES_MAX)
        except Exception as error:
            self._failures_in_a_row = earlier_failures + isinstance(error, UnavailableError)
            self.give_up(error)
            if self.errors is None:
                raise
            self.errors.append(error)
        else:
            self._failures_in_a_row = 0
            self.task.servers.append(Transport.replacement)

    def give_up(self, error: BaseException) -> None:
        if self.is_due():
            self.task.servers.append(Transport.replacement)
            self.task.log_unsent(error)


def _application_block(connection: Any) -> Any:
    """The outermost `atomic` that is not a test's own, or None."""
    return next((block for block in connection.atomic_blocks if not block._from_testcase), None)


def is_in_transaction(connection: Any) -> bool:
    """Does not connect to the database."""
    autocommit = connection.settings_dict["AUTOCOMMIT"] if connection.connection is None else connection.autocommit
    return bool(connection.in_atomic_block or not autocommit)


def has_begun_transaction(connection: Any) -> bool:
    """Omits the transactions that may never commit: that of a test, and the permanent one of a database without AUTOCOMMIT."""
    if connection.in_atomic_block:
        return _application_block(connection) is not None
    return bool(connection.settings_dict["AUTOCOMMIT"]) and is_in_transaction(connection)


@receiver(connection_created)  # type: ignore[misc]
def _note_connection(connection: Any, **_: Any) -> None:
    _by_thread.setdefault(threading.current_thread(), weakref.WeakSet()).add(connection)


def refuse_hidden_transaction(database: str | None) -> None:
    """A coroutine does not see the connections of the thread that waits for it in `async_to_sync`, so its task would leave too soon."""
    executor = getattr(AsyncToSync.executors, "current", None)  # asgiref has no public way to find that thread
    if executor is None or executor._broken or executor._work_thread is threading.current_thread():
        return
    if any(database in (None, other.alias) and has_begun_transaction(other) for other in _by_thread.get(executor._work_thread, ())):
        raise SynchronousOnlyOperation("enqueue cannot join the transaction around this coroutine; use aenqueue")


def send_on_commit(task: WaitingTask, transactions: list[Any]) -> None:
    """`transactions` are connections, each of which must be in one."""
    for connection in transactions:
        if not connection.in_atomic_block:
            connection.ensure_connection()  # connecting would drop the callbacks
        task.uncommitted.add(callback := _Callback(task, connection))
        connection.run_on_commit.append((_EarlierSavepoints(connection), callback, False))
        if connection not in _connections:
            _connections.add(connection)
            _send_despite_failed_callbacks(connection)
            _send_after_manual_commits(connection)
            _prepare_commits(connection)


def send_committed_in_test() -> None:
    """Sends the tasks that would have been sent by now without the test's own transaction."""
    callbacks = [callback for connection in list(_connections)
                 if not connection.needs_rollback and connection.atomic_blocks and connection.atomic_blocks[0]._from_testcase
                 for callback in _callbacks(connection) if callback.application_block not in connection.atomic_blocks]
    with _sending(callbacks):
        for callback in callbacks:
            callback()


def waiting_task_ids(connection: Any) -> set[str]:
    return {callback.task.id for callback in _callbacks(connection) if not callback.task.has_run()}


def waiting_task(task_id: str) -> WaitingTask | None:
    """Finds a task of this thread's open transactions, which nobody else can see yet."""
    callbacks = {callback for connection in connections.all(initialized_only=True) for callback in _callbacks(connection)}
    task = next((callback.task for callback in callbacks if callback.task.id == task_id), None)
    return task if task is not None and not task.has_run() and task.uncommitted <= callbacks else None


def _callbacks(connection: Any) -> list[_Callback]:
    return [entry[1] for entry in connection.run_on_commit if isinstance(entry[1], _Callback)]


@contextlib.contextmanager
def _sending(callbacks: list[_Callback]) -> Iterator[None]:
    """Raises the first failed send at the end. An exit can interrupt the sending, as when Gunicorn ends a slow request."""
    errors: list[Exception] = []
    for callback in callbacks:
        callback.errors = errors
    try:
        yield
    except BaseException as error:
        for callback in callbacks:
            callback.give_up(error)
        if not errors or not isinstance(error, Exception):
            raise
        raise errors[0]  # noqa: B904 - another callback's error is its context, and not its cause
    if errors:
        raise errors[0]


def _send_despite_failed_callbacks(connection: Any) -> None:
    run_hooks = connection.run_and_clear_commit_hooks

    def run_hooks_and_send() -> None:
        connection.validate_no_atomic_block()
        callbacks = _callbacks(connection)
        with _sending(callbacks):
            try:
                run_hooks()
            except Exception:
                for callback in callbacks:
                    callback()
                raise

    connection.run_and_clear_commit_hooks = run_hooks_and_send


def _prepare_commits(connection: Any) -> None:
    commit = connection.commit

    def prepare_and_commit() -> None:
        for callback in _callbacks(connection):
            if callback.task.is_cancelled:
                callback.task.cancel()  # a rollback to a savepoint may have restored its row
            elif callback.is_due():
                callback.task.before_last_commit(connection)
        commit()

    connection.commit = prepare_and_commit


def _send_after_manual_commits(connection: Any) -> None:
    commit = connection.commit

    def commit_and_send() -> None:
        commit()
        if callbacks := [callback for callback in _callbacks(connection) if callback.is_manual]:
            connection.run_on_commit = [entry for entry in connection.run_on_commit
                                        if not (isinstance(entry[1], _Callback) and entry[1].is_manual)]
        with _sending(callbacks):
            for callback in callbacks:
                callback()

    connection.commit = commit_and_send
