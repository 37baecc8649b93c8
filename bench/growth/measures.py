"""The measures that all rows share, and the verdict."""
import itertools
import time
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from pika import spec  # type: ignore[import]

from growth.channel import declare
from growth.row import Row
from growth.server import IDLE, MEMORY, OPERATION, REQUEST, Kind, Server
from growth.workload import die, fail_for_a_day, new_key, serial, succeed

ROUNDS = 3
RATIO_MAX = 3
REQUESTS = {
    "queue list": ["/queues"],
    "overview": ["/queues?sort=harm&limit=50&policy=no", "/queues?sort=trouble&limit=50&policy=no",
                 "/groups?retrying=true&sort=failing&limit=50", "/groups?q=state:open+count:%3E%3D1&limit=12",
                 "/groups?q=state:acknowledged+count:%3E%3D1&limit=12", "/doctor?limit=1", "/stats",
                 *(f"/redrives?state={state}" for state in ("stopped", "paused", "waiting", "sampling", "running"))],
    "doctor": ["/doctor"],
    "metrics": ["/metrics"],
    "groups": ["/groups"],
    "dead list": ["/dead"],
    "worker list": ["/workers"],
}


def messages(s: Server) -> None:
    with s.measure("enqueue", 300):
        s.enqueue(300, members=new_key)
    with s.measure("claim", 300):
        held = s.claim(300)
    for name, part, outcome in ("succeed", held[100:], succeed), ("fail", held[:50], fail_for_a_day), ("die", held[50:100], die):
        with s.measure(name, len(part)):
            s.settle(part, outcome)
    with s.measure("unbatched cycle", 10):
        for _ in range(10):
            s.cycle(1, succeed)


def topology(s: Server) -> None:
    queues = [f"new-{next(serial)}" for _ in range(20)]
    with s.measure("declare", len(queues)):
        s.amqp.send(*map(declare, queues))
    with s.measure("connect", 10):
        consumers = [s.channel().consume(queues[0], 1) for _ in range(10)]
    with s.measure("disconnect", 10):
        for consumer in consumers:
            consumer.socket.close()
            s.loop_us()
    with s.measure("delete", len(queues)):
        s.amqp.send(*(spec.Queue.Delete(queue=queue, nowait=True) for queue in queues))


def requests(s: Server) -> None:
    for name, targets in REQUESTS.items():
        with s.measure(name, kind=REQUEST):
            for target in targets:
                s.ask("GET", target)


def idle(servers: Sequence[Server]) -> None:
    """Lasts two periods of the alerts' check. It does not wait for the loop to sleep, which a starved one may never do."""
    began, before = time.monotonic(), [s.loop_us_now() for s in servers]
    for _ in range(4):
        for s in servers:
            s.advance(1)
        time.sleep(1)
    for s, used in zip(servers, before, strict=True):
        s.costs["idle", IDLE].append((s.loop_us_now() - used) / (time.monotonic() - began))


class Measure(NamedTuple):
    name: str
    kind: Kind
    small: float
    large: float
    is_own: bool  # only this row measures it

    @property
    def ratio(self) -> float:
        return self.large / max(self.small, 0.1)

    @property
    def holds(self) -> bool:
        return self.ratio <= RATIO_MAX or self.large <= self.kind.allowance

    def __str__(self) -> str:
        verdict = "" if self.holds else "  GROWS"
        return f"  {self.name:22}{self.small:12,.1f}{self.large:12,.1f} {self.kind.unit:7}{self.ratio:6.1f}x{verdict}"


def run(program: Path, row: Row) -> list[Measure]:
    with Server(program, row.size, row.flags) as small, Server(program, 10 * row.size, row.flags) as large:
        servers = small.start(), large.start()
        rounds = []
        for s in servers:
            before = s.memory()
            rounds.append(row.fill(s))
            s.costs["memory", MEMORY].append((s.memory() - before) / s.size)
        time.sleep(row.wait)
        for measure in rounds * ROUNDS:
            if measure:
                measure()
        own = set(small.costs)
        for _, step, s in itertools.product(range(ROUNDS), (messages, topology, requests), servers):
            s.advance(1)
            step(s)
        idle(servers)
    return [Measure(*key, min(small.costs[key]), min(large.costs[key]), key in own) for key in small.costs]


def notable(measures: list[Measure]) -> list[Measure]:
    common = [m for m in measures if not m.is_own]
    worst = [max((m for m in common if m.kind == OPERATION), key=lambda m: m.ratio),
             max((m for m in common if m.kind == REQUEST), key=lambda m: m.large)]
    return [m for m in measures if m.is_own or not m.holds or m in worst or (m.kind in (IDLE, MEMORY) and m.large)]
