"""Tells a proxy that refuses one request body from an outage. The rule is in src/engine/delivery/README.md, under "Refused outcomes"."""
import json

from ._errors import ApiError, NixieError, UnavailableError
from ._results import reduce_result
from ._transport import Transport, encode

CHECK_ROUNDS = 3
REFUSED_TEXT = "a proxy refused the text of this error"


def is_proxy_refusal(error: NixieError) -> bool:
    cause = error.__cause__
    return isinstance(cause, ApiError) and cause.status // 100 == 4 and cause.status not in (408, 429)


def answers_empty_request(transport: Transport, settle_path: str, timeout: float) -> bool:
    for _ in transport.nodes:
        try:
            transport.attempt("POST", settle_path, b'{"items":[]}', timeout, "results")
        except UnavailableError:
            continue
        except ApiError as error:
            return error._is_from_nixie
        return True
    return False


def shorten(item: bytes) -> bytes | None:
    """Removes the result of a success, or the texts of a failure, or else its class. Returns None if the item has none of these."""
    members = json.loads(item)
    if (success := reduce_result(members, is_too_large=True)) is not None:
        return encode(success)
    if members["action"] != "fail":
        return None
    if members.pop("detail", None) is None and members["error"] == REFUSED_TEXT and members.pop("error_class", None) is None:
        return None
    return encode(members | {"error": REFUSED_TEXT})
