"""The event loop does not wait for data that has left the page cache."""
import base64
import json
import os
import pathlib
import re
import time

import pika
import pytest

from lib.client import NOTHING, Client
from lib.observe import eventually
from lib.preload import preload

COUNT = 30
PERIOD_SECONDS = 0.11  # PERIOD_MS in log_prefetch.c


class ColdServer:
    def __init__(self, start, folder, *flags, **options):
        self.log = folder / "blocking-reads"
        env = {**preload("cold_disk"), "COLD_DISK_LOG": str(self.log), "COLD_DISK_US": "500"}
        self.server = start("--scrub-rate", "0", *flags, env=env, test_clock=False, **options)
        self.client = Client(self.server)
        self.read_before = None

    def fill(self, name, fails=False, **policy):
        """Each message and each failure has pages of its own."""
        queue = self.client.queue(name)
        queue.put(**policy)
        queue.batch([{"payload": f'{{"n": {n}, "text": "{"x" * 9000}"}}', "key": f"k{n % 10}"} for n in range(COUNT)])
        while fails and (messages := queue.claim_many(COUNT)):
            queue.settle([{"id": m["id"], "action": "fail", "permanent": True, "error": "down", "detail": "y" * 5000} for m in messages])
        return queue

    def bytes_read(self):
        return int(re.search(r"^read_bytes: (\d+)", pathlib.Path(f"/proc/{self.server.process.pid}/io").read_text(), re.M)[1])

    def evict(self):
        for _ in range(3):  # until the server no longer assumes that recently used data is cached
            time.sleep(PERIOD_SECONDS)
            self.client.get("/healthz")
        for path in pathlib.Path(self.server.data).glob("segment-*"):
            with path.open("rb") as file:
                os.fdatasync(file)
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        self.log.write_text("")
        self.read_before = self.bytes_read()

    def has_read(self):
        return self.bytes_read() != self.read_before

    def blocking_reads(self):
        return len(self.log.read_text().splitlines())

    def assert_read_in_background(self):
        assert self.has_read()
        assert self.blocking_reads() == 0


@pytest.fixture
def cold(start, tmp_path):
    return ColdServer(start, tmp_path)


def restart_cold(cold):
    """A restart also empties the log's own buffers."""
    cold.client.close()
    cold.server.restart()
    cold.client.connect()
    cold.evict()


def reading_requests(cold):
    """Valid requests for the routes that read the log."""
    client = cold.client
    dead = [m["id"] for m in cold.fill("dead", fails=True).list()]
    ready = [m["id"] for m in cold.fill("ready", mask=["payload.absent"]).list()]
    held = [m["id"] for m in cold.fill("held").claim_many(COUNT, lease_seconds=3600)]
    group = client.get("/groups").json["groups"][0]["key"]
    gets = ["/dead?attempts=yes", "/dead?q=payload.n:7&total=yes", "/dead?q=worker:none", "/queues/dead/export", "/audit", "/doctor",
            "/queues/ready/messages?offset=3", "/queues/ready/messages?q=payload.n:7", "/queues/held/messages?preview=10",
            f"/groups/{group}", f"/groups/{group}/differences", f"/messages/{dead[0]}",
            *(f"/queues/dead/messages/{dead[1]}{part}" for part in ("", "/payload", "/attempts"))]
    posts = [("/redrives", {"queue": "dead", "all": True, "dry_run": True}),
             ("/discards", {"queue": "dead", "all": True, "why": "other", "dry_run": True}),
             ("/queues/ready/cancel", {"filter": "payload.n:7", "why": "other", "dry_run": True}),
             ("/queues/ready/claim", {"count": 5}),
             ("/queues/ready/park", {"key": "k1"}),
             ("/queues/ready/unpark", {"key": "k1"}),
             ("/queues/held/settle", {"items": [{"id": i, "action": "fail", "permanent": True} for i in held[10:20]]}),
             ("/queues/held/errors", {"message_id": held[9], "error": "down"}),
             *((f"/queues/held/messages/{held[n]}/{verb}", {}) for n, verb in enumerate(("succeed", "fail", "extend", "release"))),
             (f"/queues/dead/messages/{dead[2]}/replay", {}),
             (f"/queues/dead/messages/{dead[3]}/edit", {"payload": "new"}),
             (f"/queues/dead/messages/{dead[4]}/discard", {"why": "other"}),
             (f"/queues/dead/messages/{dead[4]}/undiscard", {}),
             ("/queues/dead/regroup", {})]
    requests = [*(("GET", path, NOTHING) for path in gets), *(("POST", path, body) for path, body in posts),
                ("DELETE", f"/queues/ready/messages/{ready[20]}", NOTHING)]
    return requests, {"queue": "dead", "id": dead[9], "key": group}


