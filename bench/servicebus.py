"""Durable cycles over plain AMQP 1.0, beside a RabbitMQ quorum queue and beside Nixie's own AMQP 0-9-1."""
import statistics
from typing import Any

from amqp import PAYLOAD_BYTES, ROOT, NixieAmqp, Rabbit, compile_one, cpu_seconds, run
from harness import Table, count, note, pairs, spread, warm_until_level

WINDOW = 512
QUEUE = "cycles"
Result = tuple[float, float]  # cycles per second, and the server's processor microseconds per cycle


def add_lines(table: Table, peer: str, ours: list[Result], peers: list[Result], least: float) -> None:
    ratios = [a[0] / b[0] for a, b in zip(ours, peers, strict=True)]
    rates = [f"{count(statistics.median(rate for rate, _ in results))}/s" for results in (ours, peers)]
    times = [f"{statistics.median(cpu for _, cpu in results):.1f} us" for results in (ours, peers)]
    table.add("servicebus", f"AMQP 1.0 cycles, window {WINDOW}; peer: {peer}", rates[0], rates[1], spread(ratios), f">= {least:g} x",
              statistics.median(ratios) >= least)
    table.add("", "  processor time of the server per cycle", times[0], times[1])


def point_servicebus(settings: Any, table: Table) -> None:
    old_client = compile_one(settings, ROOT / "bench/amqp_cycle.c")

    def measure(server: Any, cycles: int, version: str = "1.0") -> Result:
        command = [settings.build / "bench/amqp1_load", server.amqp_port, QUEUE] if version == "1.0" else [
            old_client, server.amqp_port, QUEUE, "quorum"]
        before = cpu_seconds(server)
        rate = float(run(*command, settings.scaled(cycles), PAYLOAD_BYTES, WINDOW).split()[-2])
        note(f"{server.name}, AMQP {version}: {count(rate)} cycles/s")
        return rate, (cpu_seconds(server) - before) / settings.scaled(cycles) * 1e6

    with NixieAmqp(settings) as nixie:
        measure(nixie, 100000, "0-9-1")  # declares the queue
        ours, old = pairs(settings, lambda: measure(nixie, 300000), lambda: measure(nixie, 300000, "0-9-1"))
        add_lines(table, "Nixie over AMQP 0-9-1", ours, old, 0.7)
        with Rabbit(settings) as rabbit:
            measure(rabbit, 1000, "0-9-1")
            warm_until_level(settings.quick, lambda: measure(rabbit, 20000)[0])
            ours, peers = pairs(settings, lambda: measure(nixie, 300000), lambda: measure(rabbit, 40000))
        add_lines(table, "a RabbitMQ quorum queue", ours, peers, 5)
