"""The settings `default.PATH`: a server default replaces the built-in value of a queue setting, and nothing else."""
import json

import pytest

from lib.alert_delivery import advance, raised
from lib.client import Client, at
from lib.on_call import DIE, FAIL, FLAGS, HOUR, MINUTE, SUCCEED, OnCall
from lib.server import refused, run
from lib.storage import SMALL, compact_past
from lib.webhooks import reload

OBJECTIVES = "default.objectives.finish_seconds = 1h\ndefault.objectives.dead_share = 5%\n"


class Site:
    def __init__(self, start, folder, text, *flags):
        self.file = folder / "nixie.conf"
        self.file.write_text(text)
        self.server = start("--config", str(self.file), *flags)
        self.client = Client(self.server, at(0))

    def reload(self, text):
        reload(self.server, self.file, text)

    def put(self, name, **policy):
        return self.client.queue(name).put(**policy)

    def patch(self, name, **patch):
        reply = self.client.patch(f"/queues/{name}", patch)
        assert reply.status == 200, reply

    def policy(self, name):
        return self.client.queue(name).info()["policy"]

    def effective(self, name):
        return {s["name"]: (s["value"], s["origin"], s["source"]) for s in self.client.get(f"/queues/{name}/effective").json["settings"]}


@pytest.fixture
def site(start, tmp_path):
    return lambda text, *flags: Site(start, tmp_path, text, *flags)


# -- precedence -------------------------------------------------------------------------------------------------------------


def test_a_message_and_a_queue_come_before_the_default(site):
    s = site("default.max_retries = 8\n")
    s.put("own", max_retries=5)
    s.put("built-in", max_retries=3)
    limits = {name: s.client.queue(name).enqueue()["max_retries"] for name in ("new", "own", "built-in")}
    assert limits == {"new": 8, "own": 5, "built-in": 3}
    assert s.client.queue("new").enqueue(max_retries=2)["max_retries"] == 2
    assert [s.effective(name)["max_attempts"] for name in ("new", "built-in")] == [
        (8, "server", "default.max_retries"), (3, "queue", "max_retries")]


def test_a_failing_message_follows_the_default_retries_backoff_and_lease(site):
    s = site("default.max_retries = 4\ndefault.backoff.kind = fixed\ndefault.backoff.base_seconds = 1m\ndefault.lease_seconds = 30\n")
    q = s.client.queue("jobs")
    sent = q.enqueue()
    q.claim(at(0))
    assert q.read(sent, at(29))["status"] == "processing"
    assert q.read(sent, at(30))["status"] == "pending"
    for second in 90, 150, 210:
        assert q.claim(at(second - 1)) is None
        q.fail(q.claim(at(second)), now=at(second))
    assert q.read(sent, at(210))["status"] == "dead"


def test_a_declared_value_stays_and_an_inherited_one_follows(site):
    """Also if the value was declared before there was a default, and through restarts and compaction."""
    s = site("", *SMALL)
    s.put("declared", max_retries=3, lease_seconds=300)
    s.put("inherits", owner="billing")
    for attempts in 8, 5:
        s.reload(f"default.max_retries = {attempts}\ndefault.lease_seconds = 60\n")
        for name in "declared", "inherits":
            s.patch(name, owner=f"team {attempts}")
            s.client.queue(name).pause()
        compact_past(s.server, s.client.get("/backup").json["first_segment"])
        s.client.close()
        s.server.restart(kill=True)
        assert [(s.policy(name)["max_retries"], s.policy(name)["lease_seconds"]) for name in ("declared", "inherits")] == [
            (3, 300), (attempts, 60)]
    s.reload("")
    assert (s.policy("inherits")["max_retries"], s.client.queue("inherits").info().get("declared")) == (3, None)


def test_a_patch_declares_a_value_and_null_returns_to_the_default(site):
    s = site("default.max_retries = 8\n")
    s.put("jobs")
    for patch, expected, declared in (3, 3, ["max_retries"]), (None, 8, []), (8, 8, ["max_retries"]):
        s.patch("jobs", max_retries=patch)
        info = s.client.queue("jobs").info()
        assert (info["policy"]["max_retries"], info["declared"], info["server_defaults"]) == (expected, declared, {"max_retries": 8})
    assert [e["result"] for e in s.client.audit()][1:] == ["max_retries: 8 -> 3", "max_retries: 3 -> 8", "policy"]