def all_routes(client, names):
    """One request without arguments for each route, except for the endless event stream. Deletions come last."""
    paths = client.get("/openapi.json").json["paths"]
    return [(method, re.sub(r"{(\w+)}", lambda m: str(names.get(m[1], 1)), path), NOTHING if method in ("GET", "DELETE") else {})
            for method in ("GET", "POST", "PATCH", "PUT", "DELETE")
            for path in paths if method.lower() in paths[path] and path != "/events"]


def test_no_route_blocks(cold):
    valid, names = reading_requests(cold)
    restart_cold(cold)
    blocking, refused = {}, []
    for request in valid + all_routes(cold.client, names):
        reply = cold.client.call(*request)
        if request in valid and reply.status >= 300:
            refused.append((request, reply))
        if cold.blocking_reads():
            blocking[request[:2]] = cold.blocking_reads()
        if cold.has_read():
            cold.evict()
    assert not blocking and not refused, f"{blocking} {refused}"


@pytest.mark.parametrize("path", ["/queues/q/messages?offset=3&limit=17", "/queues/q/messages?q=-payload.n:7&offset=2",
                                  "/dead?q=-payload.n:7&total=yes", "/audit"])
def test_a_cold_listing_equals_a_warm_one(cold, path):
    cold.fill("q", fails=True)
    warm = cold.client.get(path)
    assert warm.status == 200
    restart_cold(cold)
    assert cold.client.get(path).json == warm.json
    cold.assert_read_in_background()


@pytest.mark.parametrize("job", [{"all": True}, {"all": True, "to": "other"}, {"filter": "-payload.n:99"}])
@pytest.mark.parametrize("policy", [{}, {"dead_target": {"queue": "dlq"}}])
def test_redrive(cold, job, policy):
    cold.client.queue("dlq").put()
    cold.fill("q", fails=True, **policy)
    cold.client.queue("other").put()
    restart_cold(cold)
    number = cold.client.post("/redrives", {"queue": "q", "sample": 0, **job}).json["id"]
    eventually(lambda: cold.client.get(f"/redrives/{number}").json["sent"] == COUNT)
    cold.assert_read_in_background()


def test_sqs_and_the_management_api(cold):
    cold.fill("q")
    restart_cold(cold)
    headers = {"X-Amz-Target": "AmazonSQS.ReceiveMessage", "Content-Type": "application/x-amz-json-1.0"}
    request = {"QueueUrl": f"http://127.0.0.1:{cold.server.port}/000000000000/q", "MaxNumberOfMessages": 10}
    assert len(json.loads(cold.client.raw("POST", "/", json.dumps(request).encode(), headers).body)["Messages"]) == 10
    cold.assert_read_in_background()
    cold.evict()
    guest = {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode()}
    assert len(cold.client.post("/api/queues/%2F/q/get", {"count": 10}, headers=guest).json) == 10
    cold.assert_read_in_background()


@pytest.mark.parametrize("order", ["none", "batch"])
def test_a_claim_gets_its_whole_batch(cold, order):
    queue = cold.fill("q", order=order)
    restart_cold(cold)
    assert len(queue.claim_many(COUNT)) == COUNT
    cold.assert_read_in_background()


def test_an_amqp_consumer_gets_a_backlog_in_order(start, tmp_path):
    cold = ColdServer(start, tmp_path, amqp="127.0.0.1:0")
    expected = [m["payload"].encode() for m in cold.fill("q").list()]
    restart_cold(cold)
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", cold.server.amqp_port)) as connection:
        deliveries = connection.channel().consume("q", inactivity_timeout=30)
        assert [next(deliveries)[2] for _ in expected] == expected
    cold.assert_read_in_background()


def test_compaction_fetches_only_the_dead_letters(start, tmp_path):
    cold = ColdServer(start, tmp_path, "--segment-bytes", "4M")
    letters = cold.fill("q", fails=True)
    obsolete_bytes = 20_000_000
    for _ in range(40):
        cold.client.queue("obsolete").batch([{"payload": "z" * (obsolete_bytes // 2000)}] * 50)
    restart_cold(cold)
    assert cold.client.delete("/queues/obsolete?discard=true").status < 300
    eventually(lambda: cold.client.get("/backup").json["first_segment"] > 3)
    cold.assert_read_in_background()
    assert cold.bytes_read() - cold.read_before < obsolete_bytes / 10
    assert letters.counts()["dead"] == COUNT
