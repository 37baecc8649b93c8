"""The Celery hook.

A task's exception is reported where the task ran, from `task_postrun`. A killed pool process and a hard time limit are known only to the
parent. Its `task_failure` signal lacks the request and comes after the settlement, so the hook wraps each request's `on_failure` instead,
and its `on_timeout`, which is all that the gevent and eventlet pools call.

Retries are not reported: Celery acknowledges the message and publishes a new one with the same task ID.

Each delivery runs its task and is settled by that run alone. A task ID does not identify an attempt, so redeliveries are not matched.
"""
import hashlib
import inspect
import logging
import traceback
from collections.abc import Mapping
from functools import partial
from typing import Any

from celery import bootsteps, signals, states  # type: ignore[import]
from celery.exceptions import NotRegistered, Reject, TaskPredicate, TimeLimitExceeded, WorkerLostError  # type: ignore[import]
from kombu.compression import compress  # type: ignore[import]

from ._application import package_of_handler
from ._arguments import UID_HEADER
from ._celery_chords import prepare_rerun
from ._celery_final import ask_for_retry, error_types, final_reason, is_final, make_rejections_final
from ._celery_pool import disable_solo_heartbeats, keep_running_jobs, reconnect_after_ack_timeout, restore_prefetch_in_loop, settle_fatal_errors
from ._celery_settings import acks_on, override_settings, override_tasks
from ._celery_sqs import keep_rejected_tasks, survive_sqs_outages
from ._errors import describe
from ._final_note import FINAL_NACK, log_final_tasks, with_note
from ._reporter import Reporter

log = logging.getLogger("nixie")

LATE_ACK_PROPERTIES = "x-nixie-no-ack-timeout", "x-nixie-crash-limit"
REPORT_ID = "nixie_report_id"  # in the properties of a request, which reach the pool process


def install(app: Any, dead_letters: bool, reporter: Reporter, *, ack_throws: bool, reopen_chords: bool) -> None:
    if dead_letters:
        override_settings(app)

    class Hook(bootsteps.Step):  # type: ignore[misc]
        def __init__(self, consumer: Any, **_: Any) -> None:
            """Runs before the pool forks, so that all processes report under the name of the worker's connection."""
            nonlocal reporter
            properties: dict[str, Any] = dict.fromkeys(LATE_ACK_PROPERTIES, dead_letters) | {FINAL_NACK: True}
            properties |= reporter._amqp_properties(app.conf.broker_transport_options.get("client_properties"))
            reporter = reporter._renamed(properties["connection_name"])
            set_client_properties(consumer, properties)
            make_rejections_final()
            survive_sqs_outages(consumer)
            consumer.on_unknown_task = partial(on_unknown_task, consumer.on_unknown_task)
            if dead_letters:
                override_tasks(app)
                log_final_tasks({name: final_reason(task) for name, task in app.tasks.items() if not name.startswith("celery.")})
                keep_running_jobs(consumer)
                keep_rejected_tasks(consumer)
                disable_solo_heartbeats(consumer)
                restore_prefetch_in_loop(consumer)
                reconnect_after_ack_timeout(consumer, is_time_limit=properties["x-nixie-no-ack-timeout"])

    def is_expected(task: Any, error_type: type) -> bool:
        throws = error_types(task.throws)
        return dead_letters and ack_throws and issubclass(error_type, throws) and not issubclass(error_type, TaskPredicate)

    def on_prerun(task: Any, **_: Any) -> None:
        if task.app is app and not task.request.is_eager:
            keep_uid_for_retries(task.request)
            prepare_rerun(task, reopen_chords)

    def report(task: Any, task_id: str, request: Mapping[str, Any], error: BaseException, /, **overrides: str) -> None:
        message_id = (request.get("properties") or {}).get(REPORT_ID, task_id)
        package = None if task is None else task_package(task)
        for queue in possible_queues(app, request):
            reporter._report(error, partial(locate, queue, message_id), package, **overrides)

    def on_postrun(task_id: str, task: Any, state: str | None, retval: Any, **_: Any) -> None:
        if task.app is app and not task.request.is_eager and state in (states.FAILURE, states.REJECTED):
            error = unwrap(retval)
            if isinstance(error, BaseException) and not is_expected(task, type(retval)):
                request = vars(task.request)
                overrides = {"detail": with_note(describe(error)["detail"])} if is_final(task, request, retval) else {}
                report(task, task_id, request, error, **overrides)

    def on_unknown_task(original: Any, body: Any, message: Any, error: BaseException) -> Any:
        """Celery's signal comes only after the rejection. A fingerprint gives each name its own cause."""
        try:
            has_headers = {"id", "task"} <= message.headers.keys()
            name = (message.headers if has_headers else message.payload)["task"]
            text = f"task {name} is not registered"
            report(None, message.headers["id"] if has_headers else protocol_1_id(message),
                   {"properties": message.properties, "delivery_info": message.delivery_info}, NotRegistered(name),
                   error=text, detail="", fingerprint=text)
        except Exception:
            log.exception("cannot report an unregistered task")
        if dead_letters:
            ask_for_retry(message)  # nothing has run, and another worker may have the task
        return original(body, message, error)

    def classify(request: Any, error: Any) -> bool:
        """Returns whether the failure is final. Without this call, the rejection is."""
        try:
            final = is_final(request.task, vars(request._context), error)
        except Exception:  # the task must still be settled
            log.exception("cannot classify the failure of task %s", request.id)
            return True
        if dead_letters and not final:
            ask_for_retry(request.message)
        return final

    def on_pool_failure(request: Any, error: Any) -> None:
        if request.acknowledged or isinstance(error, Exception) and not isinstance(error, WorkerLostError | TimeLimitExceeded):
            return
        try:
            trace = task_trace(request.task, error)
            report(request.task, request.id, request.request_dict, error,
                   detail=with_note(trace) if classify(request, error) else trace)
            if dead_letters and isinstance(error, TimeLimitExceeded) and not acks_on(request.task, "timeout"):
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
            elif not info.internal:  # after an error of Celery's own, the task may even have succeeded
                classify(request, as_raised(info.exception))
            return original_on_failure(info, *args, **kwargs)

        def on_timeout(soft: bool, timeout: float) -> Any:
            if not soft:
                on_pool_failure(request, TimeLimitExceeded(timeout))
            return original_on_timeout(soft, timeout)

        if request.app is app:
            request.on_failure, request.on_timeout = on_failure, on_timeout
            if dead_letters and request.task.acks_late:
                settle_fatal_errors(request)
            if not {"id", "task"} <= request.message.headers.keys():
                request.request_dict["properties"] = {**request.message.properties, REPORT_ID: protocol_1_id(request.message)}

    app.steps["consumer"].add(Hook)
    # Celery logs and ignores the exceptions of receivers.
    signals.task_prerun.connect(on_prerun, weak=False, dispatch_uid=f"nixie-{id(app)}")
    signals.task_postrun.connect(on_postrun, weak=False, dispatch_uid=f"nixie-{id(app)}")
    signals.task_received.connect(on_received, weak=False, dispatch_uid=f"nixie-{id(app)}")


