"""Compares the causes before and after the regroup with which a server opens the causes of releases up to 0.4."""
from lib.observe import eventually

GROUPS, LETTERS = "/groups?all=yes&limit=1000", "/dead?limit=1000&attempts=yes"
WITH_OLD_KEYS = "0d395d0", "5a42c74", "d9e4408e"  # releases 0.1 to 0.3
BEGUN, FINISHED = "regrouping the causes of earlier releases", "the causes of earlier releases are regrouped"


def causes(client):
    return {path: client.ask("GET", path) for path in (GROUPS, LETTERS)}


def await_regroup(client):
    for _ in range(2):  # the second follows the first turn of the loop
        client.ask("GET", "/queues")
    eventually(lambda: BEGUN not in client.server.stderr() or FINISHED in client.server.stderr())


def keys_by_letter(answers):
    return {letter["id"]: letter["death"]["group"] for letter in answers[LETTERS]["letters"]}


def check_nothing_is_lost(before, after):
    """Each letter is in a cause with the decisions that applied to it, and each cause keeps its own."""
    old, new = ({group["key"]: group for group in answers[GROUPS]["groups"]} for answers in (before, after))
    old_keys, new_keys = keys_by_letter(before), keys_by_letter(after)
    assert list(new_keys) == list(old_keys)
    for number, key in old_keys.items():
        was, now = old[key], new[new_keys[number]]
        assert [now.get(name) for name in ("state", "muted")] == [was.get(name) for name in ("state", "muted")], was
        assert was["state"] == "open" or now["state_at"] == was["state_at"], was
        assert all(was[name] in (None, now[name]) for name in ("owner", "note")), was
        assert now["key"] in (key, *new[key].get("moved_to", [])), was
    kept = "title", "total", "state_at", "owner", "note", "muted", "merged_into", "split_by", "split_from"
    for key, was in old.items():
        assert [new[key].get(name) for name in kept] == [was.get(name) for name in kept]


def with_keys(value, keys):
    if isinstance(value, list):
        return [with_keys(item, keys) for item in value]
    if not isinstance(value, dict):
        return value
    if value.get("death") and value.get("id") in keys:
        return value | {"death": value["death"] | {"group": keys[value["id"]]}}
    return {name: with_keys(member, keys) for name, member in value.items()}


def regrouped_queues(commit, before, after):
    """Checks the causes, and returns the other answers that are expected after the regroup."""
    check_nothing_is_lost(before, after)
    if commit not in WITH_OLD_KEYS:
        return before
    assert all(key.startswith("v3:") for key in keys_by_letter(after).values())
    expected = with_keys({path: answer for path, answer in before.items() if path != GROUPS}, keys_by_letter(after))
    expected["queues"]["jobs"]["groups"] += 1  # these releases put two errors with the same trace into one cause
    return expected


def regrouped_source(commit, before, after):
    """The same for the answers about a source."""
    if commit not in WITH_OLD_KEYS:
        return before
    old, new = ({GROUPS: answers["groups"], LETTERS: {"letters": [m for m in answers["messages"] if m["status"] == "dead"]}}
                for answers in (before, after))
    check_nothing_is_lost(old, new)
    return with_keys({name: answer for name, answer in before.items() if name != "groups"}, keys_by_letter(new))
