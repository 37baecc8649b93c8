"""The network side of a running worker: claims, lease extensions and settlements.

1. Each of the `concurrency` slots is free, reserved for a claim in flight, or holds one message from its claim until its handler has
   returned or been abandoned, and its outcome is sent. A claimed message can therefore start at once.
2. The poller thread long-polls for the free slots. The settler thread sends outcomes and extensions in batches, and claims for the slots
   that they free in the same request. It never long-polls, so an idle slot delays no outcome.
3. A claim whose reply is lost keeps its slots until a reclaim has fetched its messages. A claim in flight is never aborted, and a
   request that must time out early, to reach another node within a short lease, carries no claim.
4. One lock guards all state. It is reentrant, because `stop` runs in signal handlers.
5. An unexpected error in any thread stops the worker. The messages that this thread had are dropped, or the shutdown would wait for them.
6. Under `max_jobs`, slots are retired so that no claim exceeds the remaining jobs. Only workers that share their limits can claim a surplus,
   which they release.
7. A handler is called only after `begin`. The release of any other message is `unstarted`, so that its delivery counts against no limit.
8. A success that is refused with its result is sent again without it.
9. A cancellation fixes the outcome, which is sent when the handler ends or is abandoned. Only the success of a handler that was never told
   to stop replaces a release.
"""
import contextlib
import itertools
import json
import logging
import math
import threading
import time
from collections.abc import Callable
from typing import Any, NamedTuple

from ._errors import ApiError, NixieError, UnavailableError
from ._failure_log import FailureLog
from ._identity import new_claim_id
from ._limits import Limits
from ._message import Message
from ._presence import Presence
from ._refusals import CHECK_ROUNDS, answers_empty_request, is_proxy_refusal, shorten
from ._results import reduce_result
from ._transport import Backoff, Transport, encode, queue_path

log = logging.getLogger("nixie")

POLL_SECONDS = 2  # also the time that an idle worker may need to stop
LONG_POLL_SECONDS = 10  # if the server has accepted the presence connection, because it can then end a poll on request
END_POLL_SECONDS = 0.2
RELEASE_SECONDS = 5  # the timeout of a request after the grace period
LAST_RECLAIM_SECONDS = 3  # the timeout of a reclaim in a shutdown
LINGER_SECONDS = 0.001  # lets short jobs that were claimed together be settled together
BATCH_MAX = 1000
BATCH_BYTES = 1024 * 1024

Outcome = dict[str, Any]  # the members of a settle item and, for the log, the "exception" of a failure
SUCCEED: Outcome = {"action": "succeed"}
RELEASE: Outcome = {"action": "release"}


class Item(NamedTuple):
    message: Message
    body: bytes
    exception: BaseException | None = None


class Cancellation(NamedTuple):
    outcome: Outcome
    on_abandon: Callable[[], None] | None


def make_item(message: Message, fields: dict[str, Any]) -> Item:
    lease = message._lease
    if fields is SUCCEED:  # several times faster than encoding a dict
        return Item(message, b'{"id":%d,"lease":%b,"action":"succeed"}' % (lease.message_id, encode(lease.token)))
    members = {"id": lease.message_id, "lease": lease.token, **fields}
    if fields is RELEASE and not message._has_started:
        members["unstarted"] = True
    exception = members.pop("exception", None)
    return Item(message, encode(members), exception)


def without_result(item: Item, *, is_too_large: bool) -> Item | None:
    """Returns None if it has none."""
    members = reduce_result(json.loads(item.body), is_too_large=is_too_large)
    return None if members is None else item._replace(body=encode(members))


