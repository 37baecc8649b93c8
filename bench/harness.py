"""What the points of bench/run share: servers, load, and the table."""
import contextlib
import http.client
import json
import os
import pathlib
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

PAYLOAD_BYTES = 256
TICKS = os.sysconf("SC_CLK_TCK")
MIB = 1024 * 1024
START_SECONDS_MAX = 300
IDLE_WAIT_SECONDS_MAX = 30

Name = TypeVar("Name")
Outcome = TypeVar("Outcome")


class Trouble(Exception):
    """Ends the run with a message."""


def note(text):
    print(f"  {text}", file=sys.stderr, flush=True)


# -- servers ---------------------------------------------------------------------------------------------


class Server:
    """A server process of its own: in a fresh directory that goes with it, or in one it is given."""

    def __init__(self, settings, directory=None):
        self.settings = settings
        self.is_own = directory is None
        self.dir = directory or tempfile.mkdtemp(prefix=f"{self.name}-", dir=settings.dir)
        self.log = open(pathlib.Path(self.dir).with_suffix(".stderr"), "wb")
        begin = time.monotonic()
        self.process = None
        try:
            self.process = self.start()
        except BaseException:
            self.stop()
            raise
        self.ready_seconds = time.monotonic() - begin
        self.pid = self.process.pid

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def spawn(self, command, stdout):
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=stdout, stderr=self.log,
                                        cwd=self.dir)
        return self.process

    def stop(self):
        if self.process is not None and self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(60)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()
        if self.process is not None and self.process.stdout:
            self.process.stdout.close()
        self.log.close()
        if self.is_own:
            shutil.rmtree(self.dir, ignore_errors=True)
        pathlib.Path(self.log.name).unlink(missing_ok=True)

    def failed(self, what):
        self.log.flush()
        said = pathlib.Path(self.log.name).read_text(errors="replace")[-2000:]
        return Trouble(f"{self.name}: {what}\n{said}")

    # From /proc: processor seconds, bytes by kind, resident memory.

    def cpu_seconds(self):
        fields = pathlib.Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / TICKS

    def io(self):
        lines = pathlib.Path(f"/proc/{self.pid}/io").read_text().splitlines()
        return {name: int(value) for name, value in (line.split(": ") for line in lines)}

    def memory(self):
        """Bytes: VmRSS (all that is resident), RssAnon (its own), VmHWM (the most VmRSS ever was)."""
        lines = pathlib.Path(f"/proc/{self.pid}/status").read_text().splitlines()
        return {line.split(":")[0]: int(line.split()[1]) * 1024 for line in lines
                if line.startswith(("VmRSS", "RssAnon", "VmHWM"))}


class Listening(Server):
    """A server that says `listening http ADDR:PORT` on stdout."""

    def start(self):
        process = self.spawn(self.command(), subprocess.PIPE)
        reader = threading.Timer(START_SECONDS_MAX, process.kill)
        reader.start()
        try:
            for line in process.stdout:
                words = line.decode().split()
                if words[:2] == ["listening", "http"]:
                    self.address = words[2]
                    self.port = int(self.address.rpartition(":")[2])
                    return process
        finally:
            reader.cancel()
        raise self.failed(f"did not start (status {process.wait()})")

    def load(self, mode, connections, messages, queue="bench", **options):
        return load(self, [self.settings.build / "nixie", "bench", queue, "--server", f"http://{self.address}"], mode,
                    connections, messages, **options)

    def warm_up(self):
        warm_until_level(self.settings.quick, lambda: self.load("cycle", 16, 2000, queue="warm-up")["messages_per_second"])


