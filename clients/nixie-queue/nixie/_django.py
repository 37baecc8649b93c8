"""Django closes a database connection, or returns it to its pool, only before and after a request. A worker does so around each job.

A connection belongs to a thread. All coroutines share one thread for their queries, so its connection is closed only if it is broken, or
while none of them runs: another job may have a cursor open.
"""
import asyncio
import importlib
import logging
import sys
from collections.abc import Callable

log = logging.getLogger("nixie")

QUERY_THREAD_SECONDS = 1  # the longest wait for that thread, which a slow query may occupy

running_coroutines: set[object] = set()  # the jobs of all workers in this process
_overdue: set[asyncio.Future[None]] = set()


def before_function() -> None:
    if _is_in_use():
        _close_connections(old=True, broken=True)


def after_function() -> None:
    if _is_in_use():
        _close_connections(old=True, broken=False)


def keep_only_persistent_connections() -> None:
    """Follows `after_function`. A connection that was closed within an `atomic` block would refuse every later query."""
    databases = sys.modules["django.db"].connections
    for connection in databases.all(initialized_only=True):
        if connection.connection is None or connection.in_atomic_block:
            del databases[connection.alias]
        else:
            connection.queries_log.clear()


def hand_over_connections() -> Callable[[], None]:
    """For a thread that is about to end. Its successor calls the result to adopt the persistent database connections and the caches."""
    databases, caches = sys.modules["django.db"].connections, sys.modules["django.core.cache"].caches
    kept = [(caches, alias, caches[alias]) for alias in caches if hasattr(caches._connections, alias)]
    keep_only_persistent_connections()
    for connection in databases.all(initialized_only=True):
        if not connection.allow_thread_sharing:
            connection.inc_thread_sharing()
        kept.append((databases, connection.alias, connection))

    def adopt() -> None:
        for handler, alias, connection in kept:
            handler[alias] = connection

    return adopt


async def before_coroutine(job: object) -> None:
    """Adds the job to `running_coroutines`. The caller removes it before `after_coroutine`."""
    if not running_coroutines and _is_in_use():
        await _in_query_thread(lambda: _close_connections(old=not running_coroutines, broken=not running_coroutines))
    running_coroutines.add(job)


async def after_coroutine(*, has_failed: bool) -> None:
    if (has_failed or not running_coroutines) and _is_in_use():
        await _in_query_thread(lambda: _close_connections(old=not running_coroutines, broken=has_failed))


def _is_in_use() -> bool:
    """Another thread may be in the middle of importing Django."""
    return hasattr(sys.modules.get("django.db"), "close_old_connections") and sys.modules["django.conf"].settings.configured


def _close_connections(*, old: bool, broken: bool) -> None:
    """Affects the calling thread, whose next query reconnects. An error does not change the outcome of a job."""
    db = sys.modules["django.db"]
    try:
        if old:
            db.close_old_connections()
        for connection in db.connections.all() if broken else ():
            if connection.connection is not None and not connection.is_usable():
                connection.close()
    except Exception:
        log.warning("cannot close Django's database connections", exc_info=True)


async def _in_query_thread(function: Callable[[], None]) -> None:
    async def call() -> None:
        await importlib.import_module("asgiref.sync").sync_to_async(function)()

    if not _overdue:
        _, pending = await asyncio.wait([asyncio.create_task(call())], timeout=QUERY_THREAD_SECONDS)
        for task in pending:
            _overdue.add(task)
            task.add_done_callback(_overdue.discard)
