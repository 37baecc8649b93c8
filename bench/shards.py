"""Processor time per message with several shards on one machine."""
import concurrent.futures
import contextlib
import statistics
from typing import Any

from harness import Nixie, Table, count, run_cycles, spread

from amqp import NixieAmqp

SHARD_COUNTS = (1, 2, 4)


def measure(settings: Any, shards: int, protocol: str) -> tuple[float, float]:
    """Loads all shards at once, each with its own generator. Returns the total rate and the microseconds per message."""
    messages = settings.scaled(400000 if protocol == "AMQP" else 40000) // shards

    def load(server: Nixie) -> float:
        if isinstance(server, NixieAmqp):
            return float(run_cycles(settings.build, "amqp", server.amqp_port, messages=messages)["messages_per_second"])
        return float(server.load("cycle", 64, messages, combined=True)["messages_per_second"])

    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(shards) as pool:
        servers = [stack.enter_context((NixieAmqp if protocol == "AMQP" else Nixie)(settings)) for _ in range(shards)]
        list(pool.map(load, servers))  # warm-up
        before = sum(server.cpu_seconds() for server in servers)
        rate = sum(pool.map(load, servers))
        used = sum(server.cpu_seconds() for server in servers) - before
    return rate, used / (messages * shards) * 1e6


def point_shards(settings: Any, table: Table) -> None:
    for protocol in ("AMQP", "HTTP"):
        rounds = [{shards: measure(settings, shards, protocol) for shards in SHARD_COUNTS} for _ in range(settings.pairs)]
        for shards in SHARD_COUNTS:
            rate, cpu = (statistics.median(found[shards][i] for found in rounds) for i in (0, 1))
            table.add("", f"{protocol} cycles, {shards} shards; ratio: processor time against one shard", f"{count(rate)}/s, {cpu:.1f} us",
                      ratio=spread([found[shards][1] / found[1][1] for found in rounds]))
