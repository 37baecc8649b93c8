"""The producer."""
import base64
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ._transport import Transport, encode, queue_path

BATCH_MAX = 1000

Payload = str | bytes


def enqueue_item(transport: Transport, payload: Payload, fields: Mapping[str, Any]) -> dict[str, Any]:
    if isinstance(payload, str):
        item = {**fields, "payload": payload}
    elif isinstance(payload, bytes):
        item = {**fields, "payload_base64": base64.b64encode(payload).decode()}
    else:
        raise TypeError(f"a payload must be str or bytes, not {type(payload).__name__}; serialize it first, for example with json.dumps")
    if item.get("idempotency_key") is None:  # a retry after a lost reply must not enqueue a second message
        item["idempotency_key"] = transport.retry_key()
    return item


class Client:
    """A connection to a server or cluster. It is safe to share between threads, and to use after a fork.

    `server` (a list, or comma-separated addresses), `token` and `cacert` default to NIXIE_SERVER, NIXIE_TOKEN or NIXIE_TOKEN_FILE, and
    NIXIE_CACERT. A node that is silent for `timeout` seconds counts as unavailable. Requests are retried for `retry_seconds`.
    """

    def __init__(self, server: str | Sequence[str] | None = None, *, token: str | None = None, cacert: str | None = None,
                 timeout: float = 15, retry_seconds: float = 30) -> None:
        self._transport = Transport(server, token, cacert, timeout, retry_seconds)

    def enqueue(self, queue: str, payload: Payload, **fields: Any) -> int:
        """Stores a message durably and returns its ID. `fields` are those of the HTTP API, such as `key` and `delay_seconds`."""
        item = enqueue_item(self._transport, payload, fields)
        message_id: int = self._transport.post(queue_path(queue, "messages"), encode(item))["id"]
        return message_id

    def enqueue_batch(self, queue: str, payloads: Iterable[Payload | tuple[Payload, Mapping[str, Any]]], **fields: Any) -> list[int]:
        """Stores up to 1000 messages atomically and returns their IDs. A pair (payload, fields) overrides the common `fields`."""
        if isinstance(payloads, str | bytes):
            raise TypeError("enqueue_batch takes a list of payloads; use enqueue for one")
        if "idempotency_key" in fields:
            raise ValueError("each message needs its own idempotency_key; pass pairs of payload and fields")
        items: list[dict[str, Any]] = []
        for entry in payloads:
            if len(items) == BATCH_MAX:
                raise ValueError(f"a batch has at most {BATCH_MAX} messages")
            payload, overrides = (entry[0], entry[1]) if isinstance(entry, tuple) else (entry, {})
            items.append(enqueue_item(self._transport, payload, {**fields, **overrides}))
        ids: list[int] = self._transport.post(queue_path(queue, "messages"), encode(items))["ids"] if items else []
        return ids

    def close(self) -> None:
        """Closes the idle connections. A later request opens a new one."""
        self._transport.close()

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
