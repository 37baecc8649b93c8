"""Keeps a Celery worker from running a task again because its late acknowledgement could not reach the broker in time.

A broker redelivers a running task after a lost connection, an acknowledgement timeout or an SQS visibility timeout. The worker that has
the first run settles such a delivery with that run's outcome.
"""
import collections
import functools
import threading
import time
import weakref
from collections.abc import Callable, Hashable
from typing import Any, NamedTuple

from amqp.exceptions import PreconditionFailed, RecoverableConnectionError  # type: ignore[import]
from celery.worker import state  # type: ignore[import]

from ._celery_pool import kill_overdue_tasks, restore_busy_processes

UNCONFIRMED_MAX = 1024


class Delivery(NamedTuple):
    channel: Any
    ack: Callable[..., object]
    reject: Callable[..., object]

    def is_lost(self) -> bool:
        return not getattr(self.channel, "is_open", True)


class Run:
    """One execution of a task, and the deliveries that await its outcome."""

    def __init__(self, guard: "RedeliveryGuard", delivery: Delivery) -> None:
        self.guard, self.deliveries, self.received_at = guard, [delivery], time.monotonic()
        self.settle: Callable[[Delivery], object] | None = None

    def ack(self, *args: Any) -> None:
        self.guard.finish(self, lambda delivery: delivery.ack(*args))

    def reject(self, *args: Any) -> None:
        self.guard.finish(self, lambda delivery: delivery.reject(*args))

    def is_active(self) -> bool:
        return any(request.on_ack == self.ack for request in state.active_requests.copy())


class RedeliveryGuard:
    def __init__(self, consumer: Any, waives_ack_timeout: bool) -> None:
        self._waives_ack_timeout = waives_ack_timeout
        self._consumer, self._loop, self._update_strategies = consumer, consumer.loop, consumer.update_strategies
        self._lock = threading.RLock()  # the thread pool settles from its own threads
        self._runs: weakref.WeakValueDictionary[Hashable, Run] = weakref.WeakValueDictionary()  # a request keeps its run alive
        self._unconfirmed: collections.deque[Run] = collections.deque(maxlen=UNCONFIRMED_MAX)  # the broker may have missed their outcomes

    def install(self) -> None:
        self._consumer.loop, self._consumer.update_strategies = self._run_loop, self._wrap_strategies

    def _run_loop(self, *args: Any, **kwargs: Any) -> Any:
        restore_busy_processes(self._consumer.pool)
        try:
            return self._loop(*args, **kwargs)
        except PreconditionFailed as error:
            if "delivery acknowledgement" not in str(error):
                raise
            if self._waives_ack_timeout:
                kill_overdue_tasks(self._consumer.pool, str(error))
            raise RecoverableConnectionError(str(error)) from error  # otherwise Celery exits, and forgets its runs

    def _wrap_strategies(self) -> None:
        self._update_strategies()
        strategies = self._consumer.strategies
        for name, task in self._consumer.app.tasks.items():
            if task.acks_late:
                strategies[name] = functools.partial(self._receive, strategies[name])

    def _receive(self, strategy: Callable[..., Any], message: Any, body: Any, ack: Any, reject: Any, *args: Any, **kwargs: Any) -> Any:
        fields = body if isinstance(body, dict) else message.headers  # task protocol 1 has no headers
        sqs_id = message.delivery_info.get("sqs_message", {}).get("MessageId")
        key = sqs_id or (fields.get("id"), fields.get("retries"))
        delivery = Delivery(message.channel, ack, reject)
        with self._lock:
            earlier = self._runs.get(key)
            if earlier and (sqs_id or message.delivery_info.get("redelivered")) and self._join(earlier, delivery):
                return None
            run = self._runs[key] = Run(self, delivery)
        return strategy(message, body, run.ack, run.reject, *args, **kwargs)

    def _join(self, run: Run, delivery: Delivery) -> bool:
        """Returns False if the task has to run: the earlier run never started, was cancelled, or was settled."""
        live = [other for other in run.deliveries if not other.is_lost()]
        if run.settle and not live and run in self._unconfirmed:
            self._unconfirmed.remove(run)
            run.settle(delivery)
            return True
        if not run.settle and run.is_active():
            run.deliveries = [*live, delivery]
            return True
        return False

    def finish(self, run: Run, settle: Callable[[Delivery], object]) -> None:
        with self._lock:
            run.settle = settle
            live = [delivery for delivery in run.deliveries if not delivery.is_lost()]
            # The solo pool sends no heartbeats during a task, and notices the closed connection only afterwards.
            if not live or 0 < (self._consumer.amqheartbeat or 0) < time.monotonic() - run.received_at:
                self._unconfirmed.append(run)
        for delivery in live:
            settle(delivery)