class Nixie(Listening):
    name = "nixie"

    def command(self):
        build = getattr(self.settings, "server_build", self.settings.build)
        return [build / "nixie", "serve", "--http", "127.0.0.1:0", "--amqp", "off", "--data", self.dir,
                *getattr(self.settings, "server_flags", [])]

    def connect(self) -> contextlib.closing[http.client.HTTPConnection]:
        host, _, port = self.address.rpartition(":")
        return contextlib.closing(http.client.HTTPConnection(host, int(port), timeout=60))

    def request(self, method, path, body=None, headers=None, connection=None):
        with contextlib.nullcontext(connection) if connection else self.connect() as used:
            used.request(method, path, body and json.dumps(body), {"Content-Type": "application/json", **(headers or {})})
            reply = used.getresponse()
            text = reply.read().decode()
        if reply.status // 100 != 2:
            raise Trouble(f"{method} {path}: {reply.status} {text[:500]}")
        return text

    def evict_log(self) -> None:
        """Removes the log from the page cache."""
        for path in pathlib.Path(self.dir).glob("segment-*"):
            with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def metrics(self):
        """Every sample by its name, without labels: those that have some are added up."""
        found = {}
        for line in self.request("GET", "/metrics").splitlines():
            if line and not line.startswith("#"):
                name, _, value = line.rpartition(" ")
                name = name.partition("{")[0]
                found[name] = found.get(name, 0) + float(value)
        return found


class Null(Listening):
    name = "null"

    def command(self):
        return [self.settings.build / "bench" / "null_peer"]


class Redis(Server):
    name = "redis"
    settings_given = {"appendonly": "yes", "appendfsync": "always", "save": "", "no-appendfsync-on-rewrite": "no",
                      "auto-aof-rewrite-percentage": "0", "bind": "127.0.0.1", "daemonize": "no"}

    def start(self):
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            self.port = free.getsockname()[1]
        command = ["redis-server", "--port", str(self.port), "--dir", self.dir]
        for name, value in self.settings_given.items():
            command += [f"--{name}", value]
        process = self.spawn(command, self.log)
        while process.poll() is None:
            try:
                with socket.create_connection(("127.0.0.1", self.port), 1) as s:
                    s.sendall(b"PING\r\n")
                    if s.recv(16).startswith(b"+PONG"):
                        return process
            except OSError:
                pass
            time.sleep(0.01)
        raise self.failed("did not start")

    def load(self, mode, connections, messages, **options):
        command = [self.settings.build / "bench" / "redis_peer", "--port", str(self.port)]
        return load(self, command, "enqueue" if mode == "latency" else mode, connections, messages, **options)

    def warm_up(self):
        warm_until_level(self.settings.quick, lambda: self.load("cycle", 16, 2000)["messages_per_second"])


def load(server, command, mode, connections, messages, batch=None, seconds=None, size=PAYLOAD_BYTES, keys=None, first_key=None,
         combined=False):
    """Runs the load generator; what it reports, and the server's share of the processors meanwhile."""
    command = [*command, "--mode", mode, "--connections", str(connections), "--size", str(size), "-o", "json"]
    command += ["--for", str(seconds)] if seconds else ["--messages", str(messages)]
    if batch:
        command += ["--batch", str(batch)]
    if keys:
        command += ["--keys", str(keys), "--first-key", str(first_key or 0)]
    if combined:
        command += ["--combined"]
    cpu, io = server.cpu_seconds(), server.io()
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode != 0:
        raise server.failed(f"{mode} with {connections} connections: {done.stderr.strip()}")
    result = json.loads(done.stdout)
    result["server_cpu_seconds"] = server.cpu_seconds() - cpu
    result["disk_bytes"] = server.io()["write_bytes"] - io["write_bytes"]
    return result


def run_cycles(build: pathlib.Path, protocol: str, port: int | str, **options: object) -> dict[str, Any]:
    """Runs the generator bench/cycles and returns its report."""
    command = [str(build / "bench/cycles"), protocol, str(port)]
    for name, value in options.items():
        command += [f"--{name}", str(value)]
    done = subprocess.run(command, capture_output=True, text=True, errors="replace")
    if done.returncode != 0:
        raise Trouble(f"{' '.join(command)}: {done.stderr.strip() or f'status {done.returncode}'}")
    return json.loads(done.stdout)


def probe(settings, payload, count, mib):
    """What the disk does by itself, in a file allocated as the log allocates its own."""
    command = [settings.build / "bench" / "fsync_probe", "--dir", settings.dir, "--bytes", str(payload), "--count", str(count),
               "--mib", str(mib)]
    return json.loads(subprocess.run(command, check=True, capture_output=True, text=True).stdout)


def settle_down(server, seconds_max=20):
    """Until the process uses next to no processor time."""
    for _ in range(5 * seconds_max):
        before = server.cpu_seconds()
        time.sleep(0.2)
        if server.cpu_seconds() - before < 0.01:
            return


