"""Pub/Sub cycles over gRPC, beside Google's emulator and beside Nixie's own AMQP."""
import itertools
import json
import pathlib
import shutil
import socket
import statistics
import time
from typing import Any

from amqp import ROOT, NixieAmqp, compile_one, run
from harness import PAYLOAD_BYTES, START_SECONDS_MAX, Server, Table, Trouble, count, note, pairs, spread, warm_until_level

WINDOW = 512
BATCH = 64
# The emulator sends at most 2,000 messages per second on a stream, so it takes many streams to keep it busy.
# Batch size, streams, and the messages of a run for Nixie and for the emulator:
EMULATOR_LINES = ((BATCH, 64, 300000, 100000), (1, 64, 100000, 15000), (BATCH, 1, 300000, 3000))
names = itertools.count()


def emulator_jar() -> pathlib.Path:
    gcloud = shutil.which("gcloud")
    jars = sorted(pathlib.Path(gcloud).resolve().parents[1].glob("platform/pubsub-emulator/lib/*.jar")) if gcloud else []
    if not jars:
        raise Trouble("Google's emulator is missing: install the Google Cloud CLI and its component pubsub-emulator")
    return jars[-1]


class Emulator(Server):
    name = "emulator"

    def start(self) -> Any:
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        self.address = f"127.0.0.1:{port}"
        process = self.spawn(["java", "-Xmx2g", "-jar", emulator_jar(), "--host=127.0.0.1", f"--port={port}"], self.log)
        deadline = time.monotonic() + START_SECONDS_MAX
        while b"Server started" not in pathlib.Path(self.log.name).read_bytes():
            if process.poll() is not None or time.monotonic() > deadline:
                raise self.failed("did not start")
            time.sleep(0.05)
        return process

    def stop(self) -> None:
        """It has nothing to save, and may ignore SIGTERM under load."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()
        super().stop()


def pubsub_rate(settings: Any, server: Any, messages: int, batch: int, streams: int = 1) -> float:
    program = settings.build / "bench/pubsub_load"
    cpu = server.cpu_seconds()
    port = server.address.rpartition(":")[2]
    result = json.loads(run(program, port, f"cycles{next(names)}", messages, PAYLOAD_BYTES, WINDOW, batch, streams))
    note(f"{server.name}, batch size {batch}, stream count {streams}: {count(result['messages_per_second'])} cycles/s, "
         f"{(server.cpu_seconds() - cpu) / messages * 1e6:.1f} us of CPU time each; the client was {result['generator_busy']:.0%} busy")
    return float(result["messages_per_second"])


def amqp_rate(settings: Any, server: Any, messages: int) -> float:
    output = run(compile_one(settings, ROOT / "bench/amqp_cycle.c"), server.amqp_port, "cycles", "quorum", messages, PAYLOAD_BYTES, WINDOW)
    return float(output.rpartition(" cycles/s")[0].split()[-1])


def add_line(table: Table, line: str, rates: tuple[list[float], list[float]], target: float) -> None:
    ours, peers = rates
    ratios = [a / b for a, b in zip(ours, peers, strict=True)]
    table.add("pubsub", line, f"{count(statistics.median(ours))}/s", f"{count(statistics.median(peers))}/s", spread(ratios),
              f">= {target:g}", statistics.median(ratios) >= target)


def compare_with_emulator(settings: Any, table: Table, nixie: Any, emulator: Emulator, line: tuple[int, int, int, int]) -> None:
    batch, streams, messages, peer_messages = line

    def peer() -> float:
        return pubsub_rate(settings, emulator, settings.scaled(peer_messages), batch, streams)

    warm_until_level(settings.quick, peer)
    rates = pairs(settings, lambda: pubsub_rate(settings, nixie, settings.scaled(messages), batch, streams), peer)
    add_line(table, f"cycles, batch size {batch}, stream count {streams}; peer: Google's emulator, in memory", rates, 5)


def point_pubsub(settings: Any, table: Table) -> None:
    messages = settings.scaled(300000)
    with NixieAmqp(settings) as nixie:
        warm_until_level(settings.quick, lambda: pubsub_rate(settings, nixie, messages // 5, BATCH))
        rates = pairs(settings, lambda: pubsub_rate(settings, nixie, messages, BATCH), lambda: amqp_rate(settings, nixie, messages))
        add_line(table, f"cycles, batch size {BATCH}, stream count 1; peer: Nixie's AMQP", rates, 0.5)
        with Emulator(settings) as emulator:
            for line in EMULATOR_LINES:
                compare_with_emulator(settings, table, nixie, emulator, line)