@pytest.mark.parametrize("defaults, own, expected", [
    ("jitter = full\ncap_seconds = 10m", {"base_seconds": 5},
     {"kind": "exponential", "base_seconds": 5, "factor": 2, "cap_seconds": 600, "jitter": "full"}),
    ("jitter = full", {"kind": "list", "list_seconds": [9]}, {"kind": "list", "list_seconds": [9], "jitter": "full"}),
    ("kind = list\nlist_seconds = [5s, 1m]", {"jitter": "equal"}, {"kind": "list", "list_seconds": [5, 60], "jitter": "equal"}),
    ("kind = fixed\nbase_seconds = 30", {"base_seconds": 1}, {"kind": "fixed", "base_seconds": 1, "jitter": "none"}),
    ("kind = fixed\nbase_seconds = 30", {"cap_seconds": 90},
     {"kind": "exponential", "base_seconds": 30, "factor": 2, "cap_seconds": 90, "jitter": "none"}),
])
def test_the_backoff_is_inherited_member_by_member(site, defaults, own, expected):
    s = site("".join(f"default.backoff.{line}\n" for line in defaults.splitlines()))
    assert s.put("jobs", backoff=own)["policy"]["backoff"] == expected
    for name, (value, origin, source) in s.effective("jobs").items():
        if name.startswith("backoff."):
            assert (value, origin, source) == (expected[name.removeprefix("backoff.")], "server", f"default.{name}")
            assert name.removeprefix("backoff.") not in own


def test_a_webhook_keeps_its_schedule(site):
    s = site("default.max_retries = 8\ndefault.backoff.jitter = full\ndefault.max_attempt_seconds = 1\n", "--outbound", "off")
    s.put("patched")
    push = {"url": "https://example.org/hook"}
    s.put("put", push=push)
    s.patch("patched", push=push)
    for name in "put", "patched":
        assert (s.policy(name)["max_retries"], s.policy(name)["backoff"]["jitter"]) == (10, "equal")
        assert "max_attempt_seconds" not in s.effective(name)


def test_the_default_time_limit_does_not_cut_a_declared_lease_short(site):
    s = site("default.max_attempt_seconds = 10m\n")
    policies = {"plain": {}, "long-lease": {"lease_seconds": HOUR}, "own": {"max_attempt_seconds": 5}}
    limits = {}
    for name, policy in policies.items():
        s.put(name, **policy)
        s.client.queue(name).enqueue()
        limits[name] = s.client.queue(name).claim()["max_attempt_seconds"]
    assert limits == {"plain": 600, "long-lease": HOUR, "own": 5}


def test_protection_names_its_origins(site):
    s = site("default.protect = on\ndefault.outage_seconds = 2h\ndefault.retry_rejected = false\n")
    s.put("jobs", outage_share=0.2)
    s.put("letters", role="dead_letters")
    shown = s.effective("jobs")
    assert [shown[name] for name in ("protect", "retry_rejected", "outage_seconds", "outage_share")] == [
        (True, "server", "default.protect"), (False, "server", "default.retry_rejected"), (7200, "server", "default.outage_seconds"),
        (0.2, "queue", "outage_share")]
    assert s.client.queue("jobs").info()["protected"] and "protect" not in s.effective("letters")


# -- objectives -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("own, expected", [
    ({}, {"finish_seconds": HOUR, "dead_share": 0.05}),
    ({"success_seconds": 60}, {"finish_seconds": HOUR, "dead_share": 0.05, "success_seconds": 60}),
    ({"dead_share": 0}, {"finish_seconds": HOUR, "dead_share": 0}),
    ({"dead_share": "off"}, {"finish_seconds": HOUR}),
    ({"finish_seconds": "off", "dead_share": "off", "success_seconds": 9}, {"success_seconds": 9}),
    ({"dead_per_hour": 2}, {"finish_seconds": HOUR, "dead_per_hour": 2}),
])
@pytest.mark.parametrize("settings", ["", OBJECTIVES], ids=["built in", "given"])
def test_objectives_are_inherited_one_by_one(site, settings, own, expected):
    s, expected = site(settings), {**expected, "triage_seconds": 24 * HOUR}
    shown = s.put("jobs", objectives=own)["objectives"]
    names = "finish_seconds", "dead_share", "success_seconds", "dead_per_hour", "triage_seconds"
    assert {name: shown[name] for name in names if shown.get(name) is not None} == expected
    assert set(shown["inherited"]) == set(expected) - set(own)
    assert {name for name in names if f"objectives.{name}" in s.effective("jobs")} == set(shown["inherited"])


@pytest.mark.parametrize("settings, expected", [
    ("finish_seconds = 5m", {"finish_seconds": 300, "dead_share": 0.05, "triage_seconds": 24 * HOUR}),
    ("triage_seconds = off", {"finish_seconds": HOUR, "dead_share": 0.05}),
    ("dead_per_hour = 3", {"finish_seconds": HOUR, "dead_per_hour": 3, "triage_seconds": 24 * HOUR}),
    ("dead_per_hour = off", {"finish_seconds": HOUR, "dead_share": 0.05, "triage_seconds": 24 * HOUR}),
])
def test_a_server_setting_replaces_a_built_in_objective(site, settings, expected):
    shown = site(f"default.objectives.{settings}\n").put("jobs")["objectives"]
    assert {name: shown[name] for name in shown["inherited"]} == expected


