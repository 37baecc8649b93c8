"""The Celery hook.

A task's exception is reported where the task ran, from `task_postrun`. A killed pool process and a hard time limit are known only to the
parent. Its `task_failure` signal lacks the request and comes after the settlement, so the hook wraps each request's `on_failure` instead,
and its `on_timeout`, which is all that the gevent and eventlet pools call.

Retries are not reported: Celery acknowledges the message and publishes a new one with the same task ID.
"""
import inspect
import logging
import traceback
from collections.abc import Mapping
from functools import partial
from typing import Any

from celery import bootsteps, signals, states  # type: ignore[import]
from celery.app.annotations import resolve_all  # type: ignore[import]
from celery.exceptions import Reject, TaskPredicate, TimeLimitExceeded, WorkerLostError  # type: ignore[import]

from ._celery_chords import prepare_rerun
from ._celery_pool import settle_fatal_errors
from ._celery_redelivery import RedeliveryGuard
from ._reporter import Reporter

log = logging.getLogger("nixie")

LATE_ACK_OPTIONS = {"acks_late": True, "acks_on_failure_or_timeout": False}
LATE_ACK_PROPERTIES = "x-nixie-no-ack-timeout", "x-nixie-crash-limit"


def install(app: Any, dead_letters: bool, reporter: Reporter, *, ack_throws: bool, reopen_chords: bool) -> None:
    if dead_letters:
        acknowledge_late(app)

    class Hook(bootsteps.Step):  # type: ignore[misc]
        def __init__(self, consumer: Any, **_: Any) -> None:
            """Runs before the pool forks, so that all processes report under the name of the worker's connection."""
            nonlocal reporter
            properties: dict[str, Any] = dict.fromkeys(LATE_ACK_PROPERTIES, dead_letters)
            properties |= reporter._amqp_properties(app.conf.broker_transport_options.get("client_properties"))
            reporter = reporter._renamed(properties["connection_name"])
            set_client_properties(consumer, properties)
            if dead_letters:
                RedeliveryGuard(consumer, properties["x-nixie-no-ack-timeout"]).install()

    def is_expected(task: Any, error_type: type) -> bool:
        throws: Any = task.throws if isinstance(task.throws, type) else tuple(task.throws or ())
        return dead_letters and ack_throws and issubclass(error_type, throws) and not issubclass(error_type, TaskPredicate)

    def on_prerun(task: Any, **_: Any) -> None:
        if task.app is app and not task.request.is_eager:
            prepare_rerun(task, reopen_chords)

    def report(task_id: str, request: Mapping[str, Any], error: BaseException, **overrides: str) -> None:
        for queue in possible_queues(app, request):
            reporter._report(error, partial(locate, queue, task_id), **overrides)

    def on_postrun(task_id: str, task: Any, state: str | None, retval: Any, **_: Any) -> None:
        if task.app is app and not task.request.is_eager and state in (states.FAILURE, states.REJECTED):
            error = unwrap(retval)
            if isinstance(error, BaseException) and not is_expected(task, type(retval)):
                report(task_id, vars(task.request), error)

    def on_pool_failure(request: Any, error: Any) -> None:
        if request.acknowledged or isinstance(error, Exception) and not isinstance(error, WorkerLostError | TimeLimitExceeded):
            return
        try:
            report(request.id, request.request_dict, error, detail=task_trace(request.task, error))
            if dead_letters and isinstance(error, TimeLimitExceeded) and not acks_on_timeout(request.task):
                request.reject(requeue=False)  # recent versions would requeue it without a limit
        except Exception:
            log.exception("cannot report the failure of task %s", request.id)

    def on_received(request: Any, **_: Any) -> None:
        original_on_failure, original_on_timeout = request.on_failure, request.on_timeout

        def on_failure(info: Any, *args: Any, **kwargs: Any) -> Any:
            if not kwargs.get("return_ok"):  # otherwise the task raised the exception itself
                on_pool_failure(request, unwrap(info.exception))
            elif is_expected(request.task, info.type):
                request.acknowledge()
            return original_on_failure(info, *args, **kwargs)

        def on_timeout(soft: bool, timeout: float) -> Any:
            if not soft:
                on_pool_failure(request, TimeLimitExceeded(timeout))
            return original_on_timeout(soft, timeout)

        if request.app is app:
            request.on_failure, request.on_timeout = on_failure, on_timeout
            if dead_letters and request.task.acks_late:
                settle_fatal_errors(request)

    app.steps["consumer"].add(Hook)
    # Celery logs and ignores the exceptions of receivers.
    signals.task_prerun.connect(on_prerun, weak=False, dispatch_uid=f"nixie-{id(app)}")
    signals.task_postrun.connect(on_postrun, weak=False, dispatch_uid=f"nixie-{id(app)}")
    signals.task_received.connect(on_received, weak=False, dispatch_uid=f"nixie-{id(app)}")


