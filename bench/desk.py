"""The point desk of bench/run: how long a browser waits for each screen, and a worker beside it."""
import http.client
import json
import pathlib
import statistics
import subprocess
import threading
import time

from acts import at_work
from dead_letters import dead
from harness import Nixie, Trouble, count, note, settle_down

ROOT = pathlib.Path(__file__).resolve().parent.parent
SCREEN_MS_MAX, CYCLE_MS_MAX, WIRE_BYTES_MAX = 200, 10, 150000
# Queues, causes in each, letters in each: a few queues have most letters, and one cause has a million.
SHAPE = [(100, 31, 71000), (1, 1, 1001000), (1899, 1, 1000)]
READY = 2000  # messages that wait in the first queue


def fill(server):
    """10 million letters in 5,000 causes and 2,000 queues; with --quick a twentieth of the letters."""
    part, batch = (20, 50) if server.settings.quick else (1, 500)
    begin, total, number = time.monotonic(), 0, 0
    for queues, causes, letters in SHAPE:
        each = letters // part
        for _ in range(queues):
            queue, number = f"desk-{number}", number + 1
            server.request("PUT", f"/queues/{queue}", {"max_retries": 1})
            server.load("batch-enqueue", 4, each, queue=queue, batch=batch)
            dead(server, "kill", queue=queue, messages=each, batch=batch, hold=min(each, 20000), connections=4, causes=causes, detail=600, version="1.0")
        total += queues * each
    server.load("batch-enqueue", 4, READY, queue="desk-0", batch=500)
    settle_down(server)
    note(f"{count(total)} letters died in {time.monotonic() - begin:.0f} s")


class Beside:
    """A worker that goes on while others look: how long each of its cycles takes, and how long the server's first thread was at work meanwhile."""

    def __init__(self, server):
        host, _, port = server.address.rpartition(":")
        self.connection = http.client.HTTPConnection(host, int(port), timeout=60)
        self.pid, self.is_over = server.pid, False
        self.cycles_ms, self.work_ms = [], []
        self.thread = threading.Thread(target=self.work)

    def ask(self, verb, body):
        self.connection.request("POST", f"/queues/beside/{verb}", json.dumps(body))
        return json.loads(self.connection.getresponse().read())

    def work(self):
        while not self.is_over:
            work, begin = at_work(self.pid), time.monotonic()
            self.ask("messages", {"payload": "x"})
            [message] = self.ask("claim", {"count": 1})["messages"]
            self.ask("settle", {"items": [{"id": message["id"], "lease": message["lease"], "action": "succeed"}]})
            self.cycles_ms.append((time.monotonic() - begin) * 1000)
            self.work_ms.append(at_work(self.pid) - work)
            time.sleep(0.002)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_over = True
        self.thread.join()


def screens(server, addresses, search):
    """Returns each screen's elapsed and CPU milliseconds, the worker that ran meanwhile, and the duration of the search in seconds."""
    command = ["nice", "-n", "19", "node", ROOT / "tests/desk/times.mjs", f"http://{server.address}", json.dumps({"addresses": addresses, "search": search})]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as browser:
        begun = browser.stdout.readline()
        with Beside(server) as beside:
            found = browser.stdout.readline()
        search_ms = browser.stdout.read()
    if browser.returncode != 0:
        raise server.failed(f"the desk: {begun}{found[-2000:]}")
    return json.loads(found), beside, float(search_ms) / 1000


def first(server, path, name):
    return json.loads(server.request("GET", path))[name][0]


def measure(server, table):
    newest, largest = (first(server, f"/groups?limit=1&sort={sort}", "groups")["key"] for sort in ("last_seen", "count"))
    letter = first(server, "/dead?limit=1", "letters")["id"]
    addresses = {"overview": "#/", "causes": "#/causes", "a cause": f"#/cause/{newest}", "a cause of a million": f"#/cause/{largest}",
                 "its redrive dialog": f"#/cause/{largest}?do=redrive", "all letters": "#/letters", "letters of a queue": "#/letters?q=queue:desk-7",
                 "letters by payload": "#/letters?q=payload.a:1", "a letter": f"#/letter/{letter}", "redrives": "#/redrives", "queues": "#/queues",
                 "a queue": "#/queue/desk-0", "activity": "#/activity", "doctor": "#/doctor", "search": f"#/search?q={letter}",
                 "workers": "#/workers", "topics": "#/topics", "server": "#/server"}
    with Beside(server) as alone:
        time.sleep(10)
    found, beside, search_seconds = screens(server, list(addresses.values()), f"#/letters?q=group:{largest}+text:no-such-text")
    searched = json.loads(server.request("GET", f"/groups/{largest}"))["count"]
    table.add("", f"the desk, full payload search of {count(searched)} letters", f"{count(round(searched / search_seconds))} per second", "", "")
    for name, (ms, work_ms) in zip(addresses, found):
        table.add("13", f"the desk, {name}", f"{ms:.0f} ms, {work_ms:.0f} ms of work", "", "", f"<= {SCREEN_MS_MAX} ms", ms <= SCREEN_MS_MAX)
    for what, of in (("median", statistics.median), ("99th of 100", lambda ms: statistics.quantiles(ms, n=100)[98])):
        more = of(beside.cycles_ms) - of(alone.cycles_ms)
        table.add("", f"  a worker's cycle beside that, {what}: longer by", f"{more:.1f} ms", f"{of(alone.cycles_ms):.1f} ms", "", f"<= {CYCLE_MS_MAX} ms", more <= CYCLE_MS_MAX)
    table.add("", "  the slowest cycle", f"{max(beside.cycles_ms):.1f} ms", f"{max(alone.cycles_ms):.1f} ms", "")
    table.add("", "  the most work of the server in one cycle", f"{max(beside.work_ms):.1f} ms", f"{max(alone.work_ms):.1f} ms", "")


def point_desk(settings, table):
    if not (ROOT / "tests/desk/node_modules").exists():
        raise Trouble("tests/desk has no packages: make lint installs them")
    kept = settings.keep
    is_there = kept is not None and kept.exists()
    if kept is not None:
        kept.mkdir(parents=True, exist_ok=True)
    with Nixie(settings, kept) as server:
        if not is_there:
            fill(server)
        measure(server, table)
