"""Stored causes keep their letters and what people have decided about them, also where today's program groups failures differently."""
import json
import shutil

import pytest

from lib.client import T0, at
from lib.observe import eventually
from lib.server import Server, run

from .archives import unpack
from .causes import BEGUN, FINISHED, GROUPS, await_regroup, causes, check_nothing_is_lost, keys_by_letter
from .special_data import FLAGS, fail, key_after_limit, keys_of, review
from .storage import AUDIT, Plain


def regroup(client, keys):
    client.ask("POST", "/queues/mail/regroup", {})
    eventually(lambda: all(client.ask("GET", f"/groups/{key}")["count"] == 0 for key in keys))


def cause_of(client, number):
    return client.ask("GET", "/groups/" + client.ask("GET", f"/messages/{number}")["death"]["group"])


def test_a_cause_of_the_first_algorithm_gets_a_current_key(stored):
    client, answers = stored("first_cause_keys")
    for customer in ("cus_NffrFeUfNV2Hib", "cus_thSdddxHxjMTFa", "cus_Qk93LmZx7TpWv2"):
        client.kill("mail", "x", error=f"No such customer: {customer}", detail="")
    [group] = client.ask("GET", "/groups")["groups"]
    assert (group["title"], group["count"], group["note"]) == ("Timeout: No such customer: cus_<id>", 4, "ticket 812")
    assert group["key"].startswith("v3:") and client.ask("GET", f"/groups/{answers['key']}")["moved_to"] == [group["key"]]


def test_a_cause_of_release_0_3_gets_a_current_key(stored):
    client, answers = stored("second_cause_keys")
    group = cause_of(client, client.kill("mail", "x"))
    assert group["key"].startswith("v3:") and group["count"] == 2 and cause_of(client, answers["message"]) == group


def test_a_misread_cause_gets_a_corrected_key(stored):
    client, answers = stored("misread_traces")
    corrected = keys_of(client, answers["details"])
    assert set(corrected).isdisjoint(answers["keys"])
    assert all(client.ask("GET", f"/groups/{key}")["count"] == 0 for key in answers["keys"])
    group = client.ask("GET", f"/groups/{corrected[0]}")
    assert (group["title"], group["count"], group["note"]) == ("TypeError: bad", 2, "ticket 812")


def test_an_emptied_cause_is_not_announced_beside_its_successor(tmp_path):
    answers = unpack("special/misread_traces", tmp_path)
    with Server(tmp_path / "data", *FLAGS, "--chat", "json:http://127.0.0.1:1/") as server:
        client = Plain(server, now=T0)
        await_regroup(client)
        for seconds in 60, 120, 180:
            review(client.queue("mail"), seconds)
        alerts = [json.loads(alert["payload"]) for alert in client.queue("nixie.alerts").all()]
        announced = {cause["key"] for alert in alerts if alert["kind"] == "new_group" for cause in alert["causes"]}
        assert announced == set(keys_of(client, answers["details"]))


def test_a_correctly_read_cause_of_release_0_4_keeps_its_key(stored):
    client, answers = stored("standard_traces")
    assert {group["key"] for group in causes(client)[GROUPS]["groups"]} == set(answers["keys"])
    assert keys_of(client, answers["details"]) == answers["keys"]


def test_decisions_about_old_keys_apply_to_stored_letters_and_new_failures(stored):
    client, answers = stored("decisions_about_old_keys")
    check_nothing_is_lost(answers, causes(client))
    assert all(("acknowledged_until" in group) == (group["state"] == "acknowledged") for group in causes(client)[GROUPS]["groups"])
    old_keys, keys = keys_by_letter(answers), keys_by_letter(causes(client))
    ids = {name: number for name, number in answers["ids"].items() if number in keys}
    moved = {name for name, number in ids.items() if keys[number] != old_keys[number]}
    assert moved == {"muted", "acknowledged", "404", "503", "customer 1", "customer 2", "job 1", "job 2", "paged"}
    assert keys[ids["404"]] != keys[ids["503"]] and keys[ids["customer 1"]] == keys[ids["customer 2"]]

    expected = {name: keys[number] for name, number in ids.items() if not name.startswith("job")}
    expected["customer 3"] = expected["customer 1"]  # its own letter stays with its other note
    assert {name: fail(client, **answers["failures"][name])[1] for name in expected} == expected
    _, key = fail(client, **answers["failures"]["split fr"] | {"country": "es"})
    assert client.ask("GET", f"/groups/{key}")["split_from"] == answers["keys"]["split fr"]