def locate(queue: str, task_id: str) -> tuple[str, dict[str, object]]:
    return queue, {"message_id": task_id}


def task_trace(task: Any, error: BaseException) -> str:
    """The parent's frames are the same for all tasks. A frame for the task's definition gives each task its own cause."""
    code = getattr(inspect.unwrap(task.run), "__code__", None)
    file, line = (code.co_filename, code.co_firstlineno) if code else ("", 0)
    exception = "".join(traceback.format_exception_only(type(error), error))
    return f'Traceback (most recent call last):\n  File "{file}", line {line}, in {task.name}\n{exception}'


def acknowledge_late(app: Any) -> None:
    """A task that is already bound has copied the settings into its class, after the options of its own."""
    app.conf.update({f"task_{name}": value for name, value in LATE_ACK_OPTIONS.items()})
    for task in app.tasks.values() if app.finalized else ():
        annotated = {name for annotation in resolve_all(app.annotations, task) for name in annotation}
        for name in *LATE_ACK_OPTIONS, "acks_on_failure", "acks_on_timeout":
            attributes: list[str] = next((list(vars(base)) for base in type(task).__mro__ if name in vars(base)), [])
            if "__bound__" in attributes and attributes.index(name) > attributes.index("__bound__") and name not in annotated:
                value = app.conf.get(f"task_{name}")
                setattr(type(task), name, task.acks_on_failure_or_timeout if value is None else value)


def set_client_properties(consumer: Any, properties: Mapping[str, Any]) -> None:
    ensure_connected = consumer.ensure_connected

    def connect(connection: Any) -> Any:
        if connection.transport.driver_name == "py-amqp":
            connection.transport_options = {**connection.transport_options, "client_properties": properties}
        return ensure_connected(connection)

    consumer.ensure_connected = connect


def acks_on_timeout(task: Any) -> bool:
    return bool(getattr(task, "acks_on_timeout", task.acks_on_failure_or_timeout))


def unwrap(error: Any) -> Any:
    if type(error).__name__ == "ExceptionWithTraceback":  # billiard's wrapper, in some versions
        return error.exc
    if isinstance(error, Reject):
        return error.reason if isinstance(error.reason, BaseException) else error.__cause__ or error.__context__ or error
    return error


def possible_queues(app: Any, request: Mapping[str, Any]) -> list[str]:
    """An AMQP delivery names its exchange and routing key, but not its queue. A report to a queue without the task matches nothing."""
    sqs_url = ((request.get("properties") or {}).get("delivery_info") or {}).get("sqs_queue")
    if sqs_url:
        return [sqs_url.rpartition("/")[2]]
    delivery = request.get("delivery_info") or {}
    exchange, key = delivery.get("exchange"), delivery.get("routing_key")
    if not exchange and key:
        return [key]
    queues = app.amqp.queues.consume_from.values()
    bound = [queue for queue in queues if queue.exchange is not None and queue.exchange.name == exchange]
    return [queue.name for queue in [queue for queue in bound if queue.routing_key == key] or bound or queues]
