"""Payloads of realistic sizes: the bytes that reach the disk, and AMQP cycles beside RabbitMQ and the disk's bandwidth."""
import statistics
from typing import Any

from harness import Table, count, note, pairs, probe, settle_down, spread, warm_until_level

from amqp import KIB, ROOT, NixieAmqp, Rabbit, compile_one, cpu_seconds, run

SUBSCRIPTIONS = 50
FAN_OUT_BYTES = 100_000
CYCLE_BYTES = 16 * KIB
WINDOW = 512


def fan_out_line(settings: Any, table: Table) -> None:
    messages = settings.scaled(400)
    with NixieAmqp(settings) as server:
        server.request("PUT", "/topics/events", {"type": "fanout"})
        for i in range(SUBSCRIPTIONS):
            server.request("PUT", f"/topics/events/subscriptions/queue-{i}")
        before = server.io()["write_bytes"]
        for _ in range(messages):
            server.request("POST", "/topics/events/messages", {"payload": "x" * FAN_OUT_BYTES})
        settle_down(server)
        written = (server.io()["write_bytes"] - before) / messages / 1e6
    table.add("", f"written for 100 KB published to {SUBSCRIPTIONS} subscriptions", f"{written:.2f} MB", target="< 0.3 MB",
              met=written < 0.3)


def cycle_lines(settings: Any, table: Table) -> None:
    program = compile_one(settings, ROOT / "bench/amqp_cycle.c")
    messages = settings.scaled(40000)
    long_run = 3 * messages  # for a steady state: an idle Nixie zero-fills a segment before each run

    def rate_of(server: Any, cycles: int) -> float:
        output = run(program, server.amqp_port, "cycles", "quorum", cycles, CYCLE_BYTES, WINDOW)
        return float(output.rpartition(" cycles/s")[0].split()[-1])

    def measure(server: Any, cycles: int) -> float:
        before = cpu_seconds(server)
        rate = rate_of(server, cycles)
        note(f"{server.name}: {count(rate)} cycles/s, {(cpu_seconds(server) - before) / cycles * 1e6:.1f} us of processor time each")
        return rate

    def warm_up(server: Any) -> None:
        warm_until_level(settings.quick, lambda: rate_of(server, messages // 5))

    with NixieAmqp(settings) as nixie, Rabbit(settings) as rabbit:
        warm_up(rabbit)
        warm_up(nixie)
        before = nixie.io()["write_bytes"]
        ours, peers = pairs(settings, lambda: measure(nixie, long_run), lambda: measure(rabbit, messages))
        written = (nixie.io()["write_bytes"] - before) / (len(ours) * long_run * CYCLE_BYTES)
    disk = probe(settings, CYCLE_BYTES, 1, settings.scaled(512))["mb_per_second"]
    bandwidth = statistics.median(ours) * CYCLE_BYTES / 1e6
    ratios = [a / b for a, b in zip(ours, peers, strict=True)]
    table.add("", "bytes written per payload byte at 16 KiB", f"{written:.2f}", target="<= 1.15", met=written <= 1.15)
    table.add("", f"AMQP cycles of 16 KiB, window {WINDOW}; peer: a quorum queue", f"{count(statistics.median(ours))}/s",
              f"{count(statistics.median(peers))}/s", spread(ratios), ">= 3 x RabbitMQ", statistics.median(ratios) >= 3)
    table.add("", "  their payloads; peer: synced writes of 1 MiB", f"{bandwidth:.0f} MB/s", f"{disk:.0f} MB/s", f"{bandwidth / disk:.2f}",
              "or >= 0.8 x the disk", bandwidth >= 0.8 * disk)


def point_payloads(settings: Any, table: Table) -> None:
    fan_out_line(settings, table)
    cycle_lines(settings, table)
