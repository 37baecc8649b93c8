"""The cause keys of release 0.4 stay valid, also for traces that it misread."""
import json

import pytest

from lib.crashes import CRASHES, NODE, python
from lib.observe import eventually
from lib.server import Server

from .cause_keys import connected, keys_of
from .conftest import Released

pytestmark = pytest.mark.parametrize("release", ["22a81d51"], indirect=True)

MISREAD = [
    "Job failed: " + NODE,
    json.dumps({"stack": NODE.replace("pay", "ship")}),
    "KeyError (no):\napp/job.rb:4:in `pay'",
    "TypeError: e is not iterable\n    at t (/app/main.js:1:5123)",
    python("ValidationError: 1 validation error for Order\nflavor\n  Field required"),
    # These two share a learned pattern.
    *(python(f'  File "/var/task/urllib3/util.py", line 9, in connect\nOSError: the mailbox for {user} is full') for user in ("ann", "bob")),
]


def test_standard_traces_get_the_same_keys_on_a_new_server(release, tmp_path):
    details = {crash["bug"]: crash["output"] for crash in CRASHES}.values()
    with connected(Released(release / "build/nixie", tmp_path / "old")) as old, connected(Server(tmp_path / "new")) as new:
        assert keys_of(new, details) == keys_of(old, details)


def test_a_misread_cause_receives_its_failures_until_a_regroup(release, tmp_path):
    with connected(Released(release / "build/nixie", tmp_path / "data")) as old:
        keys = keys_of(old, MISREAD)
        old.ask("PATCH", f"/groups/{keys[0]}", {"note": "ticket 812"})
    with connected(Server(tmp_path / "data")) as new:
        assert keys_of(new, MISREAD) == keys
        new.ask("POST", "/queues/mail/regroup", {})
        eventually(lambda: all(new.ask("GET", f"/groups/{key}")["count"] == 0 for key in keys))
        corrected = keys_of(new, MISREAD)
        assert set(corrected).isdisjoint(keys)
        group = new.ask("GET", f"/groups/{corrected[0]}")
        assert (group["title"], group["count"], group["note"]) == ("TypeError: bad", 3, "ticket 812")
