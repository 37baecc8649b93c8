"""The workload `search` of bench/run: filters on payloads beside grep, and the delay that they cause for a worker."""
import base64
import json
import pathlib
import random
import statistics
import subprocess
import threading
import time
import urllib.parse
from collections.abc import Callable
from typing import Any

from harness import Nixie, Table, Trouble, count, note, spread

LETTERS = 300_000
BATCH = 1000
QUEUE = "orders"
RATIO_MAX = 2
DELAY_MAX_MS = 5
NAMES = ["José Müller", "Ann Smith", "Ole Hansen", "Mei Chen", "Amir Khan"]
ERROR = "no answer from the payment provider"
TRACE = "Traceback (most recent call last):\n" + '  File "/app/orders/worker.py", line 88, in handle\n    charge(order)\n' * 8


def make_order(rng: random.Random, n: int) -> str:
    """About 0.9 KB, as Python's json.dumps writes it."""
    items = [{"sku": f"SKU-{rng.randrange(10**6):06}", "quantity": rng.randrange(1, 9), "cents": rng.randrange(10**4),
              "description": "A product with a fairly ordinary name"} for _ in range(6)]
    customer = {"name": "Åsa Öberg" if n == 1000 else rng.choice(NAMES), "email": f"customer{n}@example.com"}
    return json.dumps({"order": 10**7 + n, "customer": customer, "items": items, "status": "open",
                       "token": base64.b64encode(rng.randbytes(66)).decode()})


def fill(server: Nixie, letters: int, file: pathlib.Path, text_file: pathlib.Path) -> None:
    """For grep, `file` gets the payloads, and `text_file` all that a text search reads."""
    rng = random.Random(1)
    with file.open("w") as out, text_file.open("w") as text_out:
        for start in range(0, letters, BATCH):
            payloads = [make_order(rng, n) for n in range(start, start + BATCH)]
            out.writelines(f"{payload}\n" for payload in payloads)
            text_out.writelines(f"{payload} {ERROR} {TRACE!r}\n" for payload in payloads)
            server.request("POST", f"/queues/{QUEUE}/messages", [{"payload": payload} for payload in payloads])
            claimed = json.loads(server.request("POST", f"/queues/{QUEUE}/claim", {"count": BATCH}))["messages"]
            server.request("POST", f"/queues/{QUEUE}/settle", {"items": [
                {"id": m["id"], "lease": m["lease"], "action": "fail", "permanent": True, "error_class": "Timeout",
                 "error": ERROR, "detail": TRACE} for m in claimed]})


def search(server: Nixie, q: str) -> int:
    return int(json.loads(server.request("GET", "/dead?" + urllib.parse.urlencode({"q": q, "total": "yes", "limit": 1})))["total"])


def search_pages(server: Nixie, q: str) -> int:
    command = [server.settings.build / "nixie", "dead", QUEUE, q, "--server", server.address, "-o", "ndjson"]
    return len(subprocess.run(command, capture_output=True, check=True).stdout.splitlines())


def grep(file: pathlib.Path, text: str) -> int:
    return int(subprocess.run(["grep", "-ci", text, file], capture_output=True, env={"LC_ALL": "C.UTF-8"}).stdout)


def timed(action: Callable[..., int], *arguments: Any) -> tuple[float, int]:
    begin = time.monotonic()
    found = action(*arguments)
    return time.monotonic() - begin, found


def compare(server: Nixie, table: Table, file: pathlib.Path, q: str, text: str, action: Callable[[Nixie, str], int] = search,
            label: str = "") -> None:
    ours, theirs = [], []
    for _ in range(server.settings.pairs + 1):  # the first pair warms both up
        (seconds, found), (peer_seconds, peer_found) = timed(action, server, q), timed(grep, file, text)
        if found != peer_found or found == 0:
            raise Trouble(f"{q} finds {found}, and grep {peer_found}")
        ours.append(seconds)
        theirs.append(peer_seconds)
    ratios = [a / b for a, b in zip(ours[1:], theirs[1:], strict=True)]
    table.add("search", f"`{q}`{label}", f"{statistics.median(ours[1:]):.2f} s", f"{statistics.median(theirs[1:]):.2f} s", spread(ratios),
              f"<= {RATIO_MAX}", statistics.median(ratios) <= RATIO_MAX)


def worker_p99_ms(server: Nixie) -> float:
    result = server.load("cycle", 1, 0, seconds=1 if server.settings.quick else 3, queue="worker")
    return max(float(latency["p99"]) for latency in result["latency_us"].values()) / 1000


def compare_delay(server: Nixie, table: Table, q: str) -> None:
    alone, beside = [], []
    for _ in range(server.settings.pairs):
        alone.append(worker_p99_ms(server))
        stop = threading.Event()

        def search_until(stop: threading.Event = stop) -> None:
            while not stop.is_set():
                search(server, q)

        searcher = threading.Thread(target=search_until)
        searcher.start()
        try:
            beside.append(worker_p99_ms(server))
        finally:
            stop.set()
            searcher.join()
    added = [b - a for a, b in zip(alone, beside, strict=True)]
    table.add("search", f"a worker's p99 beside `{q}`, and alone", f"{statistics.median(beside):.2f} ms",
              f"{statistics.median(alone):.2f} ms", spread(added, "{:+.2f}"), f"< +{DELAY_MAX_MS} ms", statistics.median(added) < DELAY_MAX_MS)


def point_search(settings: Any, table: Table) -> None:
    letters = 2 * BATCH if settings.quick else LETTERS
    with Nixie(settings) as server:
        file, text_file = (pathlib.Path(server.dir).with_suffix(suffix) for suffix in (".ndjson", ".txt"))
        try:
            fill(server, letters, file, text_file)
            note(f"{count(letters)} dead letters of {file.stat().st_size // letters} bytes")
            memory = server.memory()["RssAnon"]
            compare(server, table, file, "payload.order:10001000", "10001000")
            compare(server, table, file, "payload.customer.email:customer1000@*", "customer1000@")
            compare(server, table, text_file, "text:10001000", "10001000")
            compare(server, table, text_file, "text:customer1000@", "customer1000@")
            compare(server, table, text_file, "text:åsa", "u00c5sa")
            compare(server, table, text_file, "text:10001000", "10001000", search_pages, ", page by page with `nixie dead`")
            compare(server, table, file, "payload.status:open", "open", label=", which every letter matches")
            compare_delay(server, table, "text:10001000")
            table.add("search", "growth of resident memory", f"{(server.memory()['RssAnon'] - memory) / 2**20:.0f} MiB")
            server.request("PATCH", f"/queues/{QUEUE}", {"mask": ["payload.token"]})
            compare(server, table, file, "payload.order:10001000", "10001000", label=", in a queue with a mask")
        finally:
            file.unlink(missing_ok=True)
            text_file.unlink(missing_ok=True)
