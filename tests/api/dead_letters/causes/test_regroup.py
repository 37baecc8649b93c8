"""Muting, merging, splitting and regrouping causes."""
import json
import time

import pytest


def die(queue, error_class="Timeout", payload=None, **fields):
    queue.enqueue(json.dumps(payload or {}), **fields)
    return queue.fail(queue.claim(), permanent=True, error="failed", error_class=error_class)["death"]["group"]


def causes(queue):
    """The counts by title, once the background pass has finished."""
    deadline = time.monotonic() + 60
    while any(g.get("regrouping") for g in queue.groups(all="yes", limit=1000)):
        assert time.monotonic() < deadline
    return {g["title"]: g["count"] for g in queue.groups(limit=1000)}


def audit(client, queue):
    return [entry["result"] for entry in client.audit(queue=queue.name, action="group")]


def test_a_merge_holds_for_stored_and_later_letters_and_can_be_undone(client, queue):
    a, b = die(queue, "A"), die(queue, "B")
    client.change_group(a, owner="ann", note="ticket 7")
    assert client.change_group(a, merged_into=b)["merged_into"] == b
    assert die(queue, "A") == b
    assert causes(queue) == {"B: failed": 3}
    assert client.group(a)["moved_to"] == [b]
    assert (client.group(b)["owner"], client.group(b)["note"]) == ("ann", "ticket 7")
    assert [len(queue.letters(f"error:{name}")) for name in "AB"] == [2, 1]

    client.change_group(a, merged_into=None)
    assert causes(queue) == {"A: failed": 2, "B: failed": 1}
    assert die(queue, "A") == a
    assert audit(client, queue)[1:] == [f"merged into {b}", "merge undone"]


def test_a_split_holds_for_stored_later_and_imported_letters(client, queue):
    key, *_ = [die(queue, payload=payload) for payload in ({"country": "BR"}, {"country": "DE"}, {})]
    client.change_group(key, split_by="payload.country")
    assert client.group(die(queue, payload={"country": "BR"}))["split_from"] == key
    assert causes(queue) == {"[payload.country=BR] Timeout: failed": 2, "[payload.country=DE] Timeout: failed": 1, "Timeout: failed": 1}

    exported = [json.loads(line) for line in client.get(f"/queues/{queue.name}/export").body.splitlines()]
    [german] = [letter for letter in exported if "DE" in letter.get("payload", "")]
    client.take_in(queue.name, [german | {"id": german["id"] + 10**9}])
    assert causes(queue)["[payload.country=DE] Timeout: failed"] == 2

    client.change_group(key, split_by=None)
    assert causes(queue) == {"Timeout: failed": 5}


def test_a_split_by_a_header_has_a_bounded_number_of_parts(client, queue):
    key = die(queue)
    client.change_group(key, split_by="header.tenant")
    for tenant in range(103):
        die(queue, headers={"tenant": str(tenant)})
    found = causes(queue)
    assert (len(found), found["Timeout: failed"]) == (101, 4)


@pytest.mark.parametrize("is_masked_first", [True, False])
def test_a_split_reveals_no_masked_value(client, queue, is_masked_first):
    key, _ = [die(queue, payload={"card": card}) for card in ("secret-one", "secret-two")]
    if is_masked_first:
        queue.put(mask=["payload.card"])
    client.change_group(key, split_by="payload.card")
    causes(queue)
    queue.put(mask=["payload.card"])
    assert len(queue.groups()) == (1 if is_masked_first else 2)
    assert "secret" not in json.dumps(queue.groups(all="yes"))


def test_a_plan_from_before_a_merge_discards_nothing(client, queue):
    a, b = die(queue, "A"), die(queue, "B")
    request = {"queue": queue.name, "filter": f"group:{b}", "why": "other"}
    fence = client.post("/discards", request | {"dry_run": True}).json["fence"]
    client.change_group(a, merged_into=b)
    assert causes(queue) == {"B: failed": 2}
    job = client.post("/discards", request | {"fence": fence}).json
    assert (job["state"], job["discarded"]) == ("cancelled", 0) and "moved between causes" in job["stop_reason"]
    assert client.post("/discards", request).json["state"] != "cancelled"


