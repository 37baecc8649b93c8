"""Webhook push: its rate beside wrk against one nginx, and the delay that hanging endpoints add to a healthy one."""
import base64
import contextlib
import json
import pathlib
import re
import socket
import statistics
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from harness import PAYLOAD_BYTES, Nixie, Table, note, pairs, spread

HANGING = 100
SECRET = "whsec_" + base64.b64encode(bytes(32)).decode()
NGINX = """daemon off; master_process off; pid nginx.pid;
events {{ worker_connections 1000; }}
http {{
    access_log off; keepalive_requests 100000000;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    server {{ listen 127.0.0.1:{port}; return 204; }}
}}
"""


class Pusher(Nixie):
    def command(self) -> list[Any]:
        return [*super().command(), "--push-allow", "127.0.0.1"]

    def push(self, queue: str, port: int, connections: int = 8) -> None:
        push = {"url": f"http://127.0.0.1:{port}/", "secrets": [SECRET], "timeout_seconds": 600}
        self.request("PUT", f"/queues/{queue}", {"push": push, "max_processing": connections})

    def enqueue(self, queue: str, count: int) -> None:
        self.request("POST", f"/queues/{queue}/messages", [{"payload": "x" * PAYLOAD_BYTES}] * count)

    def wait_for(self, queue: str, succeeded: int, pause: float) -> None:
        deadline = time.monotonic() + 300
        while json.loads(self.request("GET", f"/queues/{queue}"))["conservation"]["succeeded_total"] < succeeded:
            if time.monotonic() > deadline:
                raise self.failed("did not deliver its messages")
            time.sleep(pause)


@contextlib.contextmanager
def nginx(folder: pathlib.Path) -> Iterator[int]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    (folder / "nginx.conf").write_text(NGINX.format(port=port))
    with subprocess.Popen(["/usr/sbin/nginx", "-p", folder, "-c", "nginx.conf", "-e", "stderr"]) as process:
        try:
            while process.poll() is None and not (folder / "nginx.pid").exists():
                time.sleep(0.01)
            yield port
        finally:
            process.terminate()


def compare_rates(settings: Any, table: Table, port: int, connections: int) -> None:
    def ours() -> float:
        batches: int = max(1, settings.scaled(200000) // 1000)
        with Pusher(settings) as server:
            for _ in range(batches):
                server.enqueue("q", 1000)
            began, cpu = time.monotonic(), server.cpu_seconds()
            server.push("q", port, connections)
            server.wait_for("q", batches * 1000, 0.02)
            note(f"push: {(server.cpu_seconds() - cpu) / batches * 1000:.1f} us of CPU time per message")
            return batches * 1000 / (time.monotonic() - began)

    def wrk() -> float:
        script = pathlib.Path(settings.dir) / "post.lua"
        script.write_text(f'wrk.method = "POST"\nwrk.body = string.rep("x", {PAYLOAD_BYTES})\n')
        command = ["wrk", "-t1", f"-c{connections}", f"-d{1 if settings.quick else 4}", f"-s{script}", f"http://127.0.0.1:{port}/"]
        return float(re.findall(r"Requests/sec:\s*(\S+)", subprocess.check_output(command, text=True))[0])

    rates, peers = pairs(settings, ours, wrk)
    ratios = [a / b for a, b in zip(rates, peers, strict=True)]
    table.add("push", f"{connections} connections, signed and durable; peer: wrk", f"{statistics.median(rates):,.0f}/s",
              f"{statistics.median(peers):,.0f}/s", spread(ratios), ">= 0.5", statistics.median(ratios) >= 0.5)


def p99_delay_ms(settings: Any, port: int, hanging: int) -> float:
    with Pusher(settings) as server, socket.create_server(("127.0.0.1", 0), backlog=4096) as silent:
        for i in range(hanging):
            server.push(f"hanging{i}", silent.getsockname()[1])
            server.enqueue(f"hanging{i}", 16)
        server.push("healthy", port)
        delays = []
        for i in range(settings.scaled(1000)):
            began = time.monotonic()
            server.enqueue("healthy", 1)
            server.wait_for("healthy", i + 1, 0)
            delays.append(1000 * (time.monotonic() - began))
    return statistics.quantiles(delays, n=100, method="inclusive")[-1]


def point_push(settings: Any, table: Table) -> None:
    with nginx(pathlib.Path(settings.dir).resolve()) as port:
        for connections in (64, 256):
            compare_rates(settings, table, port, connections)
        loaded, idle = p99_delay_ms(settings, port, HANGING), p99_delay_ms(settings, port, 0)
    table.add("push", f"enqueue to success, p99, with {HANGING} hanging endpoints; peer: with none", f"{loaded:.1f} ms", f"{idle:.1f} ms",
              f"{loaded - idle:+.1f} ms", "< 50 ms", loaded - idle < 50)
