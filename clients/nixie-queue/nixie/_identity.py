"""The name and version under which a worker appears in the attempt history, and the IDs of its process and claims."""
import itertools
import os
import socket

from ._errors import truncate

NAME_BYTES_MAX = 128
PROCESS_PROPERTY = "x-nixie-process"

_claim_numbers = itertools.count()
_process_ids: dict[int, str] = {}  # by PID, because a fork in C code, such as uWSGI's, may skip Python's fork handlers
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_process_ids.clear)  # in a new PID namespace, a child can have its parent's PID


def process_id() -> str:
    """A random ID that tells the server which deliveries a crash of this process loses together."""
    pid = os.getpid()
    return _process_ids.get(pid) or _process_ids.setdefault(pid, os.urandom(16).hex())


def new_claim_id() -> str:
    return f"{process_id()}-{next(_claim_numbers)}"


def worker_name(name: str | None) -> str:
    return truncate(name or os.environ.get("NIXIE_WORKER") or f"{socket.gethostname()}:{os.getpid()}", NAME_BYTES_MAX)


def worker_version(version: str | None) -> str | None:
    return truncate(version or os.environ.get("NIXIE_WORKER_VERSION") or "", NAME_BYTES_MAX) or None
