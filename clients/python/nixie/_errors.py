"""The library's exceptions, and the conversion of any exception to the error fields of the HTTP API."""
import traceback

ERROR_BYTES_MAX = 4096
CLASS_BYTES_MAX = 255
# The server shortens a trace to 32 KiB and keeps the frames that matter. These limits only bound the request.
TRACE_PART_BYTES_MAX = 8 * 1024
TRACE_BYTES_MAX = 256 * 1024


class NixieError(Exception):
    """A request to Nixie failed."""


class ApiError(NixieError):
    """The server refused a request."""

    def __init__(self, status: int, title: str, detail: str) -> None:
        super().__init__(status, title, detail)
        self.status, self.title, self.detail = status, title, detail

    def __str__(self) -> str:
        return f"{self.status} {self.title}: {self.detail}" if self.detail else f"{self.status} {self.title}"


class UnavailableError(NixieError):
    """No node was reachable and able to serve the request. The request may have taken effect."""

    retry_after = 0.0


class PermanentError(Exception):
    """Raise this in a handler to dead-letter the message without further attempts."""


def truncate(text: str, bytes_max: int) -> str:
    """Returns the start of the text, without unpaired surrogates."""
    return text[:bytes_max].encode(errors="replace")[:bytes_max].decode(errors="ignore")


def cut_middle(text: str, bytes_max: int) -> str:
    data = text.encode(errors="replace")
    if len(data) > bytes_max:
        data = data[:bytes_max // 2] + b" ... " + data[-(bytes_max // 2):]
    return data.decode(errors="ignore")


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
    return {
        "error_class": truncate(name, CLASS_BYTES_MAX),
        "error": truncate(text or name, ERROR_BYTES_MAX),
        "detail": cut_middle("".join(cut_middle(part, TRACE_PART_BYTES_MAX) for part in parts), TRACE_BYTES_MAX),
    }
