"""A server whose event loop is measured."""
from __future__ import annotations

import collections
import contextlib
import http.client
import itertools
import json
import os
import select
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from growth.channel import Amqp, declare
from growth.workload import Json, Members, Outcome, batches, payload


class Kind(NamedTuple):
    unit: str
    allowance: float  # a cost up to it holds at any ratio


OPERATION = Kind("us", 10)
REQUEST = Kind("us", 100_000)  # an operator's request may walk the state
STALL = Kind("us", 40_000)  # ten times the loop's budget for bulk work
IDLE = Kind("us/s", 10_000)  # 1% of a core
MEMORY = Kind("B/item", 256)


class Server(contextlib.ExitStack):
    def __init__(self, program: Path, size: int, flags: Sequence[str] = ()) -> None:
        super().__init__()
        self.program, self.size, self.flags, self.now = program, size, flags, int(time.time())
        self.costs: dict[tuple[str, Kind], list[float]] = collections.defaultdict(list)
        self.headers: dict[str, str] = {}
        self.calls = threading.Semaphore(0)  # of its alerts and webhooks

    def start(self) -> Server:
        command = [str(self.program), "serve", "--http", "127.0.0.1:0", "--amqp", "127.0.0.1:0", "--durability", "none",
                   "--scrub-rate", "0", "--idle-timeout", "1h", "--alerts-private", "--push-allow", "127.0.0.1",
                   "--data", self.enter_context(tempfile.TemporaryDirectory(prefix="nixie-growth-")), *self.flags]
        environment = {name: value for name, value in os.environ.items() if not name.startswith("NIXIE")}
        self.process = self.enter_context(
            subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True))
        self.callback(self.process.kill)
        assert self.process.stdout
        lines = [self.process.stdout.readline().split() for _ in range(2)]
        self.ports = {protocol: int(address.split(":")[-1]) for _, protocol, address in lines}
        self.http = self.connect()
        if "--token" in self.flags:
            self.headers["Authorization"] = "Bearer " + self.flags[self.flags.index("--token") + 1]
        self.advance(0)
        self.amqp = self.channel()
        self.amqp.send(declare("work"))
        return self

    def connect(self) -> http.client.HTTPConnection:
        return self.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.ports["http"], timeout=120)))

    def channel(self, name: str = "app") -> Amqp:
        return Amqp(self, self.ports["amqp"], name)

    def ask(self, method: str, target: str, body: Any = None, headers: dict[str, str] | None = None) -> Any:
        self.http.request(method, target, None if body is None else json.dumps(body).encode(), self.headers | (headers or {}))
        reply = self.http.getresponse()
        data = reply.read()
        assert reply.status < 300, (method, target, reply.status, data)
        return json.loads(data) if "json" in reply.getheader("Content-Type", "") else data

    def advance(self, seconds: int) -> None:
        """Moves the test clock, if the server has one."""
        if "--test-clock" in self.flags:
            self.now += seconds
            self.headers["X-Now"] = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(self.now))
            self.ask("GET", "/clock")

    def proc(self, name: str) -> list[str]:
        with open(f"/proc/{self.process.pid}/task/{self.process.pid}/{name}") as file:
            return file.read().split()

    def loop_us(self) -> float:
        """The kernel's count is exact only while the thread sleeps, and deferred work counts too. So this waits, for a bounded time."""
        for _ in range(5000):
            if self.proc("stat")[2] == "S":
                break
            time.sleep(0.001)
        return self.loop_us_now()

    def loop_us_now(self) -> float:
        return int(self.proc("schedstat")[0]) / 1000

    def memory(self) -> int:
        status = self.proc("status")
        return int(status[status.index("RssAnon:") + 1]) * 1024

    @contextlib.contextmanager
    def measure(self, name: str, count: int = 1, kind: Kind = OPERATION) -> Iterator[None]:
        before = self.loop_us()
        yield
        self.costs[name, kind].append((self.loop_us() - before) / count)

    def measure_stall(self, name: str, method: str, target: str, body: Any = None) -> None:
        """The most that the loop works between two health checks, while it serves this request."""
        other, times = self.connect(), [self.loop_us()]
        other.request(method, target, None if body is None else json.dumps(body).encode(), self.headers)
        while len(times) < 4 or not select.select([other.sock], [], [], 0)[0]:
            self.ask("GET", "/healthz")
            times.append(self.loop_us_now())
        assert other.getresponse().status < 300, (method, target)
        self.costs["stall: " + name, STALL].append(max(after - before for before, after in itertools.pairwise(times)))

    def policy(self, queue: str = "work", **members: Any) -> None:
        self.ask("PUT", f"/queues/{queue}", members)

    def enqueue(self, count: int, queue: str = "work", members: Members = lambda i: {}) -> None:
        for batch in batches(range(count)):
            self.ask("POST", f"/queues/{queue}/messages", [{"payload": payload(), **members(i)} for i in batch])

    def claim(self, count: int, queue: str = "work", worker: str = "web-1:1") -> list[Json]:
        messages: list[Json] = []
        while len(messages) < count:
            request = {"count": min(count - len(messages), 1000), "lease_seconds": 43200, "worker": worker}
            batch = self.ask("POST", f"/queues/{queue}/claim", request, {"Nixie-Process": worker})["messages"]
            assert batch, f"{queue} delivered {len(messages)} of {count}"
            messages += batch
        return messages

    def settle(self, messages: list[Json], outcome: Outcome) -> None:
        for batch in batches(messages):
            items = [{"id": m["id"], "lease": m["lease"], **outcome(m)} for m in batch]
            results = self.ask("POST", f"/queues/{batch[0]['queue']}/settle", {"items": items})["results"]
            assert all("error" not in result for result in results), results[0]

    def cycle(self, count: int, outcome: Outcome, queue: str = "work", members: Members = lambda i: {}) -> None:
        for batch in batches(range(count)):
            self.enqueue(len(batch), queue, members)
            self.settle(self.claim(len(batch), queue), outcome)

    def expect(self, member: str, queue: str = "work") -> None:
        """Checks that the row has built the state that it is about."""
        value = self.ask("GET", f"/queues/{queue}").get(member, 0)
        assert value >= 0.9 * self.size, f"{queue} has {member} {value}, not {self.size}"
