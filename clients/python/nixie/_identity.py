"""The name and version under which a worker appears in the attempt history."""
import os
import socket

from ._errors import truncate

NAME_BYTES_MAX = 128


def worker_name(name: str | None) -> str:
    return truncate(name or os.environ.get("NIXIE_WORKER") or f"{socket.gethostname()}:{os.getpid()}", NAME_BYTES_MAX)


def worker_version(version: str | None) -> str | None:
    return truncate(version or os.environ.get("NIXIE_WORKER_VERSION") or "", NAME_BYTES_MAX) or None
