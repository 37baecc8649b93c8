"""A temporary server for an application's tests. pytest offers it as the fixture `nixie_server`."""
import contextlib
import dataclasses
import os
import pathlib
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any
from unittest import mock

from ._client import Client
from ._completion import finish
from ._errors import ApiError, NixieError, PermanentError, Postpone, describe
from ._message import Message
from ._results import result_members
from ._timetable import Timetable
from ._transport import Transport, encode, queue_path
from ._worker import ExceptionTypes, check_handler

LEASE_SECONDS = 12 * 3600  # nothing extends it, and a handler may stop in a debugger
BLOCKED_SECONDS = 5
POLL_SECONDS = 0.01


@dataclasses.dataclass
class Drained:
    """The result of `Server.drain`. Each dead message comes with its last exception."""

    succeeded: list[Message] = dataclasses.field(default_factory=list)
    dead: list[tuple[Message, Exception]] = dataclasses.field(default_factory=list)


class Server:
    def __init__(self, url: str) -> None:
        self.url = url
        self.client = Client(url, token="", retry_seconds=0)

    def drain(self, queue: str, handler: Callable[[Message], object], *, permanent: ExceptionTypes = (), raise_dead: bool = True,
              max_attempts: int = 10_000, results: bool = False) -> Drained:
        """Runs the handler in this thread until the queue is empty. Delayed jobs and retries skip their wait, but keep their order.

        With `raise_dead`, the exception of the first job that has died is raised at the end. `results` is the option of a Worker.
        """
        check_handler(handler)
        drained, timetable, attempts = Drained(), Timetable(), 0
        while (message := self._next_message(queue, timetable)) is not None:
            attempts += 1
            if attempts > max_attempts:
                raise NixieError(f"{queue} is not empty after {max_attempts} attempts; a job may postpone or enqueue itself forever")
            message._is_drained = True
            reply = self._attempt(message, handler, permanent, results, drained)
            if message.id <= timetable.last_listed_id and reply["status"] == "pending":
                timetable.add(reply)
        if raise_dead and drained.dead:
            raise drained.dead[0][1]
        return drained

    def _post(self, queue: str, action: str, **body: object) -> Any:
        return self.client._transport.post(queue_path(queue, action), encode(body))

    def _next_message(self, queue: str, timetable: Timetable) -> Message | None:
        if (django_commit := sys.modules.get("nixie.django._commit")) is not None:
            django_commit.send_committed_in_test()
        if (django_outbox := sys.modules.get("nixie.django._outbox")) is not None:
            django_outbox.forward_in_test(self.client._transport)
        deadline = time.monotonic() + BLOCKED_SECONDS
        while not (claimed := self._post(queue, "claim", count=1, lease_seconds=LEASE_SECONDS)["messages"]):
            unfinished = self._count_unfinished(queue)
            if unfinished == 0:
                return None
            if self._hurry_next(queue, timetable):
                deadline = time.monotonic() + BLOCKED_SECONDS
                continue
            if time.monotonic() > deadline:
                raise NixieError(f"{queue} does not deliver its last {unfinished} messages: it is paused or limited, or another worker has them")
            if self._post(queue, "hurry", filter="id:>0")["count"] == 0:
                time.sleep(POLL_SECONDS)
        return Message(claimed[0])

    def _hurry_next(self, queue: str, timetable: Timetable) -> bool:
        """Makes the earliest waiting messages due. Returns False if none has a due time."""
        while page := self._list_pending(queue, timetable.last_listed_id):
            timetable.last_listed_id = page[-1]["id"]
            for message in page:
                timetable.add(message)
        ids = timetable.skip_to_next()
        for message_id in ids:
            try:
                self._post(queue, f"messages/{message_id}/hurry")
            except ApiError as error:
                if error.status not in (404, 409):  # otherwise it has become due by itself, or was cancelled
                    raise
        return bool(ids)

    def _list_pending(self, queue: str, after: int) -> Any:
        path = queue_path(queue, "messages", f"status=pending&limit=1000&preview=1&after={after}")
        return self.client._transport.request("GET", path, b"").json["messages"]

    def _count_unfinished(self, queue: str) -> int:
        try:
            counts = self.client._transport.request("GET", queue_path(queue, ""), b"").json["counts"]
        except ApiError as error:
            if error.status != 404:
                raise
            return 0
        return int(counts["pending"] + counts["processing"])

    def _attempt(self, message: Message, handler: Callable[[Message], object], permanent: ExceptionTypes, results: bool,
                 drained: Drained) -> Any:
        """Returns the message after its settlement."""
        def settle(action: str, **fields: object) -> Any:
            return self._post(message.queue, f"messages/{message.id}/{action}", **fields)

        try:
            result = finish(handler(message))
        except Postpone as postponement:
            reply = settle("release", delay_seconds=postponement.delay_seconds)
        except Exception as error:
            reply = settle("fail", permanent=isinstance(error, (PermanentError, permanent)), **describe(error))
            if reply["status"] == "dead" or reply["queue"] != message.queue:
                drained.dead.append((message, error))
        else:
            reply = settle("succeed", **result_members(message, result if results else None))
            drained.succeeded.append(message)
        return reply


def _find_program() -> str:
    """The wheel nixie-server installs it beside the interpreter, whose environment need not be activated."""
    program = shutil.which("nixie") or shutil.which("nixie", path=sysconfig.get_path("scripts"))
    if program is None:
        raise NixieError("a temporary server needs the program nixie on the PATH, or the wheel nixie-server")
    return program


@contextlib.contextmanager
def _serve(folder: pathlib.Path) -> Iterator[str]:
    """Yields the server's URL."""
    command = [_find_program(), "serve", "--data", str(folder / "data"), "--http", "127.0.0.1:0", "--amqp", "off", "--durability", "none"]
    with (open(folder / "log", "wb") as log,
          subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, text=True) as process):
        try:
            address = next((line.split()[2] for line in process.stdout or () if line.startswith("listening http ")), None)
            if address is None:
                raise NixieError(f"the temporary server did not start: {(folder / 'log').read_text(errors='replace')}")
            yield f"http://{address}"
        finally:
            process.kill()


@contextlib.contextmanager
def temporary_server() -> Iterator[Server]:
    """Starts an empty server. Meanwhile it gets the requests of every client in this process, whichever address that client has."""
    with mock.patch.dict(os.environ), tempfile.TemporaryDirectory(prefix="nixie-") as folder:
        for name in [name for name in os.environ if name.startswith("NIXIE_")]:
            del os.environ[name]
        with _serve(pathlib.Path(folder)) as url:
            os.environ["NIXIE_SERVER"] = url
            server = Server(url)
            with server.client, mock.patch.object(Transport, "replacement", server.client._transport):
                yield server
