"""Validates the caller's arguments and converts them to the types of the HTTP API."""
import base64
import json
import math
import uuid
from collections.abc import Mapping
from datetime import timedelta
from typing import Any

Payload = str | bytes | dict[str, Any] | list[Any]
Duration = float | timedelta
Uid = str | int | uuid.UUID

UID_HEADER = "nixie-uid"
UID_BYTES_MAX = 128


def seconds(name: str, value: Duration) -> float:
    if isinstance(value, timedelta):
        return value.total_seconds()
    try:
        return float(value)
    except (TypeError, ValueError):
        raise TypeError(f"{name} must be a number of seconds or a timedelta, not {value!r}") from None


def round_up(name: str, value: object) -> object:
    """Converts a duration to whole seconds. The server validates other types, and the range."""
    if not isinstance(value, float | timedelta):
        return value
    if not math.isfinite(number := seconds(name, value)):
        raise ValueError(f"{name} must be finite")
    return math.ceil(number)


def check_uid(uid: Uid) -> str:
    """The server would take an invalid uid for an ordinary header."""
    if not isinstance(uid, str | int | uuid.UUID) or isinstance(uid, bool):
        raise TypeError(f"a uid must be str, int or UUID, not {type(uid).__name__}")
    text = uid if isinstance(uid, str) else str(uid)
    if not 1 <= len(text.encode()) <= UID_BYTES_MAX or "\0" in text:
        raise ValueError(f"a uid must have 1 to {UID_BYTES_MAX} bytes of UTF-8, without NUL")
    return text


def is_reserved(header: object) -> bool:
    """True for a header that tells Nixie about one message, and would misidentify a message to which a handler passes it on."""
    return isinstance(header, str) and header.startswith(("nixie-", "x-nixie-")) and header != "nixie-due"


def without_reserved_headers(fields: Mapping[str, Any]) -> dict[str, Any]:
    """The server refuses the types that this leaves unchanged."""
    item = dict(fields)
    if isinstance(headers := item.get("headers"), Mapping):
        item["headers"] = {name: value for name, value in headers.items() if not is_reserved(name)}
    if isinstance(header_list := item.get("header_list"), list | tuple):
        item["header_list"] = [header for header in header_list if not (isinstance(header, Mapping) and is_reserved(header.get("name")))]
    return item


def with_uid_header(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Moves the member `uid` to its header, which a row of an outbox can carry too."""
    item = dict(fields)
    if (uid := item.pop("uid", None)) is None:
        return item
    if (header_list := item.get("header_list")) is not None:
        return item | {"header_list": [*header_list, {"name": UID_HEADER, "value": check_uid(uid)}]}
    return item | {"headers": {**(item.get("headers") or {}), UID_HEADER: check_uid(uid)}}


def new_message(payload: Payload, fields: Mapping[str, Any]) -> dict[str, Any]:
    """The members of a request to enqueue."""
    return message_fields(payload, with_uid_header(without_reserved_headers(fields)))


def message_fields(payload: Payload, fields: Mapping[str, Any]) -> dict[str, Any]:
    item = dict(fields)
    if isinstance(payload, str):
        item["payload"] = payload
    elif isinstance(payload, bytes):
        item["payload_base64"] = base64.b64encode(payload).decode()
    elif isinstance(payload, dict | list):
        item["payload"] = json.dumps(payload, allow_nan=False)
    else:
        raise TypeError(f"a payload must be str, bytes, dict or list, not {type(payload).__name__}; serialize it, for example with json.dumps")
    for name, value in fields.items():
        if name in ("delay_seconds", "ttl_seconds"):
            item[name] = round_up(name, value)
        elif name in ("key", "idempotency_key") and isinstance(value, int | uuid.UUID) and not isinstance(value, bool):
            item[name] = str(value)
    return item
