"""The counts after which a worker ends, so that its supervisor starts a new process. The workers of one process can share them."""
import math
import threading


def check_count(name: str, value: int | None, minimum: int) -> None:
    if value is not None and (not isinstance(value, int) or isinstance(value, bool) or value < minimum):
        raise ValueError(f"{name} must be a whole number of at least {minimum}")


class Limits:
    def __init__(self, max_jobs: int | None, max_abandoned: int | None) -> None:
        check_count("max_jobs", max_jobs, 1)
        check_count("max_abandoned", max_abandoned, 0)
        self.is_declared = max_jobs is not None or max_abandoned is not None
        self.max_abandoned = max_abandoned
        self.unclaimed_jobs = self._unfinished_jobs = math.inf if max_jobs is None else max_jobs
        self._abandoned: list[threading.Thread] = []
        self._lock = threading.Lock()

    def admit_jobs(self, count: int) -> int:
        """Returns how many of the claimed jobs may run."""
        with self._lock:
            admitted = int(min(count, self.unclaimed_jobs))
            self.unclaimed_jobs -= admitted
            return admitted

    def finish_job(self) -> bool:
        """Returns True for the last job."""
        with self._lock:
            self._unfinished_jobs -= 1
            return self._unfinished_jobs == 0

    def add_abandoned(self, thread: threading.Thread) -> int:
        """Returns the number of abandoned threads that still run."""
        with self._lock:
            self._abandoned = [other for other in self._abandoned if other.is_alive()] + [thread]
            return len(self._abandoned)
