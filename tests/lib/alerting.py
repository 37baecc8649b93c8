"""A server on the test clock whose alerts go to a local endpoint."""
import json
from typing import Any

from lib.client import Client, at
from lib.observe import eventually
from lib.server import Server
from lib.storage import SMALL
from lib.webhooks import Endpoint

SMALL_DISK = (*SMALL, "--data-max-bytes", "2M")
ROUTING_KEY = "0123456789abcdef" * 2


def receiver(endpoint: Endpoint, form: str = "json", **members: object) -> dict[str, object]:
    return {"format": form, "url": endpoint.url, **({"routing_key": ROUTING_KEY} if form == "pagerduty" else {}), **members}


def default_objectives(**objectives: object) -> list[str]:
    """The flags of a server that has only these default objectives."""
    values = {"finish_seconds": "off", "dead_share": "off", "triage_seconds": "off", **objectives}
    return [f"--default.objectives.{name}={value}" for name, value in values.items()]


def server_pager(endpoint: Endpoint, form: str = "json", **members: object) -> list[str]:
    """The flags of a pager that gets only the server's problems, because no queue inherits an objective."""
    return ["--pager", json.dumps(receiver(endpoint, form, **members)), *default_objectives()]


def bodies(endpoint: Endpoint) -> list[Any]:
    return [json.loads(request.body) for request in endpoint.received]


def receiver_reports(endpoint: Endpoint) -> list[str]:
    """The states that this receiver was told about other receivers."""
    return [body["state"] for body in bodies(endpoint) if body.get("problem") == "receiver"]


class Timeline:
    def __init__(self, server: Server, seconds: int = 0, **client_options: Any) -> None:
        self.server, self.seconds, self.client_options = server, seconds, client_options
        self.client = Client(server, **client_options)
        self.wait(0)

    def wait(self, *steps: int) -> None:
        """The second request of a step follows the loop iteration in which the server checked its alerts."""
        for seconds in steps:
            self.seconds += seconds
            for _ in range(2):
                self.client.get("/queues", now=at(self.seconds))

    def restart(self) -> None:
        self.client = Client(self.server.restart(kill=True), **self.client_options)
        self.wait(1)

    def alerts(self) -> list[Any]:
        return self.client.get("/queues/nixie.alerts/messages?limit=1000").json.get("messages", [])

    def await_delivery(self) -> None:
        eventually(lambda: all(m["status"] == "succeeded" for m in self.alerts()))

    def fill(self, size: int, count: int) -> None:
        """Sends batches to the queue `backlog` until the server refuses one."""
        body = json.dumps([{"payload": "x" * size}] * count).encode()
        eventually(lambda: self.client.raw("POST", "/queues/backlog/messages", body, {"Content-Type": "application/json"}).status == 507)
