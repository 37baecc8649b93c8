"""Drills with six workers behind one address."""
import contextlib
import itertools
import os
import pathlib
import re
import time

from incidents.drill import Drill
from incidents.ledger import OK
from lib import sdk

MAX_PAUSE_SECONDS = 8


def in_container(command):
    """Runs the command as process 1 of a new PID namespace. The host name and the address stay the same."""
    as_root = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
    return ["unshare", *as_root, "--pid", "--fork", "--kill-child", *command]


def local_ports(group):
    """Returns the local TCP ports of a process group."""
    files = set()
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(ProcessLookupError):
            for link in process.glob("fd/*") if os.getpgid(int(process.name)) == group else ():
                with contextlib.suppress(FileNotFoundError):  # it has just been closed
                    files.add(os.readlink(link))
    rows = (line.split() for table in pathlib.Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines())
    return {int(row[1].partition(":")[2], 16) for row in rows if f"socket:[{row[9]}]" in files}


class FleetDrill(Drill):
    """The workers also have the same name."""
    size = 6
    lease_seconds = 2 * MAX_PAUSE_SECONDS  # so a fleet that waits for a lease or a time limit fails

    def __init__(self, adapter_class, folder, stack):
        self.containers = {}  # the workers by the prefix of their process ids in the ledger
        self.deployed_at = None
        super().__init__(adapter_class, folder, stack)

    def _start_container(self, version):
        self.starts += 1
        name, folder = f"container{self.starts}.", self.folder / f"consumer{self.starts}"
        folder.mkdir()
        variables = {**self.variables(version), **self.adapter.variables, "CONTAINER": name}
        self.containers[name] = self.consumer.enter_context(sdk.running_group(in_container(self.adapter.command()), folder, variables))

    def stop_consumer(self):
        super().stop_consumer()
        self.containers.clear()

    def start_consumer(self, version):
        self.stop_consumer()
        for _ in range(self.size):
            self._start_container(version)

    def deploy(self, version):
        def have_all_worked():
            pids = {attempt.pid for attempt in self.ledger.attempts if attempt.outcome == OK}
            return all(any(pid.startswith(name) for pid in pids) for name in self.containers)

        super().deploy(version)
        self.require("all workers start", have_all_worked)
        self.deployed_at = time.monotonic()

    def restart_crashed(self, version):
        for name in [name for name in self.containers if name + "1" in self.ledger.crashed]:
            del self.containers[name]
            self._start_container(version)
        return False

    def _check_harness(self):
        super()._check_harness()
        for name, worker in self.containers.items():
            is_running = worker.process.poll() is None or name + "1" in self.ledger.crashed
            assert is_running, f"a worker exited\n{worker.output.read_text(errors='replace')[-3000:]}"

    def expect_no_pause(self):
        since = max(self.deployed_at, self.ledger.switched_at)
        successes = [attempt.at for attempt in self.ledger.attempts if attempt.outcome == OK and attempt.at > since]
        pause = max(end - start for start, end in itertools.pairwise([since, *successes, time.monotonic()]))
        print(f"longest pause: {pause:.1f} s")
        self.expect("no-pause", pause <= MAX_PAUSE_SECONDS, f"{self.size} workers processed no healthy order for {pause:.0f} s")


class NamedFleetDrill(FleetDrill):
    """Each worker has its own name, which only some protocols can send."""

    def variables(self, version):
        return {**super().variables(version), "NIXIE_WORKER": f"container{self.starts}."}

    def break_worker(self):
        self.ledger.broken = (next(iter(self.containers)),)

    def is_broken_worker_named(self, text):
        """True if the text has the worker's name, or the address and port of one of its connections."""
        name, = self.ledger.broken
        ports = local_ports(self.containers[name].process.pid)
        return name in text or any(int(port) in ports for port in re.findall(r"127\.0\.0\.1:(\d+)", text))
