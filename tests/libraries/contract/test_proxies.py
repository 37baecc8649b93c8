"""Each worker behind each proxy: while idle, across a server restart, and at a stop.

The phases take real time, so all cells go through them together. A fixture runs one phase and records it, and a test judges one cell.
"""
import contextlib
import os
import pathlib
import time
import types

import pytest

from lib import contract
from lib.client import Client
from lib.proxies import PROXIES
from lib.server import NIXIE, Server

WORKERS = [*contract.COMMANDS, "work"]
IDLE_SECONDS = 100  # several times every timeout of the libraries, and longer than those of the proxies
CONNECTIONS_MAX = 5  # a poll, a settlement, a presence connection with its replacement, and an idle one
HANDLER = 'read -r job name; echo \'{"event": "start"}\'; while [ "$job" = gate ] && [ ! -e "$name" ]; do sleep 0.2; done'
RAN_ONCE = ("succeeded", 1)

pytestmark = pytest.mark.parametrize("cell", [f"{worker}-{proxy}" for proxy in PROXIES for worker in WORKERS])


def wait(condition, seconds=contract.PATIENCE):
    """Does not fail, so that one cell cannot hide the results of the others."""
    deadline = time.monotonic() + seconds
    while not condition() and time.monotonic() < deadline:
        time.sleep(0.2)


def count_connections(process):
    sockets = set()
    with contextlib.suppress(OSError):
        for descriptor in pathlib.Path(f"/proc/{process.pid}/fd").iterdir():
            with contextlib.suppress(OSError):
                sockets.add(os.readlink(descriptor))
    rows = [row.split() for table in pathlib.Path("/proc/net").glob("tcp*") for row in table.read_text().splitlines()[1:]]
    return len(sockets & {f"socket:[{row[9]}]" for row in rows})


class Table(contextlib.ExitStack):
    """Each cell has a worker with two slots and default timeouts, and a queue of its name."""

    def start(self, folder):
        self.server = self.enter_context(Server(folder / "data", test_clock=False))
        self.server.http = f"127.0.0.1:{self.server.port}"
        self.client = self.enter_context(contextlib.closing(Client(self.server)))
        self.proxies = {name: self.enter_context(kind(folder / name, self.server.port)) for name, kind in PROXIES.items()}
        self.workers = {f"{worker}-{name}": self.start_worker(worker, folder / f"{worker}-{name}", proxy.url)
                        for name, proxy in self.proxies.items() for worker in WORKERS}

    def start_worker(self, kind, folder, url):
        if kind == "work":
            command = [NIXIE, "work", folder.name, "--server", url, "--jobs", "2", "--", "sh", "-c", HANDLER]
            return self.enter_context(contract.running(command, folder))
        worker = self.enter_context(contract.running(contract.COMMANDS[kind](), folder))
        worker.call("connect", server=url)
        worker.send("work", queue=folder.name, concurrency=2)
        return worker

    def each(self, function):
        return {cell: function(worker) for cell, worker in self.workers.items()}

    def enqueue(self, payload="job"):
        return {cell: self.client.queue(cell).enqueue(payload) for cell in self.workers}

    def read(self, jobs):
        messages = {cell: self.client.queue(cell).read(job) for cell, job in jobs.items()}
        return {cell: (message["status"], message.get("deliveries", 0)) for cell, message in messages.items()}

    def await_status(self, jobs, status="succeeded"):
        wait(lambda: all(state[0] == status or self.workers[cell].process.poll() is not None for cell, state in self.read(jobs).items()))
        return self.read(jobs)

    def logs(self):
        return self.each(lambda worker: worker.output.read_text())


@pytest.fixture(scope="module")
def table(tmp_path_factory):
    with Table() as table:
        table.start(tmp_path_factory.mktemp("proxies"))
        assert set(table.await_status(table.enqueue()).values()) == {RAN_ONCE}
        yield table


@pytest.fixture(scope="module")
def idle(table):
    logs_before = table.logs()
    table.client.close()
    time.sleep(IDLE_SECONDS)
    return types.SimpleNamespace(connections=table.each(lambda worker: count_connections(worker.process)), logs_before=logs_before,
                                 logs=table.logs(), job=table.await_status(table.enqueue()))


@pytest.fixture(scope="module")
def restart(table):
    """One slot polls, and the job of the other ends while the server is down."""
    started, logs_before = table.each(lambda worker: len(worker.events())), table.logs()
    running = table.enqueue("gate gate")
    wait(lambda: all(len(worker.events()) > started[cell] for cell, worker in table.workers.items()))
    table.client.close()
    for proxy in table.proxies.values():
        proxy.set_backend(False)
    table.server.kill()
    table.each(lambda worker: worker.open_gate())
    wait(lambda: all(log != logs_before[cell] for cell, log in table.logs().items()))
    time.sleep(5)  # for several retries
    logs = table.logs()
    table.server.start()
    for proxy in table.proxies.values():
        proxy.set_backend(True)
    return types.SimpleNamespace(logs_before=logs_before, logs=logs, running=table.await_status(running),
                                 next=table.await_status(table.enqueue()),
                                 runs={cell: len(worker.events()) - started[cell] for cell, worker in table.workers.items()})


@pytest.fixture(scope="module")
def stop(table):
    """A job arrives as soon as its worker has exited, while a proxy could still hold the last poll."""
    jobs = {}

    def enqueue_after_exits():
        for cell, worker in table.workers.items():
            if cell not in jobs and worker.process.poll() is not None:
                jobs[cell] = table.client.queue(cell).enqueue("job")
        return len(jobs) == len(table.workers)

    table.each(lambda worker: worker.process.terminate())
    wait(enqueue_after_exits)
    return table.read(jobs)


def test_an_idle_worker_is_quiet_and_has_few_connections(idle, cell):
    assert idle.job[cell] == RAN_ONCE
    assert 1 <= idle.connections[cell] <= CONNECTIONS_MAX
    assert idle.logs[cell] == idle.logs_before[cell]


def test_a_worker_logs_a_server_restart_and_continues(restart, cell):
    assert (restart.running[cell], restart.next[cell], restart.runs[cell]) == (RAN_ONCE, RAN_ONCE, 2), restart.logs[cell]
    assert restart.logs[cell] != restart.logs_before[cell]


def test_a_stopped_worker_exits_cleanly_and_takes_no_further_job(table, stop, cell):
    worker = table.workers[cell]
    assert stop[cell] == ("pending", 0)
    assert worker.process.returncode in ((0, 143) if cell.startswith("java") else (0,)), worker.output.read_text()  # a JVM reports SIGTERM
    assert cell.startswith("work") or worker.answer() == {"result": None}
