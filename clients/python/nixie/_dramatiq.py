"""The Dramatiq hook. Dramatiq rejects a message after its last retry, or at once if the actor lists the exception in `throws`."""
from typing import Any

from dramatiq import Middleware  # type: ignore[import]

from ._application import package_of_handler
from ._errors import describe
from ._final_note import with_note
from ._reporter import Reporter, report_by_id


def is_final(broker: Any, message: Any, error: BaseException) -> bool:
    """True if the actor or the message forbids a retry, or has a callback for the last one."""
    options = {**broker.actors[message.actor_name].options, **message.options} if message.actor_name in broker.actors else {}
    return options.get("max_retries") == 0 or bool(options.get("on_retry_exhausted")) or isinstance(error, options.get("throws") or ())


class ReportErrors(Middleware):  # type: ignore[misc]
    def __init__(self, reporter: Reporter) -> None:
        self._reporter = reporter

    def before_worker_boot(self, broker: Any, _worker: Any) -> None:
        nodes = getattr(broker, "parameters", [])  # pika's
        for node in nodes if isinstance(nodes, list) else [nodes]:
            node.client_properties = self._reporter._amqp_properties(node.client_properties)
            self._reporter = self._reporter._renamed(node.client_properties["connection_name"])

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
            report_by_id(self._reporter, message.queue_name, message.message_id, error, package)
