"""What becomes of secrets when a webhook or an alert moves to another port."""
import base64
import hmac
import json

import pytest

from lib.client import Client
from lib.server import run
from lib.webhooks import Endpoint

KEY = bytes([1]) * 32
SECRET = "whsec_" + base64.b64encode(KEY).decode()


@pytest.fixture
def client(start, tmp_path):
    (tmp_path / "secrets").mkdir()
    (tmp_path / "secrets/shop").write_text(SECRET)
    return Client(start("--push-allow", "127.0.0.1", "--alerts-private", "--secrets-dir", tmp_path / "secrets"))


def command(client, *args):
    return run(*args, "--json", "--server", f"{client.server.host}:{client.server.port}")


def is_signed(client, endpoint):
    client.post("/queues/orders/push/test")
    request = endpoint.take()
    signed = f"{request.headers['webhook-id']}.{request.headers['webhook-timestamp']}.".encode() + request.body
    return "v1," + base64.b64encode(hmac.digest(KEY, signed, "sha256")).decode() in request.headers["webhook-signature"].split()


def test_a_named_secret_moves_if_it_is_named_again(client):
    with Endpoint(200) as old, Endpoint(200) as new:
        client.queue("orders").put(push={"url": old.url, "secrets": [{"name": "shop"}]})
        assert "warning" not in command(client, "push", "orders", new.url, "--secret-name", "shop").stderr and is_signed(client, new)
        done = command(client, "push", "orders", old.url)
        assert json.loads(done.stdout)["secret"] and "was replaced" in done.stderr and not is_signed(client, old)


def test_an_inline_secret_is_never_replaced_silently(client):
    with Endpoint(200) as old, Endpoint(200) as new:
        client.queue("orders").put(push={"url": old.url, "secrets": [SECRET]})
        assert client.patch("/queues/orders", {"push": {"url": new.url}}).status == 422
        assert command(client, "queues", "orders", "--set", f"push.url={new.url}").returncode != 0 and is_signed(client, old)
        assert "was replaced" in command(client, "push", "orders", new.url, "--quiet").stderr and not is_signed(client, new)
        command(client, "queues", "orders", "--set", f"push.url={old.url}", "--set", f'push.secrets=["{SECRET}"]')
        assert is_signed(client, old)


def test_an_alert_does_not_move_without_its_secret(client):
    with Endpoint(200) as old, Endpoint(200) as new:
        [shown] = client.queue("orders").put(alerts=[{"kind": "rate", "url": old.url, "secret": "s"}])["policy"]["alerts"]
        assert client.patch("/queues/orders", {"alerts": [{**shown, "url": new.url}]}).status == 422
