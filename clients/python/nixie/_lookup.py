"""Converts the ID that a caller has to the server's. A task from a transaction or an outbox has a UUID, which is its property `message_id`."""
import re
from collections.abc import Iterator
from urllib.parse import quote

from ._errors import ApiError
from ._transport import Transport, queue_path

UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
PAGE_MAX = 1000


def resolve_id(transport: Transport, message_id: int | str, queue: str | None = None) -> int | None:
    """Returns None if no message has the UUID. The server has no index of them, so this searches the queue, or else all queues."""
    if isinstance(message_id, int) and not isinstance(message_id, bool):
        return message_id
    if isinstance(message_id, str) and message_id.isascii() and message_id.isdigit():
        return int(message_id)
    if not (isinstance(message_id, str) and UUID.fullmatch(message_id)):
        raise TypeError(f"message_id must be the integer that enqueue returned, or the ID of a task's result, not {message_id!r}")
    queues = list(_queue_names(transport)) if queue is None else [queue]
    # A list omits discarded messages unless it asks for them.
    for status in "", "&status=discarded":
        for name in queues:
            if (number := _first_match(transport, name, f"q=message_id:{message_id}{status}")) is not None:
                return number
    return None


def _queue_names(transport: Transport) -> Iterator[str]:
    after = ""
    while True:
        page = transport.request("GET", f"/queues?policy=no&limit={PAGE_MAX}{after}", b"", expect="queues").json["queues"]
        yield from (entry["queue"] for entry in page)
        if len(page) < PAGE_MAX:
            return
        after = f"&after={quote(page[-1]['queue'], safe='')}"


def _first_match(transport: Transport, queue: str, query: str) -> int | None:
    after: int | None = 0
    while after is not None:
        try:
            page = transport.request("GET", queue_path(queue, "messages", f"{query}&limit=1&preview=1&after={after}"), b"", "messages").json
        except ApiError as error:
            if error.status != 404 or not error._is_from_nixie:
                raise
            return None
        if page["messages"]:
            return int(page["messages"][0]["id"])
        after = page["next"]
    return None
