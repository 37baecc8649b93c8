"""The Dramatiq hook. Dramatiq rejects a message after its last retry, or at once if the actor lists the exception in `throws`."""
from typing import Any

from dramatiq import Middleware  # type: ignore[import]

from ._reporter import Reporter


class ReportErrors(Middleware):  # type: ignore[misc]
    def __init__(self, reporter: Reporter) -> None:
        self._reporter = reporter

    def before_worker_boot(self, broker: Any, _worker: Any) -> None:
        nodes = getattr(broker, "parameters", [])  # pika's
        for node in nodes if isinstance(nodes, list) else [nodes]:
            node.client_properties = self._reporter._amqp_properties(node.client_properties)
            self._reporter = self._reporter._renamed(node.client_properties["connection_name"])

    def before_nack(self, _broker: Any, message: Any) -> None:
        if message._exception is not None:
            self._reporter.report(message.queue_name, message.message_id, message._exception)