class Session:
    def __init__(self, transport: Transport, queue: str, concurrency: int, claim: dict[str, Any], grace_seconds: float, limits: Limits) -> None:
        self._transport, self._claim = transport, claim
        self.limits = limits
        self._claim_path, self._settle_path = queue_path(queue, "claim"), queue_path(queue, "settle")
        self._polls_path = queue_path(queue, "polls")
        self._failure_log = FailureLog()
        self._presence = Presence(transport)
        self._poll_seconds = POLL_SECONDS
        self._grace_seconds = grace_seconds
        self._lock = threading.RLock()
        self._wake_poller, self._wake_settler = threading.Condition(self._lock), threading.Condition(self._lock)
        self._wake_reclaimers = threading.Condition(self._lock)
        self._slots = concurrency
        self._free = concurrency  # `hold_slot`, `_retire_slots`, `_start_reclaimer` and rule 8 can make it negative
        self._running: set[Message] = set()
        self._cancellations: dict[Message, Cancellation] = {}
        self._outcomes: list[Item] = []
        self._is_polling = True
        self._reclaimers = 0
        self._is_stop_announced = False
        self._stopped_at = self._grace_ends_at = math.inf
        self._lease_seconds = math.inf  # of the latest claim
        self._next_deadline = math.inf  # no running message times out or is abandoned earlier
        self._batch_bytes = BATCH_BYTES
        self._batch_items = BATCH_MAX  # halved when a proxy refuses a body, and doubled after each reply
        self._refusals = 0  # by a proxy, in a row
        self.is_stopping = self.has_cancelled = False
        self.error: BaseException | None = None

    def run(self, dispatch: Callable[[list[Message]], None], time_out: Callable[[Message], None], release: Callable[[Message], None]) -> None:
        """Returns after the shutdown.

        `dispatch` must lead to a `finish` per message, `time_out` must `cancel` it or add overtime, and `release` must `cancel` it after
        the grace period. None may block.
        """
        self._dispatch, self._time_out, self._release = dispatch, time_out, release
        try:
            threading.Thread(target=self._run_poller, name="nixie-poller", daemon=True).start()
            self._settle_until_done()
        except BaseException as error:
            self.fail(error)
        finally:
            self._presence.end()
            self._failure_log.close()

    def begin(self, message: Message) -> bool:
        """Returns False if the handler must not be called any more, or its coroutine not be awaited."""
        with self._lock:
            may_run = message in self._running and not message._lease.is_revoked and (message._has_started or not self.is_stopping)
            message._has_started |= may_run
            return may_run

    def finish(self, message: Message, outcome: Outcome) -> None:
        item = make_item(message, outcome)
        with self._lock:
            if message not in self._running:  # abandoned
                return
            if (cancellation := self._cancellations.pop(message, None)) is not None:
                is_complete = outcome["action"] == "succeed" and not message._was_told_to_stop
                if not (is_complete and cancellation.outcome is RELEASE):
                    item = make_item(message, cancellation.outcome)
            elif outcome["action"] == "succeed" and message._was_told_to_stop:  # the server may still hold an unconfirmed lease
                item = make_item(message, RELEASE)
            self._running.remove(message)
            if message._lease.has_ended:
                self._add_free(1)
            else:
                self._outcomes.append(item)
            if len(self._outcomes) <= 1 or not self._running:
                self._wake_settler.notify()
            if self.limits.finish_job():
                self.stop()

    def stop(self, *, end_grace: bool = False) -> None:
        with self._lock:
            if not self.is_stopping:
                self.is_stopping = True
                self._stopped_at = time.monotonic()
                self._grace_ends_at = self._stopped_at + self._grace_seconds
            if end_grace:
                self._grace_ends_at = 0
            self._wake_poller.notify()
            self._wake_reclaimers.notify_all()
            self._wake_settler.notify()

    def fail(self, error: BaseException) -> None:
        is_first = self.error is None
        if is_first:
            self.error = error
        self.stop()
        if is_first:
            with contextlib.suppress(Exception):
                log.error("the worker is stopping: %s", error)  # a service may not await its worker until much later

    def drop(self, error: BaseException, *messages: Message) -> None:
        """Applies rule 5. The server delivers the messages again once the worker has ended."""
        with self._lock:
            self._running.difference_update(messages)
            self.fail(error)

    def hold_slot(self) -> Callable[[], None]:
        """Reduces the concurrency by one, until the returned function is called."""
        def add(count: int) -> None:
            with self._lock:
                self._add_free(count)

        add(-1)
        return lambda: add(1)

    def cancel(self, message: Message, outcome: Outcome, wait_seconds: float, on_abandon: Callable[[], None] | None = None) -> None:
        """Applies rule 9. The caller holds the lock, so the handler cannot begin meanwhile."""
        self.has_cancelled = True
        self._cancellations[message] = Cancellation(outcome, on_abandon)
        message._lease.cancel(wait_seconds if message._has_started else 0)
        self._next_deadline = min(self._next_deadline, message._lease.deadline)
        self._wake_settler.notify()

    def if_cancellable(self, message: Message, action: Callable[[Message], None]) -> None:
        with self._lock:
            if message in self._running and not message._lease.is_cancelled:
                action(message)

    def _abandon(self, message: Message) -> None:
        """Settles a message whose cancelled handler has not returned."""
        outcome, on_abandon = self._cancellations[message]
        self.finish(message, outcome)
        message._lease.has_ended = True
        if on_abandon is not None:
            on_abandon()

    def _add_free(self, count: int) -> None:
        self._free += count
        if self._free > 0:
            self._wake_poller.notify()

    def _retire_slots(self) -> int:
        """Applies rule 6. Returns the number of free slots."""
        excess = int(max(0, self._slots - len(self._running) - self.limits.unclaimed_jobs))
        self._slots -= excess
        self._free -= excess
        return self._free

    def _accept(self, claimed: list[dict[str, Any]], slots: int) -> None:
        messages = [Message(raw) for raw in claimed]
        with self._lock:
            admitted = self.limits.admit_jobs(len(messages))
            messages, surplus = messages[:admitted], messages[admitted:]
            self._running.update(messages)
            self._add_free(slots - len(claimed))
            if surplus:
                self._outcomes += [make_item(message, RELEASE) for message in surplus]
                self._wake_settler.notify()
            if messages:
                self._lease_seconds = messages[0]._lease.seconds
                self._next_deadline = min(self._next_deadline, messages[0]._lease.deadline)
                self._wake_settler.notify()
        if messages:
            try:
                self._dispatch(messages)
            except BaseException as error:
                self.drop(error, *messages)

    @staticmethod
    def _retry_delay(backoff: Backoff, action: str, error: UnavailableError) -> float:
        log.log(logging.WARNING if backoff.note_error(error) else logging.DEBUG, "cannot %s messages, retrying: %s", action, error)
        return backoff.next_delay(error)

    # Lost replies

    def _reclaim(self, claim_id: str) -> Any:
        """Returns the messages of a claim whose reply was lost. In a shutdown, it tries each node once."""
        backoff, last_tries = Backoff(self._transport), len(self._transport.nodes)
        while last_tries:
            timeout = self._transport.timeout
            if self.is_stopping:
                timeout, last_tries = min(timeout, LAST_RECLAIM_SECONDS), last_tries - 1
            try:
                reply = self._transport.attempt("POST", self._settle_path, b'{"items":[]}', timeout, "results", {"Nixie-Reclaim": claim_id})
                return reply.json.get("messages", [])
            except UnavailableError as error:
                delay = self._retry_delay(backoff, "reclaim", error)
            except NixieError:  # the queue was deleted, or the next claim meets the same error
                break
            with self._lock:
                self._wake_reclaimers.wait_for(lambda: self.is_stopping, delay)
        return []

    def _start_reclaimer(self, claim_id: str, slots: int) -> None:
        """Reclaims for the settler, which must go on extending leases."""
        def run() -> None:
            try:
                self._accept(self._reclaim(claim_id), slots)
            except BaseException as error:
                self.fail(error)
            finally:
                with self._lock:
                    self._reclaimers -= 1
                    self._wake_settler.notify()

        with self._lock:
            self._free -= slots
            self._reclaimers += 1
        threading.Thread(target=run, name="nixie-reclaimer", daemon=True).start()

    # The poller

    def _run_poller(self) -> None:
        try:
            self._presence.start()
            self._poll_until_stopped()
        except BaseException as error:
            self.fail(error)
        finally:
            with self._lock:
                self._is_polling = False
                self._wake_settler.notify()

    def _end_poll(self) -> None:
        """Repeats the request, because it may overtake the poll."""
        while self._is_polling:
            with contextlib.suppress(NixieError):
                self._transport.attempt("DELETE", self._polls_path, b"", self._transport.timeout)
            time.sleep(END_POLL_SECONDS)

    def _poll_until_stopped(self) -> None:
        backoff = Backoff(self._transport)
        while True:
            with self._lock:
                self._wake_poller.wait_for(lambda: self._retire_slots() > 0 or self.is_stopping)
                if self.is_stopping:
                    return
                slots = min(self._free, BATCH_MAX)
                self._free -= slots
                self._poll_seconds = LONG_POLL_SECONDS if self._presence.is_open else POLL_SECONDS
            claim_id = new_claim_id()
            try:
                claimed = self._poll(claim_id, slots)
                backoff.failures = 0
            except UnavailableError as error:
                delay = self._retry_delay(backoff, "claim", error)
                with self._lock:
                    self._wake_poller.wait_for(lambda: self.is_stopping, delay)
                claimed = self._reclaim(claim_id)
            self._accept(claimed, slots)

    def _poll(self, claim_id: str, slots: int) -> Any:
        wait = self._poll_seconds if self._transport.has_answered else 0  # confirms the address at once
        body = encode(self._claim | {"count": slots, "wait_seconds": wait})
        try:
            reply = self._transport.attempt("POST", self._claim_path, body, wait + self._transport.timeout, "messages", {"Nixie-Claim": claim_id})
            return reply.json["messages"]
        except ApiError as error:
            if error.status == 409:  # for example, another consumer has exclusive access for now
                raise UnavailableError(str(error)) from error
            raise

    # The settler

    def _settle_until_done(self) -> None:
        backoff = Backoff(self._transport)
        while True:
            with self._lock:
                if not self._wait_for_work():
                    return
                outcomes, extensions = self._take_batch()
                timeout = self._settle_timeout(backoff)
                may_claim = not self.is_stopping and not backoff.failures and not self._refusals and timeout == self._transport.timeout
                count = max(0, len(outcomes) + min(0, self._retire_slots())) if may_claim else 0
            claim_id = new_claim_id() if count else None
            try:
                claimed = self._settle(outcomes, extensions, claim_id, count, timeout)
                backoff.failures = self._refusals = 0
                self._batch_items = min(2 * self._batch_items, BATCH_MAX)
            except UnavailableError as error:
                if claim_id:
                    self._start_reclaimer(claim_id, count)
                if is_proxy_refusal(error) and self._handle_refusal(outcomes, extensions, error, timeout):
                    continue
                self._refusals = 0
                delay = self._retry_delay(backoff, "settle", error)
                with self._lock:
                    self._outcomes[:0] = outcomes
                    is_late = backoff.is_exhausted() or (time.monotonic() >= self._grace_ends_at and backoff.rounds() > 0)
                    gives_up = self.is_stopping and not self._running and is_late
                if gives_up:
                    self._log_unconfirmed(self._outcomes, str(error))
                    raise
                time.sleep(delay)
                continue
            except NixieError as error:
                self._refusals = 0
                if isinstance(error, ApiError) and error.status == 413:
                    if not error._is_from_nixie and self._handle_refusal(outcomes, extensions, error, timeout):
                        continue
                    if outcomes:
                        self._split_batch(outcomes, error)
                        continue
                claimed = []
                self._log_unconfirmed(outcomes, str(error))
                for item in extensions:
                    item.message._lease.has_ended = True
                self.fail(error)
            self._accept(claimed, len(outcomes))

    def _settle_timeout(self, backoff: Backoff) -> float:
        """Leaves time for another node within the lease. If all nodes are slow, it grows with each round."""
        within_lease = max(1, self._lease_seconds / 3) * (1 + backoff.rounds())
        return min(self._transport.timeout, within_lease, max(RELEASE_SECONDS, self._grace_ends_at - time.monotonic()))

    def _handle_refusal(self, outcomes: list[Item], extensions: list[Item], error: NixieError, timeout: float) -> bool:
        """Puts back the outcomes that a proxy has refused. Returns False instead in an outage, or if the request cannot be reduced."""
        items = outcomes + extensions
        shorter = shorten(items[0].body) if len(items) == 1 else None
        if len(items) == 1 and shorter is None:
            return False
        if isinstance(error, UnavailableError) and self._refusals < CHECK_ROUNDS:  # a 413 needs no check
            self._refusals += 1
            if not all(answers_empty_request(self._transport, self._settle_path, timeout) for _ in range(self._refusals)):
                return False
        else:
            self._refusals, self._batch_items = 0, max(1, len(items) // 2)
            if shorter is not None:
                refused = "failure" if json.loads(shorter)["action"] == "fail" else "result"
                log.warning("%r: a proxy refused the %s, so it is sent with less text: %s", items[0].message, refused, error)
                outcomes = [items[0]._replace(body=shorter)]
        with self._lock:
            self._outcomes[:0] = outcomes
        return True

    def _split_batch(self, outcomes: list[Item], error: ApiError) -> None:
        """The server accepts only smaller bodies."""
        with self._lock:
            if len(outcomes) > 1:
                self._batch_bytes = sum(len(item.body) for item in outcomes) // 2
                self._outcomes[:0] = outcomes
                return
            if (smaller := without_result(outcomes[0], is_too_large=True)) is not None:
                self._outcomes.insert(0, smaller)
                return
            self._add_free(1)
        self._log_unconfirmed(outcomes, str(error))

    def _log_unconfirmed(self, outcomes: list[Item], reason: str) -> None:
        for item in outcomes:
            if item.exception is None:
                log.warning("the outcome of %r was not confirmed: %s", item.message, reason)
            else:  # it may have been final
                self._failure_log.add(item.exception, "%r failed, and that outcome was not confirmed: %s", item.message, reason)

    def _wait_for_work(self) -> bool:
        """Waits until there is an outcome to send or a lease to extend. Returns False once the shutdown is complete."""
        while True:
            now = time.monotonic()
            if self.is_stopping and not self._is_stop_announced:
                self._is_stop_announced = True
                if self._poll_seconds == LONG_POLL_SECONDS:
                    threading.Thread(target=self._end_poll, name="nixie-stopper", daemon=True).start()
                for message in self._running:
                    message._lease.extend_at = now  # if the process is killed, these leases then expire without a failure
            # The last poll would claim a released message again.
            cancel_at = max(self._grace_ends_at, self._stopped_at + POLL_SECONDS + 1) if self._is_polling else self._grace_ends_at
            if now >= cancel_at:
                for message in self._running:
                    self.if_cancellable(message, self._release)
                cancel_at = math.inf
            if now >= self._next_deadline:
                self._time_out_overdue(now)
            if self._outcomes:
                self._wake_settler.wait_for(lambda: not self._running, LINGER_SECONDS)
                return True
            if not self._running and not self._is_polling and not self._reclaimers:
                return False
            due = min((message._lease.extend_at for message in self._running if not message._lease.has_ended), default=math.inf)
            if due <= now:
                return True
            due = min(due, cancel_at, self._next_deadline) if self._running else math.inf
            self._wake_settler.wait(None if due == math.inf else due - now)

    def _time_out_overdue(self, now: float) -> None:
        for message in [message for message in self._running if message._lease.deadline <= now]:
            if message._lease.is_cancelled:
                self._abandon(message)
            else:
                self._time_out(message)
        self._next_deadline = min((message._lease.deadline for message in self._running), default=math.inf)

    def _take_batch(self) -> tuple[list[Item], list[Item]]:
        """Returns outcomes and extensions. The latter may fill half of the batch first, so that outcomes cannot crowd them out."""
        extensions = self._due_extensions()
        room = min(BATCH_MAX // 2, max(self._batch_items // 2, self._batch_items - len(extensions)))
        sizes = itertools.accumulate(len(item.body) for item in self._outcomes[:room])
        count = min(room, max(1, sum(size <= self._batch_bytes for size in sizes)))
        taken, self._outcomes = self._outcomes[:count], self._outcomes[count:]
        return taken, extensions[:self._batch_items - len(taken)]

    def _due_extensions(self) -> list[Item]:
        now = time.monotonic()
        return [make_item(message, {"action": "extend", "lease_seconds": message._lease.seconds, "stopping": self.is_stopping})
                for message in self._running if message._lease.extend_at <= now and not message._lease.has_ended]

    def _settle(self, outcomes: list[Item], extensions: list[Item], claim_id: str | None, count: int, timeout: float) -> Any:
        """Returns the newly claimed messages. A refused claim is left to the poller, which meets the same error."""
        items = outcomes + extensions
        if not items:
            return []
        claim = b',"claim":' + encode(self._claim | {"count": count}) if count else b""
        body = b'{"items":[%b]%b}' % (b",".join(item.body for item in items), claim)
        sent_at = time.monotonic()
        try:
            reply = self._transport.attempt("POST", self._settle_path, body, timeout, "results", {"Nixie-Claim": claim_id} if claim_id else {}).json
        except ApiError as error:
            if error.status != 404:
                raise
            reply = {"results": [{"error": {"status": 404, "title": error.title}}] * len(items)}  # the queue was deleted
        for item, result in zip(outcomes, reply["results"], strict=False):
            if "error" in result:
                self._handle_refused_item(item, result["error"])
            elif result["status"] in ("dead", "discarded"):
                self._failure_log.add(item.exception, "%r failed for the last time, and is %s", item.message, result["status"])
        for item, result in zip(extensions, reply["results"][len(outcomes):], strict=True):
            self._apply_extension(item.message, result, sent_at)
        return reply.get("messages", [])

    def _handle_refused_item(self, item: Item, problem: dict[str, Any]) -> None:
        """Applies rule 8."""
        if (plain := without_result(item, is_too_large=problem["status"] == 413)) is None:
            self._log_unconfirmed([item], problem["title"])
            return
        with self._lock:
            self._outcomes.append(plain)
            self._free -= 1  # the settler frees its slot now, and again after the repetition

    def _apply_extension(self, message: Message, result: dict[str, Any], sent_at: float) -> None:
        with self._lock:
            message._lease.set_limit(result)
            self._next_deadline = min(self._next_deadline, message._lease.deadline)
        if (problem := result.get("error")) is None:
            message._lease.renew(sent_at)
        elif problem["status"] >= 500:
            message._lease.extend_at = sent_at + min(1, message._lease.seconds / 3)
        else:
            message._lease.has_ended = True
            log.warning("%r has lost its lease, so its outcome will be dropped: %s", message, problem["title"])
