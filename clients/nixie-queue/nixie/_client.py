"""The producer."""
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from . import _lookup, _uids
from ._arguments import Duration, Payload, Uid, check_uid, new_message, seconds
from ._transport import Transport, encode, queue_path
from ._uids import Outcome

BATCH_MAX = 1000


class Duplicate(int):
    """The result of an enqueue that stored nothing: the ID of an earlier message with the same `idempotency_key`."""


class MessageState(NamedTuple):
    """The result of `Client.state`. `status` is pending, processing, succeeded, dead, parked or discarded."""

    queue: str
    status: str
    retry_count: int
    last_error: str | None


def mark_duplicates(ids: list[int], count: int, items: list[dict[str, Any]]) -> list[int]:
    """The reply to a batch only counts its duplicates. IDs increase, so the new messages have the highest ones."""
    new = set(sorted(set(ids), reverse=True)[:len(ids) - count])
    results = []
    for message_id, item in zip(ids, items, strict=True):
        # A duplicate of an automatic key is a retry of this same call.
        results.append(message_id if message_id in new or item.get("idempotency_key") is None else Duplicate(message_id))
        new.discard(message_id)
    return results


class Client:
    """A connection to a server or cluster. It is safe to share between threads, and to use after a fork.

    `server` (a list, or comma-separated addresses), `token` and `cacert` default to NIXIE_SERVER, NIXIE_TOKEN or NIXIE_TOKEN_FILE, and
    NIXIE_CACERT. A node that is silent for `timeout` seconds counts as unavailable. Requests are retried for `retry_seconds`.
    """

    def __init__(self, server: str | Sequence[str] | None = None, *, token: str | None = None, cacert: str | None = None,
                 timeout: Duration = 15, retry_seconds: Duration = 30) -> None:
        self._transport = Transport(server, token, cacert, seconds("timeout", timeout), seconds("retry_seconds", retry_seconds or 0))

    def enqueue(self, queue: str, payload: Payload, **fields: Any) -> int:
        """Stores a message durably and returns its ID, or a `Duplicate`. `fields` are those of the HTTP API, such as `uid`."""
        item = new_message(payload, fields)
        reply = self._transport.request("POST", queue_path(queue, "messages"), encode(self._with_retry_key(item)), expect="id")
        return mark_duplicates([reply.json["id"]], int(reply.status == 200), [item])[0]

    def enqueue_batch(self, queue: str, payloads: Iterable[Payload | tuple[Payload, Mapping[str, Any]]], **fields: Any) -> list[int]:
        """Stores up to 1000 messages atomically and returns their IDs. A pair (payload, fields) overrides the common `fields`."""
        if isinstance(payloads, str | bytes | Mapping):
            raise TypeError("enqueue_batch takes a list of payloads; use enqueue for one")
        if "idempotency_key" in fields:
            raise ValueError("each message needs its own idempotency_key; pass pairs of payload and fields")
        if fields.get("uid") is not None:
            raise ValueError("each message needs its own uid; pass pairs of payload and fields")
        items: list[dict[str, Any]] = []
        for entry in payloads:
            if len(items) == BATCH_MAX:
                raise ValueError(f"a batch has at most {BATCH_MAX} messages")
            if isinstance(entry, tuple) and (len(entry) < 2 or not isinstance(entry[1], Mapping)):
                raise TypeError("a tuple in a batch must be a pair of a payload and a dict of fields")
            payload, overrides = (entry[0], entry[1]) if isinstance(entry, tuple) else (entry, {})
            items.append(new_message(payload, {**fields, **overrides}))
        if not items:
            return []
        reply = self._transport.post(queue_path(queue, "messages"), encode([self._with_retry_key(item) for item in items]), expect="ids")
        return mark_duplicates(reply["ids"], reply["duplicates"], items)

    def outcome(self, queue: str, uid: Uid, *, wait: Duration = 0) -> Outcome:
        """Returns how the queue's newest message with that uid is doing, as soon as it is done or after `wait`.

        Raises NotFoundError for an unknown uid. The token needs the role `track` or `read`.
        """
        if not (wait_seconds := seconds("wait", wait)) >= 0:
            raise ValueError(f"wait must not be negative, but is {wait!r}")
        return _uids.outcome_of(_uids.read(self._transport, queue, check_uid(uid), wait_seconds))

    def cancel(self, queue: str, message_id: int | str | None = None, *, uid: Uid | None = None) -> bool:
        """Cancels a pending message, by its ID or its uid. Returns False if it is being processed or has finished.

        An ID that is not in the queue returns False, while an unknown uid raises NotFoundError.
        """
        if uid is not None and message_id is None:
            return _uids.cancel(self._transport, queue, check_uid(uid))
        if uid is not None or message_id is None:
            raise TypeError("cancel takes either a message_id or a uid")
        if isinstance(parsed := _lookup.parse_id(message_id), str):
            return _lookup.cancel_by_uuid(self._transport, queue, parsed)
        return _lookup.cancel_by_id(self._transport, queue, parsed)

    def state(self, message_id: int | str) -> MessageState | None:
        """Returns None if no queue has the message, for example after its retention. The token needs the role `read`."""
        parsed = _lookup.parse_id(message_id)
        found = _lookup.read_by_uuid(self._transport, parsed) if isinstance(parsed, str) else _lookup.read_by_id(self._transport, parsed)
        if found is None:
            return None
        is_in_dead_letter_queue = "death" in found and found["status"] in ("pending", "processing")
        return MessageState(found["queue"], "dead" if is_in_dead_letter_queue else found["status"], found["retry_count"], found["last_error"])

    def _enqueue_until(self, deadline: float, queue: str, payload: Payload, fields: dict[str, Any], *, retry: bool = True) -> int:
        """The deadline is on the monotonic clock, and at most `retry_seconds` away."""
        body = encode(self._with_retry_key(new_message(payload, fields)))
        return int(self._transport.post_until(deadline, queue_path(queue, "messages"), body, expect="id", retry=retry)["id"])

    def _with_retry_key(self, item: dict[str, Any]) -> dict[str, Any]:
        """A retry after a lost reply must not enqueue a second message."""
        return item | {"idempotency_key": self._transport.retry_key()} if item.get("idempotency_key") is None else item

    def close(self) -> None:
        """Closes the idle connections. A later request opens a new one."""
        self._transport.close()

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
