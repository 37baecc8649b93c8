"""How the hooks of Celery and Dramatiq tell Nixie whether a failure is final.

Over AMQP, a connection with the client property `FINAL_NACK` settles a final failure with `basic.nack`, and asks for a retry with
`basic.reject`. The reported trace of a final failure also ends with a note, which is the only sign over SQS.
"""
import logging
from collections.abc import Mapping

from ._errors import cut_middle

log = logging.getLogger("nixie")

FINAL_NACK = "x-nixie-final-nack"
NOTE = "The task has declared this failure final.\n"  # the same text is in src/model/dialect/failed_task.c
TRACE_BYTES_MAX = 31 * 1024  # the server shortens a trace above 32 KiB, and might drop the note


class RetryTag(int):
    """The delivery tag of a message whose rejection asks for a retry. The frameworks pass nothing else on to the channel."""


def with_note(trace: str) -> str:
    return cut_middle(trace, TRACE_BYTES_MAX).rstrip("\n") + "\n" + NOTE


def is_defined_in(code: object, modules: tuple[str, ...]) -> bool:
    """Submodules count too."""
    return f"{getattr(code, '__module__', '')}.".startswith(tuple(f"{module}." for module in modules))


def name_of(code: object) -> str:
    named = code if hasattr(code, "__qualname__") else type(code)
    return f"{named.__module__}.{getattr(named, '__qualname__', '')}"


def log_final_tasks(reasons: Mapping[str, str | None]) -> None:
    """`reasons` says for each task why all its failures are final, if they are. It is a warning if no task is left with retries."""
    tasks_by_reason: dict[str, list[str]] = {}
    for task, reason in sorted(reasons.items()):
        if reason:
            tasks_by_reason.setdefault(reason, []).append(task)
    if tasks_by_reason:
        causes = "; ".join(f"{reason} ({'all tasks' if len(tasks) == len(reasons) else ', '.join(tasks)})"
                           for reason, tasks in tasks_by_reason.items())
        log.log(logging.WARNING if all(reasons.values()) else logging.INFO,
                "every failure is final because of %s. Nixie retries those only if the queue has retry_rejected: true", causes)
