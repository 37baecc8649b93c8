"""The result of a success. A result that cannot be stored is left out, because it must never cost the success."""
import json
import logging
from typing import Any

from ._message import Message

log = logging.getLogger("nixie")

RESULT_BYTES_MAX = 64 * 1024
TOO_LARGE = {"result_omitted": "too_large"}


def json_text(value: object) -> str:
    """Leaves text outside ASCII unescaped, except for unpaired surrogates, because escapes take up to three times the space."""
    return json.dumps(value, allow_nan=False, ensure_ascii=False).encode(errors="backslashreplace").decode()


def result_members(message: Message, value: object) -> dict[str, str]:
    """Returns the members of a request to succeed. The result that a task framework has set takes the place of `value`."""
    if message._result is not None:
        value = message._result
    if value is None:
        return {}
    try:
        text = value if isinstance(value, str) else json_text(value)
        size = len(text.encode())
    except Exception as error:
        log_unencodable(message, error)
        return {}
    if size > RESULT_BYTES_MAX:
        log.warning("%r succeeded, but its result is not stored: it has %d bytes, and the limit is %d", message, size, RESULT_BYTES_MAX)
        return TOO_LARGE
    return {"result": text}


def log_unencodable(message: Message, error: Exception) -> None:
    log.error("%r succeeded, but its result is not stored, because it cannot be encoded: %r", message, error)


def reduce_result(members: dict[str, Any], *, is_too_large: bool) -> dict[str, Any] | None:
    """Returns the success to send after a refusal, or None if it has nothing to leave out."""
    plain = {name: value for name, value in members.items() if name not in ("result", "result_omitted")}
    if plain == members:
        return None
    return plain | TOO_LARGE if is_too_large and "result" in members else plain