def test_old_merges_and_splits_outlast_a_regroup_and_can_be_undone(stored):
    client, answers = stored("decisions_about_old_keys")
    ids, keys = answers["ids"], answers["keys"]

    def keys_after(method, path, body, *names):
        client.ask(method, path, body)
        eventually(lambda: not any("regrouping" in group for group in causes(client)[GROUPS]["groups"]))
        return [cause_of(client, ids[name])["key"] for name in names]

    assert keys_after("POST", "/queues/mail/regroup", {}, "merged", "target", "split de") == [keys["target"]] * 3
    part = cause_of(client, ids["split fr"])
    assert part["split_from"] == keys["split fr"]
    names = "merged", "target"
    assert keys_after("PATCH", f"/groups/{keys['merged']}", {"merged_into": None}, *names) == [keys[name] for name in names]


def test_the_regroup_announces_nothing_and_keeps_pages_and_jobs(tmp_path):
    answers = unpack("special/decisions_about_old_keys", tmp_path)
    with Server(tmp_path / "data", *FLAGS) as server:
        client = Plain(server, now=at(200))
        await_regroup(client)
        payments = client.queue("payments")
        for seconds in 240, 300:
            review(payments, seconds)
            fail(client, **answers["failures"]["paged"])
        assert [incident["letters"] for incident in review(payments, 360)["incidents"]] == [3]
        assert [alert["created_at"] <= answers["now"] for alert in client.queue("nixie.alerts").all()] == [True, True]
        assert all(entry["at"] <= answers["now"] for entry in client.ask("GET", AUDIT)["entries"])

        job = f"/redrives/{answers['job']}"
        client.settle(client.claim("jobs"), "succeed")
        client.now = at(400)
        eventually(lambda: client.ask("GET", job)["awaiting_approval"])
        client.ask("PATCH", job, {"state": "running"})
        eventually(lambda: client.ask("GET", job)["sent"] == 3)


def test_the_regroup_waits_for_disk_space(mount_disk, tmp_path):
    disk = mount_disk(16)
    answers = unpack("special/decisions_about_old_keys", disk)
    for spare in disk.glob("data/spare-*"):
        spare.unlink()
    (disk / "ballast").write_bytes(bytes(shutil.disk_usage(disk).free - 2 ** 16))
    with Server(disk / "data", *FLAGS, log=tmp_path / "log") as server:
        client = Plain(server, now=answers["now"])
        eventually(lambda: BEGUN in server.stderr())
        assert keys_by_letter(causes(client)) == keys_by_letter(answers) and FINISHED not in server.stderr()
        (disk / "ballast").unlink()
        await_regroup(client)
        check_nothing_is_lost(answers, causes(client))
        assert cause_of(client, answers["ids"]["muted"])["key"].startswith("v3:")


@pytest.mark.parametrize("name", ["first_cause_keys", "second_cause_keys", "misread_traces", "moved_letters", "decisions_about_old_keys"])
def test_a_second_start_does_not_regroup(stored, name):
    client, _ = stored(name)
    before = causes(client)
    client.close()
    client.server.restart(kill=True)
    await_regroup(client)
    assert BEGUN not in client.server.stderr() and causes(client) == before
    client.server.stop()
    assert run("log", "check", client.server.data).returncode == 0


@pytest.mark.parametrize("name", ["standard_traces", "unchanged_causes"])
def test_a_new_server_gives_the_same_keys(name, start, tmp_path):
    answers = unpack(f"special/{name}", tmp_path)
    assert keys_of(Plain(start(), now=T0), answers["details"]) == answers["keys"]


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