def keep_uid_for_retries(request: Any) -> None:
    """Celery 5.2 omits custom headers from a retry. The uid would then name the acknowledged attempt, which looks like a success."""
    if (uid := request.get(UID_HEADER)) is not None:
        request.headers = {UID_HEADER: uid, **(request.headers or {})}


def locate(queue: str, message_id: str) -> tuple[str, dict[str, object]]:
    return queue, {"message_id": message_id}


def protocol_1_id(message: Any) -> str:
    """Task protocol 1 has the task ID only in the body, where Nixie does not look. A digest identifies a message without any ID."""
    if message_id := message.delivery_info.get("sqs_message", {}).get("MessageId") or message.properties.get("message_id"):
        return str(message_id)
    body = message.body.encode(message.content_encoding or "utf-8") if isinstance(message.body, str) else message.body
    if method := message.headers.get("compression"):  # kombu has discarded the original bytes
        body, _ = compress(body, method)
    return "sha256:" + hashlib.sha256(body).hexdigest()


def task_package(task: Any) -> str | None:
    run = inspect.unwrap(task.run)
    return package_of_handler(getattr(run, "__func__", run))


def task_trace(task: Any, error: BaseException) -> str:
    """The parent's frames are the same for all tasks. A frame for the task's definition gives each task its own cause."""
    code = getattr(inspect.unwrap(task.run), "__code__", None)
    file, line = (code.co_filename, code.co_firstlineno) if code else ("", 0)
    exception = "".join(traceback.format_exception_only(type(error), error))
    return f'Traceback (most recent call last):\n  File "{file}", line {line}, in {task.name}\n{exception}'


def set_client_properties(consumer: Any, properties: Mapping[str, Any]) -> None:
    ensure_connected = consumer.ensure_connected

    def connect(connection: Any) -> Any:
        if connection.transport.driver_name == "py-amqp":
            connection.transport_options = {**connection.transport_options, "client_properties": properties}
        return ensure_connected(connection)

    consumer.ensure_connected = connect


def as_raised(error: Any) -> Any:
    return error.exc if type(error).__name__ == "ExceptionWithTraceback" else error  # billiard's wrapper, in some versions


def unwrap(error: Any) -> Any:
    if isinstance(error, Reject):
        return error.reason if isinstance(error.reason, BaseException) else error.__cause__ or error.__context__ or error
    return as_raised(error)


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
