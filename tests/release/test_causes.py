"""Causes that a release told apart keep their letters, keys and notes; what it scattered comes together from now on."""
import pytest

from .conftest import Released
from .storage import Plain

from lib.client import T0
from lib.server import Server


def kill(c, customer):
    return c.kill("mail", "x", error=f"No such customer: {customer}", detail="")


@pytest.mark.parametrize("release", ["0d395d0"], indirect=True)  # the only release with version 1 fingerprints
def test_old_causes_go_on_beside_new_ones(release, tmp_path):
    old = Released(release / "build/nixie", tmp_path / "data").start()
    c = Plain(old, now=T0)
    kill(c, "cus_NffrFeUfNV2Hib")
    key = c.ask("GET", "/groups")["groups"][0]["key"]
    c.ask("PATCH", "/groups/" + key, {"note": "ticket 812"})
    c.close()
    old.stop()

    new = Server(tmp_path / "data").start()
    c = Plain(new, now=T0)
    for customer in ("cus_NffrFeUfNV2Hib", "cus_thSdddxHxjMTFa", "cus_Qk93LmZx7TpWv2"):
        kill(c, customer)
    groups = {g["key"]: g for g in c.ask("GET", "/groups")["groups"]}
    assert (groups[key]["count"], groups[key]["note"]) == (2, "ticket 812")
    [other] = groups.keys() - {key}
    assert other.startswith("v3:") and groups[other]["count"] == 2
    assert groups[other]["title"] == "Timeout: No such customer: cus_<id>"
    assert c.ask("GET", "/groups/" + other)["count"] == 2
    assert len(c.ask("GET", "/dead?q=group:" + other)["letters"]) == 2
    c.close()
    new.stop()


@pytest.mark.parametrize("release", ["d9e4408e"], indirect=True)
def test_an_old_cause_receives_letters_only_while_it_is_in_use(release, tmp_path):
    def fail(c):
        message = c.kill("mail", "x")
        return message, c.ask("GET", f"/messages/{message}")["death"]["group"]

    with Released(release / "build/nixie", tmp_path / "data") as old:
        c = Plain(old, now=T0)
        first, key = fail(c)
        c.close()
    with Server(tmp_path / "data") as new:
        c = Plain(new, now=T0)
        second, second_key = fail(c)
        assert second_key == key
        for message in (first, second):
            c.ask("POST", f"/queues/mail/messages/{message}/replay", {})
            c.settle(c.claim("mail"), "succeed")
        assert fail(c)[1].startswith("v3:")
        c.close()
