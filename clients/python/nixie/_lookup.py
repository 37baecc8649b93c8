"""Finds the message with the ID that a caller has. A Django task can have a UUID, which is its uid and its property `message_id`.

A task that release 0.9 has enqueued or stored is not in the server's index of uids, so only a search for the property finds it.
"""
import re
from collections.abc import Iterable, Iterator
from operator import itemgetter
from typing import Any
from urllib.parse import quote

from . import _uids
from ._errors import ApiError, NixieError, NotFoundError
from ._transport import Transport, queue_path

UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
PAGE_MAX = 1000

Document = dict[str, Any]  # a message of the HTTP API


def parse_id(message_id: int | str) -> int | str:
    """Returns the server's ID, or a UUID."""
    if isinstance(message_id, int) and not isinstance(message_id, bool):
        return message_id
    if isinstance(message_id, str) and message_id.isascii() and message_id.isdigit():
        return int(message_id)
    if not (isinstance(message_id, str) and UUID.fullmatch(message_id)):
        raise TypeError(f"message_id must be the integer that enqueue returned, or the ID of a task's result, not {message_id!r}")
    return message_id


def read_by_id(transport: Transport, number: int) -> Document | None:
    try:
        document: Document = transport.request("GET", f"/messages/{number}", b"", expect="queue").json
    except ApiError as error:
        if error.status != 404 or not error._is_from_nixie:
            raise
        return None
    return document


def cancel_by_id(transport: Transport, queue: str, number: int) -> bool:
    try:
        return _uids.cancel_at(transport, queue_path(queue, f"messages/{number}"))
    except ApiError as error:
        if error.status != 404 or not error._is_from_nixie:
            raise
        return False


def read_by_uuid(transport: Transport, uuid: str) -> Document | None:
    queues = list(queue_names(transport))
    indexed = []
    for queue in queues:
        try:
            indexed.append(_uids.read(transport, queue, uuid))
        except ApiError as error:
            if not (is_unindexed(error) or is_forbidden(error)):  # the search reports a missing role
                raise
    if indexed:
        return max(indexed, key=itemgetter("id"))
    found = search(transport, queues, uuid)
    return found and read_by_id(transport, found["id"])


def cancel_by_uuid(transport: Transport, queue: str, uuid: str) -> bool:
    try:
        return _uids.cancel(transport, queue, uuid)
    except ApiError as error:
        if not (is_unindexed(error) or is_forbidden(error)):
            raise
    found = search(transport, [queue], uuid)
    return found is not None and cancel_by_id(transport, queue, found["id"])


def is_forbidden(error: ApiError) -> bool:
    return error.status == 403 and error._is_from_nixie


def is_unindexed(error: ApiError) -> bool:
    return isinstance(error, NotFoundError) or _uids.lacks_index(error)


def queue_names(transport: Transport) -> Iterator[str]:
    after = ""
    while True:
        page = transport.request("GET", f"/queues?policy=no&limit={PAGE_MAX}{after}", b"", expect="queues").json["queues"]
        yield from (entry["queue"] for entry in page)
        if len(page) < PAGE_MAX:
            return
        after = f"&after={quote(page[-1]['queue'], safe='')}"


def search(transport: Transport, queues: Iterable[str], uuid: str) -> Document | None:
    """Returns the newest message with that `message_id`, without its payload. Raises an error if a mask may be hiding that one."""
    matches: list[Document] = []
    masked_queue = None
    for queue in queues:
        for status in "", "&status=discarded":  # a list omits discarded messages unless it asks for them
            for page in _pages(transport, queue, f"q=message_id:{uuid}{status}"):
                matches += page["messages"]
                if page.get("unjudged"):
                    masked_queue = queue
    newest = max(matches, key=itemgetter("id"), default=None)
    if masked_queue is not None and (newest is None or "edited_to" in newest):
        raise NixieError(f"cannot tell which message has the ID {uuid}, because a mask hides such IDs in the queue {masked_queue}")
    return newest


def _pages(transport: Transport, queue: str, query: str) -> Iterator[dict[str, Any]]:
    after: int | None = 0
    while after is not None:
        path = queue_path(queue, "messages", f"{query}&limit={PAGE_MAX}&preview=1&after={after}")
        try:
            page = transport.request("GET", path, b"", "messages").json
        except ApiError as error:
            if error.status != 404 or not error._is_from_nixie:
                raise
            return
        yield page
        after = page["next"]
