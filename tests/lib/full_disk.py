"""Fills a server's disk, first with messages and then with failure reports, and empties it again. Uses the queue `q`."""
import json
import time

from lib.client import Client

TRACE = "at some.frame\n" * 100


def eventually(condition, timeout=90):
    deadline = time.monotonic() + timeout
    while not (result := condition()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.002)
    return result


class Backlog:
    def __init__(self, server):
        self.client = Client(server)

    def call(self, method, path="", body=None):
        """Returns the reply's body, or None for 507. Skips the client's schema checks, which are slow for large batches."""
        reply = self.client.raw(method, "/queues/q" + path, body and json.dumps(body).encode(), {"Content-Type": "application/json"})
        assert reply.status < 300 or reply.status == 507, reply
        return None if reply.status == 507 else json.loads(reply.body or "true")

    def fill(self, size=200, batch=200):
        """Returns the number of accepted messages."""
        self.call("PUT", "", {"max_retries": 250, "backoff": {"kind": "fixed", "base_seconds": 0}})
        accepted = 0
        while self.call("POST", "/messages", [{"payload": "x" * size}] * batch):
            accepted += batch
        return accepted

    def work(self, action, count=200, lease_seconds=600, **fields):
        """Claims and settles one batch. Returns its size, or None if either request was refused."""
        reply = self.call("POST", "/claim", {"count": count, "lease_seconds": lease_seconds})
        if reply is None:
            return None
        items = [{"id": m["id"], "lease": m["lease"], "action": action, **fields} for m in reply["messages"]]
        return len(items) if not items or self.call("POST", "/settle", {"items": items}) else None

    def outage(self, failures):
        while failures > 0:
            failures -= eventually(lambda: self.work("fail", error="database is down", detail=TRACE, retry_after_seconds=1))

    def count(self, *states):
        counts = self.call("GET")["counts"]
        return sum(counts[state] for state in states)

    def drain(self, action="succeed", **fields):
        eventually(lambda: not self.work(action, **fields) and self.count("pending", "processing") == 0)

    def wait_for_room(self):
        eventually(lambda: self.call("POST", "/messages", {"payload": "x"}))
        self.client.check_conservation()
