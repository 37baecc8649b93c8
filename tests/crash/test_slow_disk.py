"""Work that rewrites a backlog waits for a slow disk instead of buffering the backlog in memory."""
import pathlib
import re

import pytest

from lib.client import Client, at
from lib.observe import eventually, metric
from lib.preload import preload

BACKLOG_MB = 100


def fill(queue, megabytes):
    for _ in range(megabytes):
        queue.batch([{"payload": "x" * 250_000}] * 4)


def peak_mb(server):
    return int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{server.process.pid}/status").read_text())[1]) / 1000


def compact(client, switch):
    fill(client.queue("obsolete"), BACKLOG_MB + 10)
    switch.touch()
    client.queue("obsolete").delete(discard=True)
    eventually(lambda: client.queue("new").enqueue() and metric(client, "nixie_log_cleaned_bytes_total") > BACKLOG_MB * 1e6)


def seek(client, switch):
    queue = client.queue("backlog")
    while messages := queue.claim_many(4):
        queue.settle([{"id": m["id"], "action": "succeed"} for m in messages])
    switch.touch()
    assert client.post(queue.path + "/seek", {"time": at(0)}).json["restored"] == 4 * BACKLOG_MB


@pytest.mark.parametrize("rewrite", [compact, seek])
def test_memory_is_bounded(start, tmp_path, rewrite):
    switch = tmp_path / "slow"
    env = {**preload("slow_disk"), "SLOW_DISK": str(switch), "SLOW_DISK_MB_PER_SECOND": "50"}
    env["ASAN_OPTIONS"] += ":quarantine_size_mb=1"
    server = start(env=env)
    client = Client(server, now=at(0))
    fill(client.queue("backlog"), BACKLOG_MB)
    before = peak_mb(server)
    rewrite(client, switch)
    assert peak_mb(server) - before < BACKLOG_MB / 2
