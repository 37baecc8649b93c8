"""The library's exceptions, and the conversion of any exception to the error fields of the HTTP API."""
import math
import contextlib
import traceback
import urllib.parse
from typing import Any

from ._arguments import Duration, seconds

POSTPONE_SECONDS_MAX = 365 * 86400
ERROR_BYTES_MAX = 4096
CLASS_BYTES_MAX = 255
# The server shortens a trace to 32 KiB and keeps the frames that matter. These limits only bound the request.
TRACE_PART_BYTES_MAX = 8 * 1024
TRACE_BYTES_MAX = 256 * 1024
CAUSES_MAX = 100  # a chain can be a cycle
REQUEST_ERRORS = ("httpx", "RequestError"), ("requests.exceptions", "RequestException")


class NixieError(Exception):
    """A request to Nixie failed."""


class ApiError(NixieError):
    """The server refused a request."""

    _is_from_nixie = False

    def __init__(self, status: int, title: str, detail: str) -> None:
        super().__init__(status, title, detail)
        self.status, self.title, self.detail = status, title, detail

    def __str__(self) -> str:
        return f"{self.status} {self.title}: {self.detail}" if self.detail else f"{self.status} {self.title}"


class NotFoundError(ApiError):
    """The queue has no message with that uid: it never had one, or its retention has ended."""


class UnavailableError(NixieError):
    """No node was reachable and able to serve the request. The request may have taken effect."""

    retry_after = 0.0


class PermanentError(Exception):
    """Raise this in a handler to dead-letter the message without further attempts."""


class Postpone(Exception):
    """Raise this in a handler to return the message to the queue for a delay, without using an attempt."""

    def __init__(self, delay_seconds: Duration) -> None:
        delay = seconds("delay_seconds", delay_seconds)
        if not 0 <= delay <= POSTPONE_SECONDS_MAX:
            raise ValueError(f"delay_seconds must be between 0 and 365 days, not {delay_seconds!r}")
        self.delay_seconds = math.ceil(delay)
        super().__init__(self.delay_seconds)


class PostponeUnstarted(Postpone):
    """A task framework has not started the message's job, so the delivery counts against no limit."""


def truncate(text: str, bytes_max: int) -> str:
    """Returns the start of the text, without unpaired surrogates."""
    return text[:bytes_max].encode(errors="replace")[:bytes_max].decode(errors="ignore")


def cut_middle(text: str, bytes_max: int) -> str:
    data = text.encode(errors="replace")
    if len(data) > bytes_max:
        data = data[:bytes_max // 2] + b" ... " + data[-(bytes_max // 2):]
    return data.decode(errors="ignore")


def failed_host(error: BaseException) -> str | None:
    """Returns the host of a request of httpx or Requests that has caused the error, unless its message names that host."""
    cause: Any = error
    with contextlib.suppress(Exception):  # such an error can lack its request
        for _ in range(CAUSES_MAX):
            if any((kind.__module__, kind.__name__) in REQUEST_ERRORS for kind in type(cause).__mro__):
                host = urllib.parse.urlsplit(str(cause.request.url)).hostname
                return None if not host or host in str(cause) else f"[{host}]" if ":" in host else host
            if (cause := cause.__cause__) is None:
                break
    return None


def describe(error: BaseException) -> dict[str, str]:
    """Returns `error_class`, `error` and `detail`, even if the exception cannot be printed."""
    subject = error.__cause__ if type(error) is PermanentError and error.__cause__ is not None else error
    name = type(subject).__name__
    try:
        text = str(subject)
    except BaseException:
        text = ""
    try:
        parts = traceback.format_exception(error)
    except BaseException:
        parts = []
    if host := failed_host(error):
        parts.insert(0, f"nixie-host {host}\n")
    return {
        "error_class": truncate(name, CLASS_BYTES_MAX),
        "error": truncate(text or name, ERROR_BYTES_MAX),
        "detail": cut_middle("".join(cut_middle(part, TRACE_PART_BYTES_MAX) for part in parts), TRACE_BYTES_MAX),
    }
