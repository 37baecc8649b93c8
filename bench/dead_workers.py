"""The cost of idle workers for the server, and the times until a killed worker's job runs again and until a crash loop pages.

All settings are the defaults.
"""
import contextlib
import http.server
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

from harness import Nixie, Table, Trouble, process_cpu_seconds
from python_worker import ROOT

IDLE_WORKERS = 1000
IDLE_SECONDS = 40
# Each worker has its own connections and name. Their starts are spread over a poll's duration, so that no two polls end together.
IDLE = """
import sys, threading, time, nixie
count = int(sys.argv[2])
for number in range(count):
    worker = nixie.Worker("idle", print, client=nixie.Client(sys.argv[1]), name=f"worker-{number}")
    threading.Thread(target=worker.run).start()
    time.sleep(10 / count)
print(flush=True)
"""
HANGING = """
import sys, time, nixie
nixie.Worker("jobs", lambda message: (print(flush=True), time.sleep(3600)), client=nixie.Client(sys.argv[1])).run()
"""
CRASHING = """
import os, sys, nixie
nixie.Worker("jobs", lambda message: os._exit(1), client=nixie.Client(sys.argv[1])).run()
"""
RESTART_SECONDS = 5
PAGE_SECONDS_MAX = 600
ENVIRONMENT = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "clients/nixie-queue")}


class AlertingNixie(Nixie):
    def command(self) -> list[Any]:
        return [*super().command(), "--alerts-private"]


@contextlib.contextmanager
def running(program: str, *arguments: str) -> Iterator[None]:
    """Waits for the program's first line, and kills it at the end."""
    with subprocess.Popen([sys.executable, "-c", program, *arguments], stdout=subprocess.PIPE, env=ENVIRONMENT) as process:
        try:
            if not (process.stdout and process.stdout.readline()):
                raise Trouble("the worker did not start")
            yield
        finally:
            process.kill()


def seconds_until_page(settings: Any) -> float:
    """Each job kills the worker, which a supervisor restarts."""
    paged = threading.Event()

    class Pager(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            paged.set()
            self.send_response_only(204)
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", 0), Pager) as pager, AlertingNixie(settings) as server:
        threading.Thread(target=pager.handle_request, daemon=True).start()
        server.request("PUT", "/queues/jobs", {"alerts": [{"kind": "unhealthy", "url": f"http://127.0.0.1:{pager.server_port}/"}]})
        server.request("POST", "/queues/jobs/messages", [{"payload": "x"}] * 50)
        begin = time.monotonic()
        while time.monotonic() - begin < PAGE_SECONDS_MAX:
            subprocess.run([sys.executable, "-c", CRASHING, server.address], env=ENVIRONMENT, timeout=PAGE_SECONDS_MAX)
            if paged.wait(RESTART_SECONDS):
                return time.monotonic() - begin
    raise Trouble("the crash loop did not page")


def point_dead_workers(settings: Any, table: Table) -> None:
    workers, seconds = settings.scaled(IDLE_WORKERS), 2 if settings.quick else IDLE_SECONDS
    with Nixie(settings) as server, running(IDLE, server.address, str(workers)):
        cpu, begin = process_cpu_seconds(server.process.pid), time.monotonic()
        time.sleep(seconds)
        percent = 100 * (process_cpu_seconds(server.process.pid) - cpu) / (time.monotonic() - begin)
        if server.metrics()["nixie_presence_connections"] != workers:
            raise Trouble("not all workers are connected")
        table.add("dead-workers", f"server's CPU with {workers} idle workers", f"{percent:.2f}%", target="< 1%", met=percent < 1)
    with Nixie(settings) as server:
        server.request("POST", "/queues/jobs/messages", {"payload": "x"})
        with running(HANGING, server.address):
            killed_at = time.monotonic()
        with running(HANGING, server.address):
            took = time.monotonic() - killed_at
        table.add("dead-workers", "from a kill until the job runs again", f"{took:.1f} s", target="<= 30 s", met=took <= 30)
    took = seconds_until_page(settings)
    table.add("dead-workers", "from the start of a crash loop until its page", f"{took:.0f} s", target="<= 120 s", met=took <= 120)
