"""The point `cold`: a worker's latency while dead letters are redriven from a network volume (tests/lib/cold_disk.c)."""
import concurrent.futures
import json
import time
from typing import Any

from harness import Nixie, Table, Trouble, count, settle_down

READ_US = 1500
LETTERS = 20000
BATCH = 100
P99_MS_MAX = 20
REDRIVE_SECONDS_MAX = 300


class ColdNixie(Nixie):
    def command(self) -> list[Any]:
        library = self.settings.build / "cold_disk.so"
        if not library.exists():
            raise Trouble(f"{library} is missing: run make optimized")
        return ["env", f"LD_PRELOAD={library}", f"COLD_DISK_US={READ_US}", *super().command()]

    def call(self, method: str, path: str, body: object = None) -> Any:
        return json.loads(self.request(method, path, body))


def store_cold_letters(server: ColdNixie, batches: int) -> None:
    """Each letter of 1 KB is followed by 24 KB that stay in the log, so that it needs a read of its own."""
    pair = [{"payload": "x" * 1000}, {"payload": "y" * 24000, "delay_seconds": 3600}]
    for _ in range(batches):
        server.call("POST", "/queues/old/messages", pair * BATCH)
        messages = server.call("POST", "/queues/old/claim", {"count": BATCH})["messages"]
        server.call("POST", "/queues/old/settle", {"items": [{"id": m["id"], "action": "fail", "permanent": True} for m in messages]})
    settle_down(server)
    server.evict_log()


def redrive(server: ColdNixie, letters: int) -> float:
    """Returns letters per second."""
    begin = time.monotonic()
    job = server.call("POST", "/redrives", {"queue": "old", "all": True, "sample": 0})
    while server.call("GET", f"/redrives/{job['id']}")["sent"] < letters:
        if time.monotonic() - begin > REDRIVE_SECONDS_MAX:
            raise Trouble("the redrive did not finish")
        time.sleep(0.05)
    return letters / (time.monotonic() - begin)


def cycle(server: ColdNixie) -> list[float]:
    """Returns the milliseconds of an enqueue, a claim and a success."""
    waits = []

    def post(path: str, body: object) -> Any:
        begin = time.monotonic()
        reply = server.call("POST", f"/queues/live/{path}", body)
        waits.append((time.monotonic() - begin) * 1000)
        return reply

    post("messages", {"payload": "x" * 256})
    post(f"messages/{post('claim', None)['message']['id']}/succeed", None)
    return waits


def point_cold(settings: Any, table: Table) -> None:
    batches = max(1, settings.scaled(LETTERS) // BATCH)
    with ColdNixie(settings) as server, concurrent.futures.ThreadPoolExecutor() as pool:
        store_cold_letters(server, batches)
        read_before = server.io()["read_bytes"]
        rate = pool.submit(redrive, server, batches * BATCH)
        waits = cycle(server)
        while not rate.done():
            waits += cycle(server)
        if server.io()["read_bytes"] == read_before:
            raise Trouble("the letters stayed in the page cache")
        p99 = sorted(waits)[len(waits) * 99 // 100]
        table.add("cold", f"redrive of {count(batches * BATCH)} uncached letters", f"{count(rate.result())}/s")
        table.add("cold", "a worker's wait meanwhile: p99 (maximum)", f"{p99:.1f} ms ({max(waits):.1f} ms)", "", "",
                  f"< {P99_MS_MAX} ms", p99 < P99_MS_MAX)
