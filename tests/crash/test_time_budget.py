"""The budget of a loop iteration covers decompression, which a message's stored size does not reveal."""
import base64
import gzip

import pytest

from lib.client import Client
from lib.cold import ColdServer
from lib.observe import eventually
from lib.preload import preload

COUNT = 30
STREAMS_MAX = 20  # a message may be opened several times, and a plan shows its examples together
PAYLOAD = base64.b64encode(gzip.compress(b'{"secret": "hidden", "n": 7, "text": "%s"}' % (b"x" * 1_000_000))).decode()
EXPIRE = {"items": [{"id": n + 1, "action": "extend", "lease_seconds": 1} for n in range(COUNT)]}
PATCH = {"queue": "q", "all": True, "patch": [{"op": "set", "path": "payload.n", "value": 8}]}


@pytest.mark.parametrize(("state", "method", "path", "body"), [
    ("dead", "GET", "/dead?limit=100", None),
    ("dead", "GET", "/queues/q/messages?limit=100", None),
    ("dead", "POST", "/queues/q/regroup", {}),
    ("dead", "POST", "/discards", {"queue": "q", "filter": "payload.n:7", "why": "other"}),
    ("dead", "POST", "/redrives", PATCH),
    ("dead", "POST", "/redrives", {**PATCH, "dry_run": True}),
    ("ready", "POST", "/queues/q/cancel", {"filter": "payload.n:8"}),
    ("ready", "POST", "/queues/q/cancel", {"filter": "payload.n:7", "dry_run": True}),
    ("held", "POST", "/queues/q/settle", EXPIRE),
])
def test_an_iteration_decompresses_few_payloads(start, tmp_path, state, method, path, body):
    log = tmp_path / "streams"
    log.touch()
    client = Client(start(env={**preload("count_inflate"), "COUNT_INFLATE_LOG": str(log)}, test_clock=False))
    queue = client.queue("q")
    queue.batch([{"payload_base64": PAYLOAD, "max_retries": 1}] * COUNT)
    held = [queue.claim(worker=f"w{n}") for n in range(COUNT) if state != "ready"]
    if state == "dead":
        queue.settle([{"id": m["id"], "action": "fail", "error": "down"} for m in held])
    queue.put(mask=["payload.secret"], group_by="payload.n")
    assert (client.get(path) if body is None else client.call(method, path, body)).status < 300

    def streams():
        return [int(line) for line in log.read_text().split()]

    eventually(lambda: sum(streams()) >= COUNT, 20)
    assert max(streams()) <= STREAMS_MAX


def test_a_source_stores_a_batch_in_steps(start, tmp_path):
    log = tmp_path / "streams"
    cold = ColdServer(start, tmp_path, env={**preload("count_inflate"), "COUNT_INFLATE_LOG": str(log)})
    cold.client.queue("orders").put(group_by="payload.n")
    cold.collect(start(amqp="127.0.0.1:0", test_clock=False), COUNT, base64.b64decode(PAYLOAD))
    assert max(map(int, log.read_text().split())) <= STREAMS_MAX
