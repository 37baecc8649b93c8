"""The workload `startup` of bench/run: starts on a log of dead letters, with and without a checkpoint."""
import os
import pathlib
import shutil
import tempfile
import time
from typing import Any

from dead_letters import dead
from desk import SHAPE
from harness import PAYLOAD_BYTES, Nixie, Table, count, note, spread

SHAPE_LETTERS = sum(queues * letters for queues, _, letters in SHAPE)
CHECKPOINT_SECONDS_MAX = 120


def fill(server: Nixie, letters: int) -> int:
    """Fills the server like the workload `desk`, scaled to about `letters`. Returns their number."""
    total, number = 0, 0
    for queues, causes, full in SHAPE:
        each = max(full * letters // SHAPE_LETTERS // 100, 1) * 100
        batch = 500 if each % 500 == 0 else 100
        for _ in range(queues):
            queue, number = f"desk-{number}", number + 1
            server.request("PUT", f"/queues/{queue}", {"max_retries": 1})
            for _ in range(each // batch):
                server.request("POST", f"/queues/{queue}/messages", [{"payload": "x" * PAYLOAD_BYTES}] * batch)
            dead(server, "kill", queue=queue, messages=each, batch=batch, hold=min(each, 20000), connections=4, causes=causes, detail=600,
                 version="1.0")
        total += queues * each
    return total


def start_and_kill(settings: Any, directory: pathlib.Path) -> float:
    with Nixie(settings, directory) as server:
        server.process.kill()
    note(f"started in {server.ready_seconds:.2f} s")
    return float(server.ready_seconds)


def first_start(settings: Any, directory: pathlib.Path) -> tuple[float, float]:
    """Returns the duration of a start without a checkpoint, and the time from then until there is one."""
    with Nixie(settings, directory) as server:
        begin = time.monotonic()
        while not (directory / "checkpoint").exists():
            if time.monotonic() - begin > CHECKPOINT_SECONDS_MAX:
                raise server.failed("no checkpoint was written: is the log too small?")
            time.sleep(0.05)
        written = time.monotonic() - begin
        server.process.kill()
    return server.ready_seconds, written


def point_startup(settings: Any, table: Table) -> None:
    directory = pathlib.Path(tempfile.mkdtemp(prefix="startup-", dir=settings.dir))
    begin = time.monotonic()
    with Nixie(settings, directory) as server:
        letters = fill(server, settings.startup_letters)
    note(f"{count(letters)} letters died in {time.monotonic() - begin:.0f} s")
    (directory / "checkpoint").unlink(missing_ok=True)
    replay, written = first_start(settings, directory)
    size = os.path.getsize(directory / "checkpoint")
    log_bytes = sum(map(os.path.getsize, directory.glob("segment-*")))
    times = [start_and_kill(settings, directory) for _ in range(settings.pairs)]
    table.add("", f"start after kill -9 with {count(letters)} dead letters, from a checkpoint", f"{spread(times)} s")
    table.add("", "  without a checkpoint", f"{replay:.2f} s")
    table.add("", "  the checkpoint; peer: the log", f"{size / 1e6:.0f} MB", f"{log_bytes / 1e6:.0f} MB", f"{size / log_bytes:.4f}")
    table.add("", "  written after that start within", f"{written:.1f} s")
    shutil.rmtree(directory)
