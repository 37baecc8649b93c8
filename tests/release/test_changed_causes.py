"""Causes of release 0.10 keep their keys and mutes. Only the errors that the upgrade page lists get new keys."""
import pytest

from lib.crashes import CRASHES, python
from lib.observe import eventually
from lib.server import Server

from .cause_keys import connected, keys_of
from .conftest import Released

pytestmark = pytest.mark.parametrize("release", ["1c7c6cb1"], indirect=True)

TIMEOUT = (python("TimeoutError: timed out") + "\nThe above exception was the direct cause of the following exception:\n\n"
           + python("ReadTimeout: Pool(host='tax.partner.example', port=443): no answer"))
UNCHANGED = [
    *{crash["bug"]: crash["output"] for crash in CRASHES}.values(),
    TIMEOUT,
    python("HTTPError: 503 Server Error: Service Unavailable for url: https://tax.partner.example/rates/7"),
    python('IntegrityError: duplicate key value violates unique constraint "users_email_key"'),
    python("KeyError: 'cus_1a2b3c'"),
    python('ValueError: the reply was [{"code": "E1", "message": "no"}]'),
    python("ValueError: found 2 validation errors in the file"),
]
CHANGED = [
    python("ValidationError: 1 validation error for Order\nflavor\n  Field required [type=missing, input_value={}, input_type=dict]"),
    python('IntegrityError: duplicate key value violates unique constraint "UQ_1a2b3c4d5e6f708192a3b4c5d6e"'),
    python("SMTPRecipientsRefused: {'ann@example.com': (550, b'5.1.1 no such user')}"),
    "QueryError: \nthe address is taken\n    at save (/app/save.js:10:3)",
]


def test_other_errors_keep_their_keys(release, tmp_path):
    with connected(Released(release / "build/nixie", tmp_path / "old")) as old, connected(Server(tmp_path / "new")) as new:
        assert keys_of(new, UNCHANGED) == keys_of(old, UNCHANGED)
        assert keys_of(old, ["nixie-host tax.partner.example\n" + TIMEOUT]) == keys_of(old, [TIMEOUT])


def test_a_regroup_carries_a_mute_over_to_the_new_key(release, tmp_path):
    with connected(Released(release / "build/nixie", tmp_path / "data")) as old:
        keys = keys_of(old, CHANGED)
        stored = [old.ask("PATCH", f"/groups/{key}", {"muted": True, "state": "acknowledged"}) for key in keys]
    with connected(Server(tmp_path / "data")) as new:
        assert [new.ask("GET", f"/groups/{key}") for key in keys] == stored
        new.ask("POST", "/queues/mail/regroup", {})
        eventually(lambda: all(new.ask("GET", f"/groups/{key}")["count"] == 0 for key in keys))
        corrected = keys_of(new, CHANGED)
        assert set(corrected).isdisjoint(keys)
        assert [(group["count"], group["muted"]) for group in (new.ask("GET", f"/groups/{key}") for key in corrected)] == [(2, True)] * len(CHANGED)
