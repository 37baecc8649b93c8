"""The point `follow`: the loss, processor time and recovery time with `nixie backup --follow`, at 2,000 messages per second."""
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import random
import resource
import shutil
import statistics
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from harness import PAYLOAD_BYTES, Nixie, Table, Trouble, note, pairs, process_cpu_seconds, spread

RATE, BATCH, BATCHES_PER_CLAIM, CONNECTIONS = 2000, 10, 10, 31
STORED_PAYLOAD_BYTES = 256 * 1024
WINDOW_SECONDS = 8


class Load:
    """Enqueues at the fixed rate, and claims and settles the messages, until it is stopped or the server is gone."""

    def __init__(self, server: Nixie) -> None:
        self.ended, self.begin = threading.Event(), time.monotonic()
        self.accepted_at: list[float] = []  # of each batch
        self.threads = [threading.Thread(target=self.run, args=(server.port, i), daemon=True) for i in range(CONNECTIONS)]
        for thread in self.threads:
            thread.start()

    def run(self, port: int, index: int) -> None:
        def post(action: str, body: object) -> Any:
            connection.request("POST", f"/queues/live/{action}", json.dumps(body).encode())
            return json.loads(connection.getresponse().read())

        connection = http.client.HTTPConnection("127.0.0.1", port)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            for batch in itertools.count(index, CONNECTIONS):
                if self.ended.wait(self.begin + batch * BATCH / RATE - time.monotonic()):
                    return
                if post("messages", [{"payload": "x" * PAYLOAD_BYTES}] * BATCH)["ids"]:
                    self.accepted_at.append(time.time())
                if (batch + 1) % BATCHES_PER_CLAIM == 0 and (claimed := post("claim", {"count": BATCH * BATCHES_PER_CLAIM})["messages"]):
                    post("settle", {"items": [{"id": m["id"], "lease": m["lease"], "action": "succeed"} for m in claimed]})

    def stop(self) -> int:
        """Returns the number of accepted messages."""
        self.ended.set()
        for thread in self.threads:
            thread.join()
        return len(self.accepted_at) * BATCH


class Rig:
    def __init__(self, settings: Any) -> None:
        self.settings, self.nixie = settings, settings.build / "nixie"
        self.data, self.folder, self.target = (pathlib.Path(settings.dir) / name for name in ("data", "backup", "target"))
        self.data.mkdir()

    def backup_time(self) -> float:
        try:
            return float(json.loads((self.folder / "backup.json").read_text())["at_ms"]) / 1000
        except FileNotFoundError:
            return 0

    @contextlib.contextmanager
    def following(self, server: Nixie) -> Iterator[int]:
        """Yields the id of a follower that has caught up."""
        begin = time.time()
        with subprocess.Popen([self.nixie, "backup", self.folder, "--follow", "--server", server.address],
                              stderr=subprocess.DEVNULL) as process:
            try:
                server.request("POST", "/queues/stored/messages", {"payload": "x"})
                while self.backup_time() < begin:
                    if process.poll() is not None:
                        raise Trouble(f"the follower exited with status {process.returncode}")
                    time.sleep(0.05)
                yield process.pid
            finally:
                process.kill()

    def fill(self, total_bytes: int) -> None:
        with Nixie(self.settings, self.data) as server:
            missing = total_bytes - int(server.metrics()["nixie_log_live_bytes"])
            server.load("batch-enqueue", 2, missing // STORED_PAYLOAD_BYTES, queue="stored", batch=10, size=STORED_PAYLOAD_BYTES)
            subprocess.run([self.nixie, "backup", self.folder, "--quiet", "--server", server.address], check=True)

    def costs(self) -> tuple[list[float], list[float], list[float]]:
        """Processor seconds per second of load: the follower's, the server's, and the server's without a follower."""
        def window(*pids: int) -> list[float]:
            before, load = [process_cpu_seconds(pid) for pid in pids], Load(server)
            time.sleep(WINDOW_SECONDS)
            accepted = load.stop()
            note(f"{accepted / WINDOW_SECONDS:.0f} messages/s")
            return [(process_cpu_seconds(pid) - start) * RATE / accepted for pid, start in zip(pids, before, strict=True)]

        def followed() -> list[float]:
            with self.following(server) as follower:
                time.sleep(1)
                return window(follower, server.pid)

        with Nixie(self.settings, self.data) as server:
            window()
            both, alone = pairs(self.settings, followed, lambda: window(server.pid))
        return [run[0] for run in both], [run[1] for run in both], [run[0] for run in alone]

    def loss(self) -> float:
        """Kills the server under load. Returns the seconds from the backup's time to the last acceptance."""
        with Nixie(self.settings, self.data) as server, self.following(server):
            load = Load(server)
            time.sleep(random.uniform(3, 4))
            server.process.kill()
            load.stop()
        return max(max(load.accepted_at) - self.backup_time(), 0)

    def until_first_claim(self, command: list[Any], data: pathlib.Path) -> tuple[float, float]:
        """Processor time and elapsed time, from an empty page cache."""
        for path in [*self.folder.glob("segment-*"), *self.data.glob("segment-*")]:
            with path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        before, begin = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]), time.monotonic()
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
        used = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
        with Nixie(self.settings, data) as server:
            if not json.loads(server.request("POST", "/queues/stored/claim", {"count": 1}))["messages"]:
                raise Trouble("the server has no message")
            result = used + process_cpu_seconds(server.pid), time.monotonic() - begin
        shutil.rmtree(self.target)
        return result

    def restore(self) -> tuple[float, float]:
        return self.until_first_claim([self.nixie, "restore", self.folder, self.target], self.target)

    def copy_and_start(self) -> tuple[float, float]:
        copy = ["sh", "-ec", 'cp -r --reflink=never "$0" "$1"; sync "$1"/*', self.folder, self.target]
        return self.until_first_claim(copy, self.data)


def add_ratio(table: Table, line: str, ours: list[float], peers: list[float], form: Callable[[float], str], limit: float) -> None:
    ratios = [a / b for a, b in zip(ours, peers, strict=True)]
    table.add("follow", line, form(statistics.median(ours)), form(statistics.median(peers)), spread(ratios), f"<= {limit}",
              statistics.median(ratios) <= limit)


def point_follow(settings: Any, table: Table) -> None:
    rig = Rig(settings)
    rig.fill(settings.scaled(10**9))
    small, _, _ = rig.costs()
    rig.fill(settings.scaled(10**10))
    large, followed, alone = rig.costs()
    add_ratio(table, "the follower's share of a core; peer: with a tenth of the data", large, small, "{:.2%}".format, 1.5)
    add_ratio(table, "the server's share of a core; peer: without a follower", followed, alone, "{:.2%}".format, 1.1)
    losses = [rig.loss() for _ in range(2 * settings.pairs)]
    table.add("follow", "seconds of accepted messages that a kill loses", spread(losses), "", "", "<= 2", max(losses) <= 2)
    restores, copies = pairs(settings, rig.restore, rig.copy_and_start)
    for i, kind in enumerate(["processor time", "elapsed time"]):
        add_ratio(table, f"restore to first claim, {kind}; peer: a synced copy and a start", [run[i] for run in restores],
                  [run[i] for run in copies], "{:.1f} s".format, 1.5)
    for path in rig.data, rig.folder:
        shutil.rmtree(path)
