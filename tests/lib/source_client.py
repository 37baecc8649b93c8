"""A server with one source, named orders. Each request has its own connection, so the server may restart."""
import base64
import contextlib
import json
import time

from lib.client import Client, encode


def wait_for(condition):
    deadline = time.monotonic() + 180
    while not (result := condition()):
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.1)
    return result


def await_catch_up(server, times=1):
    """Only the log shows that a source has collected its backlog. The mark is removed between two catch-ups."""
    wait_for(lambda: sum(file.read_bytes().count(b"caught_up") for file in server.data.glob("segment-*")) >= 2 * times - 1)


def bytes_of(message, member):
    """The payload or the key; None if it is null."""
    if f"{member}_base64" in message:
        return base64.b64decode(message[f"{member}_base64"])
    return None if message.get(member) is None or message.get(f"{member}_null") else message[member].encode()


class SourceClient:
    def __init__(self, server, **definition):
        self.server, self.definition = server, definition

    def request(self, method, path, body=None):
        with contextlib.closing(Client(self.server, timeout=180)) as client:
            return client.raw(method, path, None if body is None else json.dumps(body).encode(), {"Content-Type": "application/json"})

    def call(self, method, path, body=None):
        reply = self.request(method, path, body)
        assert reply.status < 300, reply
        return reply.json

    def put(self, query="", **members):
        return self.request("PUT", "/sources/orders" + query, {**self.definition, **members})

    def add(self, query="", **members):
        reply = self.put(query, **members)
        assert reply.status < 300, reply
        return reply.json

    def status(self):
        return self.call("GET", "/sources/orders")["status"]

    def count(self, state):
        return self.call("GET", "/queues/orders")["counts"][state]

    def search(self, query=""):
        letters, cursor = [], ""
        while cursor is not None:
            page = self.call("GET", f"/dead?limit=1000&q={encode('queue:orders ' + query)}" + (cursor and f"&cursor={encode(cursor)}"))
            letters += page["letters"]
            cursor = page["next"]
        return sorted(letters, key=lambda letter: letter["id"])

    def letters(self, count):
        """Waits for this many dead letters, and returns them in the order of collection."""
        wait_for(lambda: self.count("dead") >= count)
        letters = self.search()
        assert len(letters) == count
        return letters

    def payloads(self, count):
        return [bytes_of(letter, "payload") for letter in self.letters(count)]

    def redrive(self, **members):
        return self.call("POST", "/redrives", {"queue": "orders", "all": True, "sample": 0, **members})

    def claim(self, **members):
        return wait_for(lambda: self.call("POST", "/queues/orders/claim", {"count": 100, "lease_seconds": 600, **members})["messages"])

    def settle(self, messages, action="succeed", **members):
        self.call("POST", "/queues/orders/settle", {"items": [{"id": m["id"], "action": action, **members} for m in messages]})
