"""The archives in stored/special/, and the steps that both generate_special_data.py and the tests take."""
import json

from lib.alerting import receiver
from lib.client import at
from lib.storage import SMALL

FLAGS = (*SMALL, "--outbound", "off")
FULL_DISK = {bound: ("--segment-bytes", "1M", "--payload-max", "64K", "--data-max-bytes", limit)
             for bound, limit in {"setting": "8M", "file system": "0"}.items()}


def keys_of(client, details):
    """The cause key of a new letter with each of the traces."""
    return [client.ask("GET", f"/messages/{client.kill('mail', 'x', detail=detail)}")["death"]["group"] for detail in details]


def fail(client, queue, error_class, error="no answer within 5 ms", country="fr", **members):
    """Returns the ID of a new letter, and the key of its cause."""
    payload = json.dumps({"country": country})
    number = client.kill(queue, payload, error_class=error_class, error=error, **{"detail": "", **members})
    return number, client.ask("GET", f"/messages/{number}")["death"]["group"]


def key_after_limit(client, error_class, reason):
    """The cause key of a new letter that exhausts that limit."""
    client.ask("PUT", "/queues/mail", {"max_retries": 5, "max_deliveries": 2, "backoff": {"kind": "fixed", "base_seconds": 0}})
    message = client.ask("POST", "/queues/mail/messages", {"payload": "x", "max_retries": 2 if reason == "max_retries" else 5})
    for _ in range(2):
        client.settle(client.claim("mail"), "fail", error_class=error_class, error="no answer")
    letter = client.ask("GET", f"/messages/{message['id']}")
    assert letter["reason"] == reason
    return letter["death"]["group"]


def review(queue, seconds):
    """Advances the clock, and returns the queue's health after its next review."""
    queue.client.now = at(seconds)
    queue.info()
    return queue.info()["health"]


def pager_flags(endpoint):
    """A stored page belongs to its receiver's URL, which must therefore have no port. The endpoint gets the requests as their proxy."""
    pager = receiver(endpoint, "pagerduty", url="http://pager.invalid/")
    return ["--pager", json.dumps(pager), "--proxy", f"http://127.0.0.1:{endpoint.port}"]
