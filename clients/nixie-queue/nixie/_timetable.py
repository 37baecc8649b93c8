"""The order in which a queue's waiting messages would become due, for a test that skips their waits."""
import heapq
from datetime import datetime
from typing import Any


def timestamp(text: str) -> float:
    return datetime.fromisoformat(text + "+00:00").timestamp()


class Timetable:
    """Uses only the server's times, because a test may have frozen its own clock."""

    def __init__(self) -> None:
        self.last_listed_id = 0
        self._due: list[tuple[float, int]] = []
        self._server_time = self._skipped_seconds = 0.0

    def add(self, message: dict[str, Any]) -> None:
        """Takes a message of the HTTP API. Its wait begins after the time that has been skipped so far."""
        self._server_time = max(self._server_time, timestamp(message["updated_at"]))
        if due := max(message.get("available_at") or "", message.get("retry_after") or ""):
            heapq.heappush(self._due, (timestamp(due) + self._skipped_seconds, message["id"]))

    def skip_to_next(self) -> list[int]:
        """Returns the IDs of the messages that are due next."""
        if not self._due:
            return []
        due, ids = self._due[0][0], []
        while self._due and self._due[0][0] == due:
            ids.append(heapq.heappop(self._due)[1])
        self._skipped_seconds = max(self._skipped_seconds, due - self._server_time)
        return ids
