"""Finds and cancels a task by its ID, on its way from the open transaction through the outbox to the server.

1. The server stores a row before it deletes it. The table is therefore read first: a task that has left it is on the server.
2. A row that is still visible may be stored already, and stays visible in an old snapshot. What the server says of it takes precedence.
3. Deleting a committed row cancels nothing, because the server may have read it. Only the server can cancel such a task.
4. A rollback to a savepoint restores a deleted row, so a cancelled row of the open transaction is deleted again before the commit.
"""
import contextlib
import dataclasses
import time
from collections.abc import Iterator
from typing import NamedTuple

from django.tasks.exceptions import TaskResultDoesNotExist

from .. import _lookup, _uids
from .._errors import ApiError, NotFoundError, UnavailableError
from .._lookup import Document
from .._transport import Transport
from . import _commit, _outbox

POLL_SECONDS = 0.05  # half of the interval at which the server reads the table
NUMBER_DIGITS_MAX = 16  # the IDs of messages are below 2^53


class Found(NamedTuple):
    queue: str  # the task's own, although a dead-letter queue may store the message
    message: Document


def not_yet_stored(message: Document) -> Found:
    return Found(message["queue"], message | {"id": 0, "status": "pending"})


@dataclasses.dataclass
class Tracker:
    transport: Transport
    transport_without_retries: Transport
    queues: set[str]  # empty if any is allowed
    likely_queue: str | None
    outbox_database: str | None

    def find(self, task_id: str) -> Found:
        if (waiting := _commit.waiting_task(task_id)) is not None:
            if waiting.is_cancelled:
                raise TaskResultDoesNotExist(task_id)
            return not_yet_stored(waiting.message)
        if (row := self._in_outbox(task_id)) is None:
            return self._on_server(task_id)
        with contextlib.suppress(UnavailableError):
            if (found := self._stored_row(self.transport_without_retries, row, task_id)) is not None:
                return found
        return not_yet_stored(row)

    def cancel(self, task_id: str, wait_seconds: float) -> bool:
        if Transport.replacement is not None:  # a test has no source, and may never commit
            _commit.send_committed_in_test()
            _outbox.forward_in_test(Transport.replacement)
        if (waiting := _commit.waiting_task(task_id)) is not None:
            waiting.cancel()
            return True
        queue, message = self._wait_until_stored(task_id, wait_seconds)
        if "uid" not in message:
            return _uids.state_of(message) != "dead" and _lookup.cancel_by_id(self.transport, message["queue"], message["id"])
        try:
            return _uids.cancel_unique(self.transport, queue, task_id)
        except NotFoundError:  # it has just finished, and was not retained
            return False

    def _wait_until_stored(self, task_id: str, wait_seconds: float) -> Found:
        deadline = time.monotonic() + wait_seconds
        while (row := self._in_outbox(task_id)) is not None:
            if (found := self._stored_row(self.transport, row, task_id)) is not None:
                return found
            if time.monotonic() >= deadline:
                raise UnavailableError(f"the task {task_id} is not cancelled, because the server has not read it from the outbox yet")
            time.sleep(POLL_SECONDS)
        return self._on_server(task_id)

    def _in_outbox(self, task_id: str) -> Document | None:
        if self.outbox_database is None or not _lookup.UUID.fullmatch(task_id):
            return None
        return _outbox.read(self.outbox_database, task_id)

    @staticmethod
    def _stored_row(transport: Transport, row: Document, task_id: str) -> Found | None:
        try:
            return Found(row["queue"], _uids.read(transport, row["queue"], task_id))
        except NotFoundError:
            return None

    def _on_server(self, task_id: str) -> Found:
        if _lookup.UUID.fullmatch(task_id):
            found = self._by_uuid(task_id)
        else:
            found = self._by_number(int(task_id)) if task_id.isascii() and task_id.isdigit() and len(task_id) <= NUMBER_DIGITS_MAX else None
        if found is None:
            raise TaskResultDoesNotExist(task_id)
        return found

    def _by_uuid(self, task_id: str) -> Found | None:
        """A refusal is raised only if no other queue has the task."""
        refusal = None
        for queue in self._queue_names():
            try:
                return Found(queue, _uids.read(self.transport, queue, task_id))
            except NotFoundError:
                continue
            except ApiError as error:
                if not _lookup.is_forbidden(error):
                    raise
                refusal = error
        if refusal is not None:
            raise refusal
        return None

    def _by_number(self, number: int) -> Found | None:
        try:
            message = _lookup.read_by_id(self.transport, number)
        except ApiError as error:
            if not _lookup.is_forbidden(error):
                raise
            return None
        if message is None:
            return None
        queue = message.get("source_queue", message["queue"])
        return Found(queue, message) if queue in self.queues or not self.queues else None

    def _queue_names(self) -> Iterator[str]:
        """Asks the server for its queues only if it has to."""
        if self.likely_queue is not None:
            yield self.likely_queue
        yield from (queue for queue in sorted(self.queues) or _lookup.queue_names(self.transport) if queue != self.likely_queue)