def test_regroup_applies_a_changed_setting(client, queue):
    old, _ = [die(queue, payload={"kind": kind}) for kind in "xy"]
    client.change_group(old, state="acknowledged", note="see the ticket", muted=True)
    queue.put(group_by="payload.kind")
    assert client.post(f"/queues/{queue.name}/regroup", {"reason": "why not"}).json == {"queue": queue.name, "causes": 1}
    assert causes(queue) == {"payload.kind=x": 1, "payload.kind=y": 1}
    successors = [client.group(key) for key in client.group(old)["moved_to"]]
    assert [(g["state"], g["note"], g["muted"]) for g in successors] == [("acknowledged", "see the ticket", True)] * 2
    assert audit(client, queue)[-1] == "regroup of 1 cause"
    assert client.post("/queues/no-such-queue/regroup").status == 404


def test_impossible_decisions_are_refused(client, queue):
    a, b, c = (die(queue, name) for name in "ABC")
    foreign = die(client.queue(queue.name + "-other"))
    client.change_group(a, merged_into=b)
    client.change_group(c, split_by="header.x")
    for key, target in ((b, b), (b, a), (b, c), (c, b), (b, foreign), (b, "v1:0123456789abcdef")):
        client.change_group(key, merged_into=target, expect=409)
    for key in (a, c):
        client.change_group(key, split_by="header.y", expect=409)
    for fields in ({"merged_into": "x"}, {"merged_into": ""}, {"split_by": "country"}, {"split_by": ""}, {"split_by": 1}, {"muted": "yes"},
                   {"split_by": "header.x", "merged_into": None}):
        client.change_group(b, expect=422, **fields)


def test_a_split_by_a_header_reveals_no_copy_of_a_masked_payload_value(client, queue):
    def die_with(card):
        return die(queue, payload={"card": card}, headers={"card": card})

    queue.put(mask=["payload.card"])
    client.change_group(die_with("secret-one"), split_by="header.card")
    die_with("secret-two")
    assert causes(queue) == {"[header.card=[masked]] Timeout: failed": 2}


def test_muting_a_split_cause_covers_its_parts(client, queue):
    key, other = die(queue, payload={"country": "BR", "plan": "free"}), die(queue, "Other")
    client.change_group(key, split_by="payload.country")
    causes(queue)
    client.change_group(client.group(key)["moved_to"][0], split_by="payload.plan")
    causes(queue)
    client.change_group(key, muted=True)
    groups = queue.groups(all="yes")
    assert len(groups) == 4 and [g["key"] for g in groups if not g.get("muted")] == [other]
    client.change_group(key, muted=False)
    assert not any(g.get("muted") for g in queue.groups(all="yes"))


def test_a_mute_that_would_silence_nothing_is_refused(client, queue):
    merged, target = die(queue, "A"), die(queue, "B")
    client.change_group(merged, merged_into=target)
    client.change_group(merged, muted=True, expect=409)
    assert client.change_group(merged, muted=True, merged_into=None)["muted"]


def test_a_refused_undo_names_the_undo(client, queue):
    key, other = die(queue, payload={"country": "BR"}), die(queue, "Other")
    client.change_group(key, split_by="payload.country")
    causes(queue)
    client.change_group(client.group(key)["moved_to"][0], merged_into=other)
    assert client.change_group(key, split_by=None, expect=409)["title"] == "cannot undo the split"


@pytest.mark.parametrize("mask, parts", [([], {"[key=ann@a.example] Timeout: failed": 2, "[key=bob@b.example] Timeout: failed": 1}),
                                         (["payload.to"], {"[key=[masked]] Timeout: failed": 3})], ids=["plain", "masked"])
def test_a_split_by_key(client, queue, mask, parts):
    def die_with(key):
        return die(queue, payload={"to": key}, **({"key": key} if key else {}))

    queue.put(mask=mask)
    cause, *_ = [die_with(key) for key in ("ann@a.example", "bob@b.example", "")]
    client.change_group(cause, split_by="key")
    die_with("ann@a.example")
    assert causes(queue) == {**parts, "Timeout: failed": 1}
