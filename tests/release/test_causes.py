"""Stored causes keep their letters, keys, notes and mutes, also where today's program groups failures differently."""
import pytest

from lib.client import T0
from lib.observe import eventually

from .archives import unpack
from .special_data import key_after_limit, keys_of
from .storage import Plain


def regroup(client, keys):
    client.ask("POST", "/queues/mail/regroup", {})
    eventually(lambda: all(client.ask("GET", f"/groups/{key}")["count"] == 0 for key in keys))


def test_causes_of_the_first_algorithm_continue_beside_new_ones(stored):
    client, answers = stored("first_cause_keys")
    for customer in ("cus_NffrFeUfNV2Hib", "cus_thSdddxHxjMTFa", "cus_Qk93LmZx7TpWv2"):
        client.kill("mail", "x", error=f"No such customer: {customer}", detail="")
    groups = {g["key"]: g for g in client.ask("GET", "/groups")["groups"]}
    assert (groups[answers["key"]]["count"], groups[answers["key"]]["note"]) == (2, "ticket 812")
    [other] = groups.keys() - {answers["key"]}
    assert other.startswith("v3:") and groups[other]["count"] == 2
    assert groups[other]["title"] == "Timeout: No such customer: cus_<id>"
    assert client.ask("GET", "/groups/" + other)["count"] == 2
    assert len(client.ask("GET", "/dead?q=group:" + other)["letters"]) == 2


def test_a_cause_of_the_second_algorithm_receives_letters_only_while_it_is_in_use(stored):
    def fail():
        message = client.kill("mail", "x")
        return message, client.ask("GET", f"/messages/{message}")["death"]["group"]

    client, answers = stored("second_cause_keys")
    second, key = fail()
    assert key == answers["key"]
    for message in (answers["message"], second):
        client.ask("POST", f"/queues/mail/messages/{message}/replay", {})
        client.settle(client.claim("mail"), "succeed")
    assert fail()[1].startswith("v3:")


@pytest.mark.parametrize("name", ["standard_traces", "unchanged_causes"])
def test_a_new_server_gives_the_same_keys(name, start, tmp_path):
    answers = unpack(f"special/{name}", tmp_path)
    assert keys_of(Plain(start(), now=T0), answers["details"]) == answers["keys"]


def test_a_misread_cause_receives_its_failures_until_a_regroup(stored):
    client, answers = stored("misread_traces")
    assert keys_of(client, answers["details"]) == answers["keys"]
    regroup(client, answers["keys"])
    corrected = keys_of(client, answers["details"])
    assert set(corrected).isdisjoint(answers["keys"])
    group = client.ask("GET", f"/groups/{corrected[0]}")
    assert (group["title"], group["count"], group["note"]) == ("TypeError: bad", 3, "ticket 812")


def test_a_regroup_carries_a_mute_over_to_the_new_key(stored):
    client, answers = stored("changed_causes")
    keys = [group["key"] for group in answers["groups"]]
    assert all(group.items() <= client.ask("GET", f"/groups/{group['key']}").items() for group in answers["groups"])
    regroup(client, keys)
    corrected = keys_of(client, answers["details"])
    assert set(corrected).isdisjoint(keys)
    assert [(group["count"], group["muted"]) for group in (client.ask("GET", f"/groups/{key}") for key in corrected)] == [(2, True)] * 4


def test_the_causes_for_each_exhausted_limit_stay(stored, start):
    client, answers = stored("causes_by_limit")
    deaths, keys = answers["deaths"], answers["keys"]
    assert len(set(keys)) == 3
    assert [key_after_limit(client, *death) for death in deaths] == keys
    assert key_after_limit(client, "Whole", "max_retries") == keys[2]
    empty = Plain(start(), now=T0)
    assert [key_after_limit(empty, *death) for death in deaths[1:]] == keys[1:]
