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
