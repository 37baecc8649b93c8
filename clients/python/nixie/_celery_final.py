"""Tells Nixie which failures Celery or the task has made final, so that `protect` does not retry them.

The reported trace says so (_final_note.py). A report can be late or lost, so over AMQP the settlement says the same.
"""
from collections.abc import Mapping
from typing import Any

from amqp.spec import Basic  # type: ignore[import]
from celery.app.task import Task  # type: ignore[import]
from celery.exceptions import Reject, WorkerLostError  # type: ignore[import]


def is_final(task: Any, request: Mapping[str, Any], error: Any) -> bool:
    """`error` is the exception as the task or the pool raised it."""
    if isinstance(error, Reject):
        return not error.requeue
    if isinstance(error, WorkerLostError) and task.reject_on_worker_lost:
        return False
    return has_consequences(request) or has_own_handler(task) or forbids_retry(task, error)


def has_consequences(request: Mapping[str, Any]) -> bool:
    """Celery calls the error callbacks, and fails the chord, after each failed run."""
    steps = request.get("chain") or ()
    return bool(request.get("errbacks") or request.get("chord") or any(step.get("options", {}).get("chord") for step in steps))


def has_own_handler(task: Any) -> bool:
    """Celery calls the task's `on_failure` after its last retry."""
    return getattr(task.on_failure, "__func__", task.on_failure) is not Task.on_failure


def forbids_retry(task: Any, error: Any) -> bool:
    """`retry(max_retries=...)` leaves its argument in `override_max_retries`."""
    limits = task.max_retries, (getattr(task, "retry_kwargs", None) or {}).get("max_retries"), getattr(task, "override_max_retries", None)
    return 0 in limits or isinstance(error, tuple(getattr(task, "dont_autoretry_for", None) or ()))


def reject_with_nack(message: Any) -> None:
    """For the client property `x-nixie-final-nack`. py-amqp has no method for `basic.nack`, and other transports have no such thing."""
    original = message.reject

    def reject(requeue: bool = False) -> None:
        if requeue or message.acknowledged:
            original(requeue=requeue)
        else:
            message.channel.send_method(Basic.Nack, "Lbb", (message.delivery_tag, False, False))
            message._state = "REJECTED"

    if hasattr(message.channel, "send_method"):
        message.reject = reject
