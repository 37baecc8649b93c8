"""Lets a failed member of a Celery chord run again.

A result backend counts each member that ends, failed or not. A second run would be counted twice, so the first count is withdrawn.
"""
from typing import Any

from celery import states  # type: ignore[import]


def prepare_rerun(task: Any, reopen: bool) -> None:
    """Call it before each run. If the member is a chain, its last task carries the chord."""
    request = task.request
    if request.chord and not withdraw_failure(task.backend, request.chord, request.group, request.id, reopen):
        request.chord = None
    for step in request.chain or ():
        options = step.get("options", {})
        if options.get("chord") and not withdraw_failure(task.backend, options["chord"], options["group_id"], options["task_id"], reopen):
            del options["chord"]


def withdraw_failure(backend: Any, callback: Any, group_id: str, task_id: str, reopen: bool) -> bool:
    """Returns False if the member has a count that cannot be withdrawn. A chord that is still open then reads its new result at the end."""
    meta = backend.get_task_meta(task_id, cache=False)
    if meta["status"] != states.FAILURE:
        return True
    modules = {base.__module__ for base in type(backend).__mro__}  # other backends may not be importable
    if "celery.backends.redis" in modules:
        if not withdraw_from_redis(backend, callback["options"].get("task_id", group_id), group_id, task_id, reopen):
            return False
    elif "django_celery_results.backends.database" in modules:
        withdraw_from_django(group_id)
    elif getattr(backend, "implements_incr", False):
        return False
    backend.mark_as_retry(task_id, meta["result"])  # a chord that polls its members now waits for this one
    return True


def withdraw_from_django(group_id: str) -> None:
    from django.db.models import F
    from django_celery_results.models import ChordCounter  # type: ignore[import]

    ChordCounter.objects.filter(group_id=group_id).update(count=F("count") + 1)


def withdraw_from_redis(backend: Any, callback_id: str, group_id: str, task_id: str, reopen: bool) -> bool:
    """Redis keeps the results of a failed chord, so it can be reopened. It then waits for all members that had failed."""
    results, added, size, counted, claim = (backend.get_key_for_group(group_id, suffix) for suffix in (".j", ".t", ".s", ".d", ".c"))

    def withdraw(pipe: Any) -> bool:
        is_sorted = pipe.type(results) == b"zset"
        entries = pipe.zrange(results, 0, -1) if is_sorted else pipe.lrange(results, 0, -1)
        ended_count, stored_size = len(entries) - int(pipe.get(added) or 0), pipe.get(size)
        has_ended = ended_count == int(stored_size) if stored_size else backend.get_state(callback_id) == states.FAILURE
        if has_ended and not reopen:
            return False
        failed = {}
        for entry in entries:
            _, member, state, _ = backend.decode(entry)
            if state == states.FAILURE and (has_ended or member == task_id):
                failed[entry] = member
        members = set(failed.values())
        marks = [mark for mark in pipe.smembers(counted) if mark.decode().rpartition(":")[0] in members]
        pipe.multi()
        for entry in failed:
            if is_sorted:
                pipe.zrem(results, entry)
            else:
                pipe.lrem(results, 0, entry)
        if marks:
            pipe.srem(counted, *marks)
        if has_ended and failed:  # recent versions delete the size of a failed chord, and hold a claim on its callback
            pipe.set(size, ended_count, ex=backend.expires or None)
            pipe.delete(claim)
        return True

    return bool(backend.client.transaction(withdraw, results, size, value_from_callable=True))