@pytest.mark.parametrize("harm, seconds, objective", [("deaths", 2 * MINUTE, "dead_share"), ("one death", 24 * HOUR, "triage_seconds"),
                                                      ("no worker", HOUR, "finish_seconds")])
def test_a_pager_needs_no_other_setting(start, harm, seconds, objective):
    client = Client(start("--pager", "json:http://127.0.0.1:1/", "--outbound", "off"), at(0))
    queue = client.queue("jobs")
    for _ in range({"deaths": 20, "one death": 1, "no worker": 0}[harm]):
        queue.dead()
    queue.enqueue()
    if harm != "no worker":
        queue.succeed(queue.claim(now=at(1)), now=at(1))
    advance(client, seconds + 5)
    assert [json.loads(m["payload"])["incident"]["objective"] for m in raised(client)] == [objective]


def on_call(start, tmp_path, text):
    (tmp_path / "nixie.conf").write_text(text)
    return OnCall(start, *FLAGS, "--config", str(tmp_path / "nixie.conf"))


@pytest.mark.parametrize("text", ["", OBJECTIVES])
def test_a_default_time_to_finish_keeps_the_rule_for_absent_workers(start, tmp_path, text):
    site = on_call(start, tmp_path, text)
    site.send()
    assert site.wait(20 * MINUTE) == "stalled"
    assert site.wait(41 * MINUTE) == "stalled"
    assert text == "" or site.figures()["missed"] == ["finish_seconds"]


@pytest.mark.parametrize("text", ["", OBJECTIVES])
def test_a_default_share_keeps_the_rules_for_a_few_failures(start, tmp_path, text):
    site = on_call(start, tmp_path, text)
    site.queue.put(max_retries=2, backoff={"kind": "fixed", "base_seconds": 0})
    site.process([SUCCEED] * 5)
    for _ in range(5):
        site.process([FAIL])
        site.settle(site.claim(), [DIE])
        site.wait(20)
    assert site.wait(MINUTE) == "failing"


# -- the settings -----------------------------------------------------------------------------------------------------------


def check(tmp_path, text, *flags, env=None):
    (tmp_path / "nixie.conf").write_text(text)
    return run("serve", "--check", "--config", tmp_path / "nixie.conf", *flags, env=env)


def test_a_default_can_be_an_option_a_variable_or_a_line(tmp_path):
    done = check(tmp_path, "default.max_retries = 4\ndefault.protect = true\nNIXIE_DEFAULT_OUTAGE_SHARE=10%\n",
                 "--default.lease_seconds", "1m", env={"NIXIE_DEFAULT_MAX_RETRIES": "8"})
    held = [line.partition("  #")[0] for line in done.stdout.splitlines() if line.startswith("default.")]
    assert (done.stderr, held) == ("", ["default.max_retries = 8", "default.lease_seconds = 1m", "default.protect = true",
                                        "default.outage_share = 10%"])


@pytest.mark.parametrize("text, message", [
    ("default.max_retries = 0", ":1: default.max_retries 0: must be"),
    ("\ndefault.objectives.dead_share = 500%", ":2: default.objectives.dead_share 500%: must be"),
    ("default.protect = maybe", "default.protect maybe: must be true or false"),
    ("default.protect = null", "must have a value"),
    ("default.backoff.kind = list", "default.backoff.list_seconds is required with kind list"),
    ("default.backoff.kind = fixed\ndefault.backoff.factor = 3", ":2: default.backoff.factor 3: has no meaning with kind fixed"),
    ("default.max_retrys = 8", "default.max_retrys is not a setting; see nixie serve --help (did you mean default.max_retries?)"),
    ("max_retries = 8", "(did you mean default.max_retries?)"),
    ("pagre = x", "(did you mean pager?)"),
    ("protcet = true", "protcet is not a setting; see nixie serve --help\n"),
])
def test_a_wrong_default_is_refused_with_its_place(tmp_path, text, message):
    done = check(tmp_path, text + "\n")
    assert done.returncode == 2 and message in done.stderr, done


def test_an_unknown_option_gets_the_nearest_name(tmp_path):
    assert "(did you mean --token-file?)" in refused(tmp_path / "data", "--tokne-file", "x")[2]
    assert "did you mean" not in refused(tmp_path / "data", "--token-file")[2]
