"""Reads, awaits and cancels a message by its uid, the address that its producer has chosen."""
import contextlib
import json
import math
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from ._errors import ApiError, NotFoundError, UnavailableError
from ._transport import Transport, uid_path

POLL_SECONDS = 10  # below the timeouts of common proxies
REPEAT_SECONDS = 0.05  # a server that is shutting down ends each poll at once


class Outcome(NamedTuple):
    """The result of `Client.outcome`. `state` is pending, processing, succeeded, dead or discarded, and `error` is the newest error.

    If a success has a result that cannot be shown, `result_omitted` is the reason: too_large, disk_full, lost or masked.
    """

    id: int
    state: str
    result: str | None
    result_omitted: str | None
    error: str | None
    error_class: str | None

    @property
    def done(self) -> bool:
        return self.state not in ("pending", "processing")

    @property
    def outbox_behind(self) -> bool:
        """True if the server could not read an outbox to its end, so that a newer message with the uid may wait there."""
        return isinstance(self, _OutcomeBehindOutbox)

    def json(self) -> Any:
        """The result as JSON. Raises a ValueError if it is not, or if there is none."""
        if self.result is None:
            raise ValueError(f"message {self.id} has no result: {self.result_omitted or f'its state is {self.state}'}")
        return json.loads(self.result)


class _OutcomeBehindOutbox(Outcome):
    """A further field would break programs that unpack an outcome."""

    __slots__ = ()


def state_of(document: dict[str, Any]) -> str:
    """Only the reply for a uid has `outcome`. A dead letter's `status` is that in its dead-letter queue."""
    state: str | None = document.get("outcome")
    if "outcome" not in document and document["status"] in ("succeeded", "dead", "discarded"):
        state = document["status"]
    elif "outcome" not in document and "death" in document:
        state = "dead"
    return state or ("processing" if document["status"] == "processing" else "pending")


def outcome_of(document: dict[str, Any]) -> Outcome:
    kind = _OutcomeBehindOutbox if document.get("outbox_behind") else Outcome
    return kind(document["id"], state_of(document), document.get("result"), document.get("result_omitted"), document["last_error"],
                document.get("error_class"))


def read(transport: Transport, queue: str, uid: str, wait_seconds: float = 0) -> dict[str, Any]:
    """Returns the message once it has an outcome, or after the wait."""
    deadline = time.monotonic() + wait_seconds

    def path() -> str:
        poll_seconds = math.ceil(max(0, min(POLL_SECONDS, deadline - time.monotonic())))
        return uid_path(queue, uid, f"wait={poll_seconds}" if poll_seconds else "")

    while True:
        with _raising_not_found():
            reply = transport.request("GET", path, b"", "outcome", wait_seconds=math.ceil(min(POLL_SECONDS, wait_seconds)))
        document: dict[str, Any] = reply.json
        if document["outcome"] is not None or time.monotonic() >= deadline:
            return document
        time.sleep(REPEAT_SECONDS)


def cancel(transport: Transport, queue: str, uid: str) -> bool:
    with _raising_not_found():
        return cancel_at(transport, uid_path(queue, uid))


def cancel_unique(transport: Transport, queue: str, uid: str) -> bool:
    """For a stored message whose uid no other has. Unread rows of an outbox then do not matter."""
    try:
        with _raising_not_found():
            return cancel_at(transport, uid_path(queue, uid), _is_outbox_behind)
    except UnavailableError as error:
        if not _is_outbox_behind(error):
            raise
    return state_of(read(transport, queue, uid)) == "discarded"


def _is_outbox_behind(error: UnavailableError) -> bool:
    return isinstance(error.__cause__, ApiError) and error.__cause__.title == "outbox behind"


def cancel_at(transport: Transport, path: str, is_final: Callable[[UnavailableError], bool] = lambda _: False) -> bool:
    """Returns whether the message at the path of a uid or an ID is now discarded."""
    try:
        transport.request("DELETE", path, b"", expect="id", is_final=is_final)
    except ApiError as error:
        if error.status != 409 or not error._is_from_nixie or error.title == "upgrade incomplete":
            raise
        return "is discarded" in error.detail  # as in a retry after a lost reply
    return True


@contextlib.contextmanager
def _raising_not_found() -> Iterator[None]:
    try:
        yield
    except ApiError as error:
        if not error._is_from_nixie or error.title not in ("no such message", "no such queue"):
            raise
        not_found = NotFoundError(error.status, error.title, error.detail)
        not_found._is_from_nixie = True
        raise not_found from None
