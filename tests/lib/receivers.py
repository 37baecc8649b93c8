"""A server on the test clock with a pager and a chat in the format json."""
import json
from pathlib import Path
from typing import Any

from lib.alerting import Timeline, bodies
from lib.observe import eventually
from lib.server import Server
from lib.webhooks import Endpoint

MINUTE, HOUR, DAY = 60, 3600, 86400


class Site(Timeline):
    def __init__(self, server: Server, config: Path, pager: Endpoint, chat: Endpoint) -> None:
        super().__init__(server)
        self.config, self.pager, self.chat = config, pager, chat

    def is_idle(self) -> bool:
        """The first request lets the dispatcher act on everything before it."""
        self.client.get("/queues")
        queues = self.client.get("/queues?limit=1000").json["queues"]
        return not any(q["counts"]["processing"] for q in queues if q["queue"] == "nixie.alerts" or q["policy"].get("push"))

    def run(self, *steps: int) -> None:
        """After each step, waits for the calls that are due."""
        for seconds in steps:
            self.wait(seconds)
            eventually(self.is_idle)
            self.wait(0)
            eventually(self.is_idle)

    def fail(self, name: str, error_class: str, *, permanent: bool = True) -> None:
        queue = self.client.queue(name)
        queue.enqueue("x")
        queue.fail(queue.claim(), error_class=error_class, error="it failed", permanent=permanent)

    def discard(self, name: str) -> None:
        assert self.client.post(f"/queues/{name}/purge", {"confirm": name}).status == 202

    def pages(self) -> list[Any]:
        return [document for document in bodies(self.pager) if document["state"] != "healthy"]

    def open_keys(self) -> set[str]:
        """Of a pager that follows the reference, in the order in which the documents have arrived."""
        keys = set()
        for document in bodies(self.pager):
            if document["incident"]["resolved"]:
                keys.discard(document["incident"]["key"])
            elif document["state"] != "healthy":
                keys.add(document["incident"]["key"])
        return keys


def receiver_lines(pager: Endpoint, chat: Endpoint, **pager_members: object) -> str:
    return f"pager = {json.dumps({'url': pager.url, **pager_members})}\nchat = json:{chat.url}\n"
