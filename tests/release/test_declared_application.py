"""Release 0.10 ignores the line with which today's libraries declare an installed application."""
import contextlib

import pytest

from lib.client import T0
from lib.server import Server

from .conftest import Released
from .storage import Plain

pytestmark = pytest.mark.parametrize("release", ["1c7c6cb1"], indirect=True)

PYTHON = 'Traceback (most recent call last):\n  File "/venv/site-packages/shop/a.py", line 3, in run\n    pay()\nTypeError: bad\n'
GO = "panic: bad\n\ngoroutine 7 [running]:\nmain.run()\n\t/go/pkg/mod/a.test/shop@v1.0.0/main.go:3 +0x1d\n"


def key_of(client, detail):
    message = client.ask("POST", "/queues/mail/messages", {"payload": "x", "max_retries": 1})
    client.settle(client.claim("mail"), "fail", error="bad", detail=detail)
    return client.ask("GET", f"/messages/{message['id']}")["death"]["group"]


@pytest.mark.parametrize("task, path, trace", [("", "/venv/site-packages/shop/", PYTHON),
                                               ("nixie-task shop.run\n", "/venv/site-packages/shop/", PYTHON),
                                               ("", "/go/pkg/mod/a.test/shop@v1.0.0/", GO)], ids=["python", "django", "go"])
def test_the_line_changes_no_cause(release, tmp_path, task, path, trace):
    with Released(release / "build/nixie", tmp_path / "data") as old, contextlib.closing(Plain(old, now=T0)) as client:
        key = key_of(client, task + trace)
        assert key_of(client, f"{task}nixie-application {path}\n{trace}") == key
    with Server(tmp_path / "data") as new, contextlib.closing(Plain(new, now=T0)) as client:
        assert key_of(client, task + trace) == key
