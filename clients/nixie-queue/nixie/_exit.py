"""Python joins the threads of every executor before it exits. If an abandoned handler occupies one, the process would never end."""
import atexit
import contextlib
import logging
import os
import sys
import threading

EXIT_SECONDS = 3

_statuses: list[int] = []


def exit_now(status: int) -> None:
    with contextlib.suppress(Exception):
        logging.getLogger("nixie").warning("exiting without waiting for the threads of an abandoned handler")
        sys.stdout.flush()
    os._exit(status)


def limit_wait_for_threads(status: int) -> None:
    """Once the interpreter begins to exit, ends the process with `status` if its threads have not ended within EXIT_SECONDS.

    After several calls, the highest status applies.
    """
    _statuses.append(status)
    exiting, joined = threading.Event(), threading.Event()

    def watch() -> None:
        exiting.wait()
        if not joined.wait(EXIT_SECONDS):
            exit_now(max(_statuses))

    # Only this private hook runs before the threads are joined. The handlers of `atexit` run afterwards.
    if len(_statuses) == 1 and (register := getattr(threading, "_register_atexit", None)) is not None:
        with contextlib.suppress(RuntimeError):  # the exit has already begun
            register(exiting.set)
            atexit.register(joined.set)
            threading.Thread(target=watch, name="nixie-exit", daemon=True).start()
