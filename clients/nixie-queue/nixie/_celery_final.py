"""Decides whether a Celery task's failure is final. It is, unless the lists below know everything that takes part in it."""
import inspect
from collections.abc import Iterator, Mapping
from typing import Any

from amqp.channel import Channel  # type: ignore[import]
from amqp.spec import Basic  # type: ignore[import]
from celery import signals  # type: ignore[import]
from celery.app.task import Context, Task  # type: ignore[import]
from celery.exceptions import Reject, WorkerLostError  # type: ignore[import]
from kombu.transport import pyamqp  # type: ignore[import]

from ._final_note import FINAL_NACK, RetryTag, is_defined_in, name_of

# Options and methods that a task may set. `final_reason` and `is_final` check the values of those that can forbid a retry.
HARMLESS_ATTRIBUTES = {
    "name", "app", "abstract", "typing", "request_stack",
    "run", "on_bound", "before_start", "on_success", "on_retry", "on_replace", "apply_async", "delay", "shadow_name",
    "queue", "exchange", "exchange_type", "routing_key", "delivery_mode", "priority", "serializer", "compression", "expires",
    "rate_limit", "time_limit", "soft_time_limit", "throws",
    "max_retries", "default_retry_delay", "autoretry_for", "dont_autoretry_for", "retry_kwargs", "retry_backoff", "retry_backoff_max",
    "retry_jitter",
    "acks_late", "acks_on_failure_or_timeout", "acks_on_failure", "acks_on_timeout", "reject_on_worker_lost", "retry_on_worker_lost",
    "backend", "ignore_result", "store_errors_even_if_ignored", "store_eager_result", "track_started", "trail", "send_events",
    "resultrepr_maxsize",
}
# Celery's fields of a request. `errbacks` and `chord` are absent, because each failed run calls the former and fails the latter.
HARMLESS_FIELDS = {
    "id", "root_id", "parent_id", "correlation_id", "reply_to", "shadow", "origin", "hostname", "args", "kwargs", "headers", "properties",
    "delivery_info", "eta", "expires", "utc", "retries", "timelimit", "time_limit", "soft_time_limit", "ignore_result", "callbacks",
    "chain", "group", "group_index", "taskset", "replaced_task_nesting", "stamps", "stamped_headers", "logfile", "loglevel",
}
# Their code only observes a failure, or cleans up after it.
HARMLESS_MODULES = "nixie", "celery.app", "celery.fixups", "sentry_sdk", "opentelemetry", "ddtrace", "django_structlog"


def is_final(task: Any, request: Mapping[str, Any], error: Any) -> bool:
    """`error` is the exception as the task or the pool raised it. A task that Celery requeues has not failed yet."""
    if isinstance(error, Reject):
        return not error.requeue
    if isinstance(error, WorkerLostError) and task.reject_on_worker_lost and not getattr(task, "retry_on_worker_lost", False):
        return False
    fields = {name for name in vars(Context) if request.get(name) and not name.startswith("_")}
    return bool(final_reason(task) or fields - HARMLESS_FIELDS
                or any(ends_in_chord(step) for step in request.get("chain") or ())
                or isinstance(error, error_types(task.throws) + error_types(getattr(task, "dont_autoretry_for", None))))


def final_reason(task: Any) -> str | None:
    """Names what makes every failure of the task final."""
    for signal in signals.task_failure, signals.task_postrun:
        for receiver in signal._live_receivers(task):
            if not is_defined_in(receiver, HARMLESS_MODULES):
                return f"the {signal.name} receiver {name_of(receiver)}"
    for name in own_attributes(task):
        if name not in HARMLESS_ATTRIBUTES and not name.startswith("_"):
            return f"the task attribute {name}"
    # `retry(max_retries=...)` leaves its argument in `override_max_retries`.
    limits = task.max_retries, (getattr(task, "retry_kwargs", None) or {}).get("max_retries"), getattr(task, "override_max_retries", None)
    return "max_retries=0" if 0 in limits else None


def own_attributes(task: Any) -> Iterator[str]:
    """The names that the decorator, annotations, base classes and patches have set. Celery never uses an instance's own state, or a method
    that a class adds, so those are omitted."""
    yield from (name for name in list(vars(task)) if name in vars(Task))
    for base in type(task).__mro__:
        for name, value in list(vars(base).items()):
            if base is Task:
                is_own = inspect.isfunction(value) and not is_defined_in(value, HARMLESS_MODULES)
            elif name in vars(Task):
                is_own = value is not vars(Task)[name]
            else:
                is_own = "_decorated" in vars(base) or not hasattr(value, "__get__")
            if is_own:
                yield name


def ends_in_chord(step: Any) -> bool:
    """Celery also fails the later steps of a chain. If a step is itself a chord, its callback may be the member of an outer one."""
    body = step["kwargs"].get("body") if step.get("subtask_type") == "chord" else None
    return bool(step.get("options", {}).get("chord") or body and ends_in_chord(body))


def error_types(option: Any) -> tuple[type, ...]:
    return (option,) if isinstance(option, type) else tuple(option or ())


def make_rejections_final() -> None:
    """Affects only the connections with `FINAL_NACK`, but all their consumers. py-amqp has no method for `basic.nack`."""
    def basic_reject(channel: Any, delivery_tag: int, requeue: bool) -> Any:
        if requeue or isinstance(delivery_tag, RetryTag) or not getattr(channel.connection, "client_properties", {}).get(FINAL_NACK):
            return Channel.basic_reject(channel, delivery_tag, requeue)
        return channel.send_method(Basic.Nack, "Lbb", (delivery_tag, False, False))

    pyamqp.Channel.basic_reject = basic_reject


def ask_for_retry(message: Any) -> None:
    if isinstance(message.channel, pyamqp.Channel):
        message.delivery_tag = RetryTag(message.delivery_tag)
