"""Amazon SQS beside ElasticMQ: whole cycles, and what they cost in processor time and memory."""
import os
import pathlib
import re
import shutil
import socket
import statistics
import subprocess
import time

from harness import MIB, START_SECONDS_MAX, Nixie, Server, Trouble, count, load, note, pairs, spread, warm_until_level

ROOT = pathlib.Path(__file__).resolve().parent.parent
LOAD = ROOT / "build/bench/sqs_load"
POM = ROOT / "bench/elasticmq.xml"
VERSION = re.search(r"elasticmq-server.*?<version>(.*?)<", POM.read_text(), re.S).group(1)
JARS = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / f"nixie/elasticmq-{VERSION}"

HEAP = "512m"
CONFIG = """
include classpath("application.conf")
pekko.loglevel = "WARNING"
rest-sqs {{ bind-hostname = "127.0.0.1", bind-port = {port} }}
"""


def fetch_jars():
    """From Maven Central, once."""
    if JARS.exists():
        return
    if shutil.which("mvn") is None:
        raise Trouble(f"no ElasticMQ in {JARS}, and no Maven to fetch it: install Debian's package maven")
    note(f"fetching ElasticMQ {VERSION} from Maven Central")
    part = JARS.with_suffix(".part")
    done = subprocess.run(["mvn", "-q", "-B", "-f", POM, "dependency:copy-dependencies", f"-DoutputDirectory={part}"],
                          capture_output=True, text=True)
    if done.returncode != 0:
        raise Trouble(f"Maven does not find ElasticMQ:\n{done.stdout[-2000:]}")
    part.rename(JARS)


class ElasticMq(Server):
    """Keeps its messages in memory, as it comes."""

    name = "elasticmq"

    def start(self):
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            self.port = free.getsockname()[1]
        config = pathlib.Path(self.dir) / "elasticmq.conf"
        config.write_text(CONFIG.format(port=self.port))
        process = self.spawn(["java", f"-Xms{HEAP}", f"-Xmx{HEAP}", f"-Dconfig.file={config}", "-cp", f"{JARS}/*",
                              "org.elasticmq.server.Main"], self.log)
        deadline = time.monotonic() + START_SECONDS_MAX
        while process.poll() is None and time.monotonic() < deadline:
            try:
                socket.create_connection(("127.0.0.1", self.port), 1).close()
                return process
            except OSError:
                time.sleep(0.1)
        raise self.failed("did not start")


def sqs_load(server, mode, connections, messages=None, **options):
    port = str(server.port) if isinstance(server, ElasticMq) else server.address.rpartition(":")[2]
    return load(server, [LOAD, "--port", port], mode, connections, messages, **options)


def warm_up(settings, server):
    """The JVM keeps compiling for over two minutes, with plateaus, so it gets at least 150 s."""
    seconds, rounds_min = (5, 15) if isinstance(server, ElasticMq) else (1, 4)

    def measure() -> float:
        sqs_load(server, "batch-cycle", 16, None, seconds=seconds, batch=10)
        return sqs_load(server, "cycle", 16, None, seconds=seconds)["messages_per_second"]

    warm_until_level(settings.quick, measure, rounds_min)


def cycles_line(settings, table, servers, connections, batch):
    mode = "batch-cycle" if batch > 1 else "cycle"

    def measure(server):
        found = sqs_load(server, mode, connections, seconds=1 if settings.quick else 3, batch=batch)
        found["cpu_us"] = found["server_cpu_seconds"] / found["messages"] * 1e6
        note(f"{server.name}, {connections} connections, {batch} a request: {count(found['messages_per_second'])} cycles/s, "
             f"{found['cpu_us']:.1f} us of processor time a message; generator "
             f"{found['generator_cpu_seconds'] / found['messages'] * 1e6:.1f} us")
        return found["messages_per_second"], found["cpu_us"]

    ours, peers = pairs(settings, lambda: measure(servers[0]), lambda: measure(servers[1]))
    rates, cpu = ([statistics.median(run[i] for run in runs) for runs in (ours, peers)] for i in (0, 1))
    ratios = [a[0] / b[0] for a, b in zip(ours, peers)]
    what = "one by one" if batch == 1 else "in tens"
    table.add("10", f"{connections} connections, cycles {what}; peer: ElasticMQ, in memory", f"{count(rates[0])}/s", f"{count(rates[1])}/s",
              spread(ratios), ">= 5 x", statistics.median(ratios) >= 5)
    table.add("", "  processor time of the server a message; ratio: how many times less", f"{cpu[0]:.1f} us", f"{cpu[1]:.1f} us",
              spread([b[1] / a[1] if a[1] else float("inf") for a, b in zip(ours, peers)]))


def point_sqs(settings, table):
    fetch_jars()
    print(f"ElasticMQ {VERSION}, Java with a heap of {HEAP}", flush=True)
    with Nixie(settings) as ours, ElasticMq(settings) as peer:
        for server in (ours, peer):
            warm_up(settings, server)
        for batch in (1, 10):
            for connections in (16, 64):
                cycles_line(settings, table, (ours, peer), connections, batch)
        memory = [server.memory()["VmRSS"] for server in (ours, peer)]
    table.add("10", "resident memory after that", *(f"{m / MIB:.0f} MiB" for m in memory), f"{memory[0] / memory[1]:.2f}")
