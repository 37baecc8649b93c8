"""The class that `@task` creates for this backend."""
import dataclasses
from typing import Any

from django.tasks import Task, TaskResult

from ._result import expecting

MAX_RETRIES_MAX = 10  # the server's limit for a single message


@dataclasses.dataclass(frozen=True, kw_only=True)
class NixieTask(Task):
    """`max_retries` limits all attempts, and replaces the queue's setting."""

    max_retries: int | None = None

    def using(self, *, max_retries: int | None = None, **changes: Any) -> "NixieTask":
        task: NixieTask = super().using(**changes)
        return task if max_retries is None else dataclasses.replace(task, max_retries=max_retries)

    def get_result(self, result_id: str) -> TaskResult:
        with expecting(self):
            return super().get_result(result_id)

    async def aget_result(self, result_id: str) -> TaskResult:
        with expecting(self):
            return await super().aget_result(result_id)
