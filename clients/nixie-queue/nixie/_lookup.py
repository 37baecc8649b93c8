"""Finds the message with the ID that a caller has. A Django task can have a UUID, which is its uid."""
import contextlib
import re
from collections.abc import Iterator
from operator import itemgetter
from typing import Any
from urllib.parse import quote

from . import _uids
from ._errors import ApiError, NotFoundError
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
    found = []
    for queue in queue_names(transport):
        with contextlib.suppress(NotFoundError):
            found.append(_uids.read(transport, queue, uuid))
    return max(found, key=itemgetter("id")) if found else None


def cancel_by_uuid(transport: Transport, queue: str, uuid: str) -> bool:
    try:
        return _uids.cancel(transport, queue, uuid)
    except NotFoundError:
        return False


def is_forbidden(error: ApiError) -> bool:
    return error.status == 403 and error._is_from_nixie


def queue_names(transport: Transport) -> Iterator[str]:
    after = ""
    while True:
        page = transport.request("GET", f"/queues?policy=no&limit={PAGE_MAX}{after}", b"", expect="queues").json["queues"]
        yield from (entry["queue"] for entry in page)
        if len(page) < PAGE_MAX:
            return
        after = f"&after={quote(page[-1]['queue'], safe='')}"
