"""The presence connection: an idle request that the kernel closes when this process dies. The server then ends the process's deliveries
before their leases, so an open connection is closed only after its replacement has opened, or when the worker has ended.
"""
import contextlib
import logging
import os
import socket
import threading
import weakref

from ._errors import ApiError
from ._transport import Transport

log = logging.getLogger("nixie")

RETRY_SECONDS = 1
REFUSED_SECONDS = 60
SILENCE_SECONDS = 30  # the server sends a heartbeat every 10 seconds

_sockets: "weakref.WeakSet[socket.socket]" = weakref.WeakSet()


def _close_in_child() -> None:
    """A child that outlives the worker would keep the connection open."""
    for sock in list(_sockets):
        if sock.fileno() >= 0:
            os.close(sock.detach())


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_in_child)


class Presence:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._socket: socket.socket | None = None
        self._tried, self._ended = threading.Event(), threading.Event()
        self.is_open = False

    def start(self) -> None:
        """Waits briefly for the connection, because the first message may crash the process."""
        threading.Thread(target=self._run, name="nixie-presence", daemon=True).start()
        self._tried.wait(RETRY_SECONDS)

    def end(self) -> None:
        self._ended.set()
        if (sock := self._socket) is not None:
            with contextlib.suppress(OSError):
                socket.socket.shutdown(sock, socket.SHUT_RDWR)  # beneath TLS, which the other thread is using

    def _run(self) -> None:
        delay = 0
        while not self._ended.wait(delay):
            delay = RETRY_SECONDS
            try:
                self._hold(self._transport.open_presence())
            except Exception as error:
                if isinstance(error, ApiError) and error.status < 500:
                    delay = REFUSED_SECONDS
                with contextlib.suppress(Exception):
                    log.debug("no presence connection: %r", error)
            self.is_open = False
            self._tried.set()
        if self._socket is not None:
            self._socket.close()

    def _hold(self, sock: socket.socket) -> None:
        _sockets.add(sock)
        previous, self._socket = self._socket, sock
        if previous is not None:
            previous.close()
        self.is_open = True
        self._tried.set()
        sock.settimeout(SILENCE_SECONDS)
        while not self._ended.is_set() and sock.recv(256):
            pass
