"""The causes that release 0.9 stored for each exhausted limit keep their keys and their letters."""
import contextlib

import pytest

from lib.client import T0
from lib.server import Server

from .conftest import Released
from .storage import Plain

pytestmark = pytest.mark.parametrize("release", ["651b0673"], indirect=True)


@contextlib.contextmanager
def connected(server):
    with server, contextlib.closing(Plain(server, now=T0)) as client:
        client.ask("PUT", "/queues/mail", {"max_retries": 5, "max_deliveries": 2, "backoff": {"kind": "fixed", "base_seconds": 0}})
        yield client


def key_of(client, error_class, reason):
    """The cause of a new letter that dies for that reason."""
    message = client.ask("POST", "/queues/mail/messages", {"payload": "x", "max_retries": 2 if reason == "max_retries" else 5})
    for _ in range(2):
        client.settle(client.claim("mail"), "fail", error_class=error_class, error="no answer")
    letter = client.ask("GET", f"/messages/{message['id']}")
    assert letter["reason"] == reason
    return letter["death"]["group"]


def test_stored_causes_stay(release, tmp_path):
    deaths = [("Split", "max_retries"), ("Split", "delivery_limit"), ("Whole", "delivery_limit")]
    with connected(Released(release / "build/nixie", tmp_path / "data")) as old:
        keys = [key_of(old, *death) for death in deaths]
    assert len(set(keys)) == 3
    with connected(Server(tmp_path / "data")) as new:
        assert [key_of(new, *death) for death in deaths] == keys
        assert key_of(new, "Whole", "max_retries") == keys[2]
    with connected(Server(tmp_path / "empty")) as new:
        assert [key_of(new, *death) for death in deaths[1:]] == keys[1:]