def process_cpu_seconds(pid: int) -> float:
    """Reads the process's CPU clock, since the ticks of /proc are too coarse for short intervals."""
    return time.clock_gettime(~pid << 3 | 2)


def disk_busy_seconds() -> float:
    """The time for which the block devices have had requests in progress, including discards."""
    return sum(int(line.split()[12]) for line in pathlib.Path("/proc/diskstats").read_text().splitlines()) / 1000


def wait_until_idle(peer: Any) -> None:
    """Waits for the work that earlier runs left behind: the peer's background tasks, dirty pages, and discards of deleted files."""
    interval = 0.25
    deadline = time.monotonic() + IDLE_WAIT_SECONDS_MAX
    while time.monotonic() < deadline:
        os.sync()
        cpu, disk = peer.cpu_seconds(), disk_busy_seconds()
        time.sleep(interval)
        if max(peer.cpu_seconds() - cpu, disk_busy_seconds() - disk) < interval / 10:
            return
    note(f"warning: the disk or {peer.name} is still busy after {IDLE_WAIT_SECONDS_MAX} s, which disturbs the next run")


# -- the table -------------------------------------------------------------------------------------------


def spread(values, form="{:.2f}"):
    """The median, and in brackets the smallest and the largest."""
    middle = form.format(statistics.median(values))
    if len(values) == 1:
        return middle
    return f"{middle} ({form.format(min(values))} to {form.format(max(values))})"


def count(value):
    return f"{value:,.0f}"


class Table:
    """Prints each row as Markdown at once, so that an interrupted run keeps its results."""

    def __init__(self):
        self.has_header = False

    def add(self, point, line, ours, peer="", ratio="", target="", met=None):
        """`met` is None for what is there to explain the other lines."""
        if not self.has_header:
            print("\n| Point | Measure | Nixie | Peer | Ratio | Target | Met |\n| --- | --- | --: | --: | --: | --- | --- |")
            self.has_header = True
        print("|", " | ".join([point, line, ours, peer, ratio, target, {None: "", True: "yes", False: "NO"}[met]]), "|", flush=True)

    def add_rates(self, point, line, ours, peers, least):
        ratios = [a / b for a, b in zip(ours, peers)]
        self.add(point, line, f"{count(statistics.median(ours))}/s", f"{count(statistics.median(peers))}/s",
                 spread(ratios), f">= {least:g} x Redis" if least else "",
                 statistics.median(ratios) >= least if least else None)


def pairs(settings, run_ours, run_peer):
    """Both, alternately, each time in the other order; two lists of what came."""
    ours, peers = [], []
    for i in range(settings.pairs):
        for run, results in [(run_ours, ours), (run_peer, peers)][:: 1 if i % 2 == 0 else -1]:
            results.append(run())
    return ours, peers


def rounds(settings: Any, runs: Mapping[Name, Callable[[], Outcome]]) -> dict[Name, list[Outcome]]:
    """Like `pairs`, for any number of runs."""
    results: dict[Name, list[Outcome]] = {name: [] for name in runs}
    for i in range(settings.pairs):
        for name in list(runs)[::-1 if i % 2 else 1]:
            results[name].append(runs[name]())
    return results


def warm_until_level(quick: bool, measure: Callable[[], float], seconds_min: float = 0) -> None:
    """Repeats `measure`, which returns a rate, until the last two rounds are at most 5 % faster than the two before them."""
    earliest_end = time.monotonic() + seconds_min
    found = [measure()]
    while not quick and (len(found) < 4 or time.monotonic() < earliest_end or sum(found[-2:]) > 1.05 * sum(found[-4:-2])):
        found.append(measure())
    note("warm-up: " + " ".join(count(rate) for rate in found))


def on_fresh(settings, kind, mode, connections, messages, **options):
    """One run on a server that was started for it."""
    with kind(settings) as server:
        server.warm_up()
        result = server.load(mode, connections, messages, **options)
        cpu = result["server_cpu_seconds"] / result["requests"] * 1e6
        generator = result["generator_cpu_seconds"] / result["requests"] * 1e6
        note(f"{kind.name} {mode} x{connections}: {count(result['messages_per_second'])} messages/s; "
             f"processor time a request: server {cpu:.1f} us, generator {generator:.1f} us")
        return result


def rates(results):
    return [r["messages_per_second"] for r in results]
