"""`nixie push` as a user runs it, with signatures checked by the standardwebhooks package."""
import importlib
import json
import pathlib
import sys

import pytest

from lib.packages import install
from lib.server import run
from lib.webhooks import Endpoint

pytestmark = pytest.mark.only("nixie")


@pytest.fixture
def verifies(monkeypatch):
    folder = pathlib.Path(__file__).parent / "webhooks"
    install(folder / "requirements.txt", folder / "build", sys.executable, "-m", "pip", "install", "--quiet", "--upgrade", "--no-deps",
            "--target", "build", "-r", "requirements.txt")
    monkeypatch.syspath_prepend(folder / "build")
    library = importlib.import_module("standardwebhooks.webhooks")

    def check(request, secret):
        try:
            library.Webhook(secret).verify(request.body, dict(request.headers))
        except library.WebhookVerificationError:
            return False
        return True

    return check


@pytest.fixture
def nixie(start, tmp_path):
    (tmp_path / "secrets").mkdir()
    server = start("--push-allow", "127.0.0.1", "--secrets-dir", tmp_path / "secrets", test_clock=False)

    def command(*args, status=0, stdin=""):
        done = run(*args, env={"NIXIE_SERVER": f"http://{server.host}:{server.port}"}, stdin=stdin.encode(), timeout=120)
        assert done.returncode == status, done
        return done.stdout

    return command


def test_secrets_are_rotated_without_a_gap(nixie, verifies, tmp_path):
    def push(*args):
        return json.loads(nixie("push", "orders", *args))

    def accepted(*secrets):
        nixie("enqueue", "orders", '{"é": 1}')
        request = endpoint.take()
        return [verifies(request, secret) for secret in secrets]

    with Endpoint(200) as endpoint:
        old = push(endpoint.url)["secret"]
        assert push(endpoint.url + "/v2") == push() == {"queue": "orders", "url": endpoint.url + "/v2", "secrets": 1}
        new = push("--rotate")["secret"]
        assert accepted(old, new) == [True, True]
        push("--retire")
        assert accepted(old, new) == [False, True]
        (tmp_path / "secrets/old").write_text(old)
        push("--rotate", "--secret-name", "old")
        third = push("--rotate")["secret"]
        assert accepted(old, new, third) == [True, True, True]
        nixie("push", "orders", "--rotate", status=1)
        assert accepted(push(endpoint.url.replace("127.0.0.1", "localhost"))["secret"], third) == [True, False]
        assert push("--off")["url"] is None


def test_dump_apply_and_the_test_call(nixie, verifies):
    with Endpoint(200) as endpoint:
        secret, other = (json.loads(nixie("push", name, endpoint.url))["secret"] for name in ("orders", "other"))
        dump = nixie("dump", "orders")
        assert secret not in dump
        for text, valid in [(dump.replace("max_retries: 10", "max_retries: 9"), secret), (dump, secret), (dump.replace("***", other), other)]:
            assert "whsec_" not in nixie("apply", "-", "--yes", stdin=text)
            assert json.loads(nixie("push", "orders", "--test"))["status"] == 200
            assert verifies(endpoint.take(), valid)
        endpoint.status = 410
        assert json.loads(nixie("push", "orders", "--test", status=1))["error_class"] == "Http410"
        nixie("push", "orders", "--test", "--off", status=2)
