"""The Dramatiq hook. A failure is final, unless the message has used up its retries and the lists below know all that takes part in it."""
from collections.abc import Mapping
from functools import partial
from typing import Any

from dramatiq import ActorNotFound, Middleware  # type: ignore[import]
from dramatiq.middleware import Retries, SkipMessage  # type: ignore[import]

from ._application import package_of_handler
from ._errors import describe
from ._final_note import FINAL_NACK, RetryTag, is_defined_in, log_final_tasks, name_of, with_note
from ._reporter import Reporter, report_by_id

# Options of an actor or a message. `final_reason` and `is_final` check the values of those that can forbid a retry.
HARMLESS_OPTIONS = {
    "max_retries", "min_backoff", "max_backoff", "throws", "time_limit", "max_age", "notify_shutdown", "store_results", "result_ttl",
    "on_success", "pipe_target", "pipe_ignore", "group_completion_uuid", "group_completion_callbacks",
    "retries", "traceback", "requeue_timestamp", "eta", "delay", "broker_priority", "redis_message_id", "_sentry_headers",
}
# Their middleware acts on a failure only as the options say, or just observes it.
HARMLESS_MODULES = "nixie", "dramatiq.middleware", "dramatiq.results", "django_dramatiq", "sentry_sdk"
FAILURE_HOOKS = "after_process_message", "before_nack", "after_nack"


def is_final(broker: Any, message: Any, error: BaseException) -> bool:
    actor = broker.actors.get(message.actor_name)
    if actor is None:  # nothing has run, and another worker may have the actor
        return not isinstance(error, ActorNotFound) or bool(unknown_middleware(broker))
    options = options_of(broker, actor) | message.options
    if final_reason(broker, options) or isinstance(error, (SkipMessage, options.get("throws") or ())):
        return True
    return options["max_retries"] is None or bool(options.get("retries", 0) <= options["max_retries"])  # something else has failed it


def final_reason(broker: Any, options: Mapping[str, Any]) -> str | None:
    """Names what makes every failure with these options final."""
    if reason := unknown_middleware(broker):
        return reason
    if not any(isinstance(middleware, Retries) for middleware in broker.middleware):
        return "the missing Retries middleware"
    for name, value in options.items():
        if name not in HARMLESS_OPTIONS and value is not None:
            return f"the option {name}"
    if options.get("store_results"):  # the rejection stores the exception as the result, on which a caller may act
        return "the option store_results"
    return "max_retries=0" if options["max_retries"] == 0 else None


def unknown_middleware(broker: Any) -> str | None:
    for middleware in broker.middleware:
        if not all(is_defined_in(getattr(middleware, hook, None), HARMLESS_MODULES) for hook in FAILURE_HOOKS):
            return f"the middleware {name_of(middleware)}"
    return None


def options_of(broker: Any, actor: Any) -> dict[str, Any]:
    """A middleware keeps the default of an option in an attribute of the same name."""
    defaults = {name: getattr(middleware, name, None) for middleware in broker.middleware
                for name in ("max_retries", "retry_when", "store_results") if name in middleware.actor_options}
    return {**defaults, **actor.options}


def consume_with_retries(consume: Any, *args: Any, **kwargs: Any) -> Any:
    """Dramatiq settles every failure with `basic.nack`."""
    consumer = consume(*args, **kwargs)
    channel, original = consumer.channel, consumer.channel.basic_nack

    def basic_nack(delivery_tag: int = 0, *args: Any, **kwargs: Any) -> None:
        if isinstance(delivery_tag, RetryTag):
            channel.basic_reject(delivery_tag, requeue=kwargs.get("requeue", True))
        else:
            original(delivery_tag, *args, **kwargs)

    channel.basic_nack = basic_nack
    return consumer


class ReportErrors(Middleware):  # type: ignore[misc]
    def __init__(self, reporter: Reporter) -> None:
        self._reporter = reporter

    def before_worker_boot(self, broker: Any, _worker: Any) -> None:
        if nodes := getattr(broker, "parameters", None):  # pika's
            for node in nodes if isinstance(nodes, list) else [nodes]:
                node.client_properties = self._reporter._amqp_properties({FINAL_NACK: True, **(node.client_properties or {})})
                self._reporter = self._reporter._renamed(node.client_properties["connection_name"])
            broker.consume = partial(consume_with_retries, broker.consume)
        log_final_tasks({name: final_reason(broker, options_of(broker, actor)) for name, actor in broker.actors.items()})

    def before_nack(self, broker: Any, message: Any) -> None:
        error = message._exception
        if error is None:
            return
        actor = broker.actors.get(message.actor_name)
        package = None if actor is None else package_of_handler(actor.fn)
        if is_final(broker, message, error):
            self._reporter._report(error, lambda: (message.queue_name, {"message_id": message.message_id}), package,
                                   detail=with_note(describe(error)["detail"]))
        else:
            if hasattr(message, "_tag"):  # over AMQP
                message._tag = RetryTag(message._tag)
            report_by_id(self._reporter, message.queue_name, message.message_id, error, package)
