"""Hooks that report the exceptions of existing workers, so that their dead letters get a cause.

`sqs`, `pika`, `pubsub` and `servicebus` are context managers. They report an exception that leaves the block and let it continue; the
worker settles the message as before. Without `reporter`, a hook uses a shared Reporter that is configured by the environment.
"""
import functools
import hashlib
import inspect
import logging
from collections.abc import Callable, Mapping
from types import TracebackType
from typing import Any, overload

from ._application import package_of_handler, package_of_module
from ._completion import finish
from ._reporter import SOLE_DELIVERY, Locator, Reporter, report_by_id

__all__ = ["Reporting", "amqp_properties", "celery", "dramatiq", "lambda_batch", "pika", "pubsub", "servicebus", "sqs"]

RecordHandler = Callable[[Any], object]
LambdaHandler = Callable[[Mapping[str, Any], object], dict[str, list[dict[str, str]]]]

_log = logging.getLogger("nixie")
_shared = Reporter()


class Reporting:
    """The context manager that the hooks return."""

    def __init__(self, reporter: Reporter | None, locate: Locator) -> None:
        self._reporter, self._locate = reporter or _shared, locate

    def __enter__(self) -> None:
        return None

    def __exit__(self, _type: object, error: BaseException | None, traceback: TracebackType | None) -> None:
        if isinstance(error, Exception):  # an interrupt or a cancellation is not the message's fault
            module = traceback.tb_frame.f_globals.get("__name__", "") if traceback else ""  # that of the `with` block
            self._reporter._report(error, self._locate, package_of_module(module))


def _last_segment(name: str) -> str:
    return name.rstrip("/").rpartition("/")[2]


def sqs(queue_url: str, message: Any, *, reporter: Reporter | None = None) -> Reporting:
    """For boto3. `message` is an element of `receive_message(...)["Messages"]`, or a Message resource."""
    return Reporting(reporter, lambda: (
        _last_segment(queue_url), {"message_id": message["MessageId"] if isinstance(message, Mapping) else message.message_id}))


def pika(queue: str, properties: Any, body: bytes | None = None, *, reporter: Reporter | None = None) -> Reporting:
    """For pika. `body` identifies a message that has no `message_id`; without both, it must be the only one in flight."""
    def locate() -> tuple[str, dict[str, object]]:
        headers = properties.headers or {}
        message_id = properties.message_id or headers.get("x-nixie-id")
        if not message_id and body is not None:
            message_id = "sha256:" + hashlib.sha256(body).hexdigest()
        return queue, {"receipt": headers.get("x-nixie-lease"), "message_id": message_id} if message_id else SOLE_DELIVERY

    return Reporting(reporter, locate)


def amqp_properties(*, reporter: Reporter | None = None) -> dict[str, Any]:
    """Returns AMQP client properties that give a connection's deliveries the same worker name and version as the reports.

    They also identify the calling process, so call it after any fork.
    """
    return (reporter or _shared)._amqp_properties()


def pubsub(subscription: str, message: Any, *, reporter: Reporter | None = None) -> Reporting:
    """For google-cloud-pubsub. `message` is the callback's argument, or the `message` of a pulled ReceivedMessage."""
    # In Google's dead-letter topic a message has a new ID, but keeps its trace context.
    return Reporting(reporter, lambda: (_last_segment(subscription), {
        "message_id": message.message_id,
        "traceparent": message.attributes.get("googclient_traceparent") or message.attributes.get("traceparent")}))


def servicebus(receiver: Any, message: Any, *, reporter: Reporter | None = None) -> Reporting:
    """For azure-servicebus. `receiver` is the ServiceBusReceiver of a queue or subscription."""
    return Reporting(reporter, lambda: (receiver.entity_path.rpartition("/Subscriptions/")[2], {"message_id": message.message_id}))


@overload
def lambda_batch(handler: RecordHandler, *, partial: bool, reporter: Reporter | None = None) -> LambdaHandler: ...
@overload
def lambda_batch(*, partial: bool, reporter: Reporter | None = None) -> Callable[[RecordHandler], LambdaHandler]: ...


def lambda_batch(handler: RecordHandler | None = None, *, partial: bool | None = None,
                 reporter: Reporter | None = None) -> LambdaHandler | Callable[[RecordHandler], LambdaHandler]:
    """Turns a function of one SQS record into a Lambda handler. Without `handler`, it returns a decorator.

    `partial` says whether the event source mapping has ReportBatchItemFailures. If so, the handler returns the failed records. Otherwise,
    it raises the first failure after its reports, and Lambda retries the whole batch.
    """
    if not isinstance(partial, bool):
        raise TypeError("lambda_batch needs partial=True if the event source mapping has ReportBatchItemFailures, or else partial=False")
    if handler is None:
        return functools.partial(_wrap_for_lambda, partial=partial, reporter=reporter)
    return _wrap_for_lambda(handler, partial=partial, reporter=reporter)


def _wrap_for_lambda(handler: RecordHandler, *, partial: bool, reporter: Reporter | None) -> LambdaHandler:
    if inspect.iscoroutinefunction(handler):
        raise TypeError("Lambda does not await handlers; call asyncio.run in an ordinary function")
    if inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
        raise TypeError("the handler must be a function, and not a generator")
    package = package_of_handler(handler)

    def handle_batch(event: Mapping[str, Any], _context: object = None) -> dict[str, list[dict[str, str]]]:
        records = event["Records"]
        if not all(record.get("eventSource") == "aws:sqs" for record in records):
            raise ValueError("lambda_batch handles only SQS events")
        failures: list[dict[str, str]] = []
        first_error: Exception | None = None
        for record in records:
            queue, message_id = record["eventSourceARN"].rpartition(":")[2], record["messageId"]
            if failures and queue.endswith(".fifo"):  # a later message must not overtake the failed one
                failures.append({"itemIdentifier": message_id})
                continue
            try:
                finish(handler(record))
            except Exception as error:
                first_error = error if first_error is None else first_error
                failures.append({"itemIdentifier": message_id})
                _log.error("message %s of %s failed", message_id, queue, exc_info=error)
                report_by_id(reporter or _shared, queue, message_id, error, package)
        if first_error is not None and not partial:
            raise first_error
        return {"batchItemFailures": failures}

    return functools.update_wrapper(handle_batch, handler)


def celery(app: Any, *, dead_letters: bool = True, reporter: Reporter | None = None, ack_throws: bool = False,
           reopen_chords: bool = False) -> None:
    """Reports the failed and rejected tasks of a Celery app. Call it before the worker starts, at the latest in `celeryd_init`.

    With `dead_letters`, it also overrides the app's settings so that a task is acknowledged only when it succeeds. A task then runs again
    after a lost connection. With `ack_throws`, an exception of a task's `throws` leaves no dead letter. With `reopen_chords` and the Redis
    result backend, redriven members complete a chord that has already failed.
    """
    from ._celery import install

    install(app, dead_letters, reporter or _shared, ack_throws=ack_throws, reopen_chords=reopen_chords)


def dramatiq(broker: Any, *, reporter: Reporter | None = None) -> None:
    """Reports the exception of each message that a Dramatiq worker gives up, and asks for a retry if the failure is not final."""
    from ._dramatiq import ReportErrors

    broker.add_middleware(ReportErrors(reporter or _shared))
