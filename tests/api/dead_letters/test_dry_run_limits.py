"""A dry run meets the limits of the server, as the real request does."""
import contextlib

import pytest

from lib.client import Client
from lib.jobs import bury


@pytest.fixture
def api(start):
    with contextlib.closing(Client(start("--outbound", "off"))) as client:
        yield client


def test_too_many_jobs(api):
    queue = api.queue("orders")
    for id in bury(queue, 101)[1:]:
        assert api.post("/redrives", {"queue": "orders", "filter": f"id:{id}"}).status == 202
    for path, members in ("/redrives", {}), ("/discards", {"why": "obsolete"}):
        dry, real = (api.post(path, {"queue": "orders", "all": True, "dry_run": is_dry, **members}) for is_dry in (True, False))
        assert (dry.status, dry.json) == (429, real.json)


def test_too_many_sources(api):
    definition = {"url": "kafka://127.0.0.1:1", "allow": ["orders"]}
    for n in range(100):
        assert api.put(f"/sources/s{n}?probe=false", definition).status == 201
    dry, real = (api.put(f"/sources/last?probe=false&dry_run={is_dry}", definition) for is_dry in ("true", "false"))
    assert (dry.status, dry.json) == (409, real.json)
