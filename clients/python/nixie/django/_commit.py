"""Sends a task after the outermost commit of a database connection.

It adds to the callbacks of Django's `on_commit`, and closes four gaps:

1. Django keeps a callback after a rollback to a savepoint that `atomic` did not create.
2. If a callback raises, Django drops the later ones, although the transaction has committed.
3. With autocommit turned off, Django refuses a callback, or does not call it at the commit.
4. The transaction around a test never commits, so `drain` sends the tasks that wait only for that one.

Until the commit, the transaction can read and cancel its own tasks here.
"""
import contextlib
import weakref
from collections.abc import Callable, Iterator
from typing import Any

from .._errors import UnavailableError
from .._lookup import Document
from .._transport import Transport

RETRIED_FAILURES_MAX = 2  # sends in a row; further ones get a single attempt, so that an outage does not hold up a request for each task

Send = Callable[[bool], None]  # the argument allows retries
LogUnsent = Callable[[BaseException], None]
Undo = Callable[[], None]  # removes what the transaction has written for the task

_connections: weakref.WeakSet[Any] = weakref.WeakSet()  # those on which a task has waited


class _EarlierSavepoints(set[str]):
    """Contains every savepoint that the connection has created so far. Django numbers them, as in `s1234_x7`."""

    def __init__(self, connection: Any) -> None:
        super().__init__(connection.savepoint_ids)
        self._last_number = connection.savepoint_state

    def __contains__(self, savepoint: object) -> bool:
        number = str(savepoint).rpartition("_x")[2]
        return super().__contains__(savepoint) or (number.isdigit() and int(number) <= self._last_number)


class _Callback:
    """Sends at most once to each server. A task from `setUpTestData` outlives the temporary server of one test."""

    def __init__(self, task_id: str, message: Document, send: Send, log_unsent: LogUnsent, undo: Undo, connection: Any) -> None:
        self.task_id, self.message = task_id, message
        self.is_cancelled = False
        self.application_block = next((block for block in connection.atomic_blocks if not block._from_testcase), None)  # the outermost
        self.is_manual = not (connection.in_atomic_block and connection.commit_on_exit)
        self._send, self._log_unsent, self._undo = send, log_unsent, undo
        self._previous = next((entry[1] for entry in reversed(connection.run_on_commit) if isinstance(entry[1], _Callback)), None)
        self._failures_in_a_row: int = 0
        self._servers: list[Transport | None] = []

    def has_run(self) -> bool:
        return Transport.replacement in self._servers

    def __call__(self) -> None:
        if self.has_run() or self.is_cancelled:
            return
        earlier_failures = 0 if self._previous is None else self._previous._failures_in_a_row
        try:
            self._send(earlier_failures < RETRIED_FAILURES_MAX)
        except Exception as error:
            self._failures_in_a_row = earlier_failures + isinstance(error, UnavailableError)
            self.give_up(error)
        else:
            self._failures_in_a_row = 0
            self._servers.append(Transport.replacement)

    def cancel(self) -> None:
        self._undo()
        self.is_cancelled = True

    def give_up(self, error: BaseException) -> None:
        if not self.has_run() and not self.is_cancelled:
            self._servers.append(Transport.replacement)
            self._log_unsent(error)


def is_in_transaction(connection: Any) -> bool:
    """Does not connect to the database."""
    autocommit = connection.settings_dict["AUTOCOMMIT"] if connection.connection is None else connection.autocommit
    return bool(connection.in_atomic_block or not autocommit)


def send_on_commit(connection: Any, task_id: str, message: Document, send: Send, log_unsent: LogUnsent, undo: Undo = lambda: None) -> None:
    """The connection must be in a transaction."""
    if not connection.in_atomic_block:
        connection.ensure_connection()  # connecting would drop the callbacks
    callback = _Callback(task_id, message, send, log_unsent, undo, connection)
    connection.run_on_commit.append((_EarlierSavepoints(connection), callback, False))
    if connection not in _connections:
        _connections.add(connection)
        _send_despite_failed_callbacks(connection)
        _send_after_manual_commits(connection)
        _prepare_commits(connection)


def send_committed_in_test() -> None:
    """Sends the tasks that would have been sent by now without the test's own transaction."""
    for connection in list(_connections):
        if not connection.needs_rollback and connection.atomic_blocks and connection.atomic_blocks[0]._from_testcase:
            for callback in _callbacks(connection):
                if callback.application_block not in connection.atomic_blocks:
                    callback()


def waiting_task_ids(connection: Any) -> set[str]:
    return {callback.task_id for callback in _callbacks(connection) if not callback.has_run()}


def waiting_task(connection: Any, task_id: str) -> _Callback | None:
    """Finds a task of the connection's open transaction, which nobody else can see yet."""
    return next((callback for callback in _callbacks(connection) if callback.task_id == task_id and not callback.has_run()), None)


def _callbacks(connection: Any) -> list[_Callback]:
    return [entry[1] for entry in connection.run_on_commit if isinstance(entry[1], _Callback)]


@contextlib.contextmanager
def _logging_unsent(callbacks: list[_Callback]) -> Iterator[None]:
    """An exit can interrupt the sending, as when Gunicorn ends a slow request."""
    try:
        yield
    except BaseException as error:
        for callback in callbacks:
            callback.give_up(error)
        raise


def _send_despite_failed_callbacks(connection: Any) -> None:
    run_hooks = connection.run_and_clear_commit_hooks

    def run_hooks_and_send() -> None:
        connection.validate_no_atomic_block()
        callbacks = _callbacks(connection)
        with _logging_unsent(callbacks):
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
            if callback.is_cancelled:
                callback.cancel()  # a rollback to a savepoint may have restored its row
        commit()

    connection.commit = prepare_and_commit


def _send_after_manual_commits(connection: Any) -> None:
    commit = connection.commit

    def commit_and_send() -> None:
        commit()
        if callbacks := [callback for callback in _callbacks(connection) if callback.is_manual]:
            connection.run_on_commit = [entry for entry in connection.run_on_commit
                                        if not (isinstance(entry[1], _Callback) and entry[1].is_manual)]
        with _logging_unsent(callbacks):
            for callback in callbacks:
                callback()

    connection.commit = commit_and_send
