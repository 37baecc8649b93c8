"""A removed setting is refused wherever it is given, with the lines that replace it."""
import json
import re

import pytest

from lib.alerting import ROUTING_KEY
from lib.client import Client
from lib.observe import reload
from lib.server import run

URL = "https://chat.invalid/SECRET"
PAGERDUTY = {"format": "pagerduty", "url": URL, "routing_key": ROUTING_KEY}
OBJECTIVES = {"finish_seconds": "1h", "success_seconds": 86400, "dead_share": 0.05, "dead_per_hour": 2.5, "triage_seconds": "off"}
CASES = [
    ("protect", "on", ["default.protect = true"]),
    ("objectives-default", json.dumps(OBJECTIVES), [f"default.objectives.{name} = {value}" for name, value in OBJECTIVES.items()]),
    ("alerts-default", json.dumps([{"kind": "objective", "url": URL}, {"kind": "new_group", "format": "slack", "url": URL},
                                   {"kind": "rate", "format": "teams", "url": URL}]), ["pager = json:URL", "chat = slack:URL"]),
    ("alerts-server", json.dumps([PAGERDUTY]), ["pager = pagerduty:KEY"]),
]


@pytest.fixture
def conf(tmp_path):
    (tmp_path / "nixie.conf").touch()
    return tmp_path / "nixie.conf"


def check(conf, text, *flags, env=None):
    conf.write_text(text + "\n")
    return run("serve", "--check", "--config", conf, *flags, env=env)


def suggested(error):
    assert "SECRET" not in error and ROUTING_KEY not in error
    return re.findall(r'"(.*?)"', re.search(r"was removed; write (.*) instead", error)[1])


@pytest.mark.parametrize("name, value, lines", CASES, ids=[case[0] for case in CASES])
def test_it_is_refused_everywhere_and_its_replacement_is_accepted(start, conf, name, value, lines):
    server = start("--config", conf)
    variable = "NIXIE_" + name.upper().replace("-", "_")
    refusals = [check(conf, "", f"--{name}", *[value] * (name != "protect")), check(conf, "", env={variable: value}),
                check(conf, f"\n{name} = {value}"), run("init", conf.parent)]
    assert [done.returncode for done in refusals] == [2] * 4
    errors = [*(done.stderr for done in refusals), reload(server)]
    assert [suggested(error) for error in errors] == [lines] * 5
    assert all(("JSON object as the value" in error) == name.startswith("alerts") for error in errors)
    assert variable in errors[1] and all(f"{conf}:2: {name}" in error for error in errors[2:])
    assert check(conf, "\n".join(lines).replace("URL", URL).replace("KEY", ROUTING_KEY)).returncode == 0


@pytest.mark.parametrize("line, lines", [
    ("protect", ["default.protect = true"]), ("protect = off", ["default.protect = false"]),
    *((f"objectives-default = {value}", ["default.objectives.NAME = VALUE"]) for value in ("{}", "{", "[1]", '{"dead_share": null}')),
    *((f"alerts-default = {value}", ["pager = FORMAT:TARGET", "chat = FORMAT:TARGET"]) for value in ("", "[]", URL, '{"url": 1}')),
    ('alerts-server = [1, {"format": "SECRET"}]', ["chat = json:URL"]),
])
def test_any_value_is_refused(conf, line, lines):
    done = check(conf, line)
    assert (done.returncode, suggested(done.stderr)) == (2, lines)


def test_final_rejections_accepts_only_true(conf):
    for value in "true", "on":
        assert check(conf, f"default.final_rejections = {value}").returncode == run("init", conf.parent).returncode == 0
    for done in check(conf, "default.final_rejections = false"), run("init", conf.parent):
        assert done.returncode != 0 and "set retry_rejected on each queue" in done.stderr


def test_no_list_of_settings_has_them(start, conf):
    listed = {setting["name"] for setting in Client(start()).get("/config").json["settings"]}
    listed |= set(re.findall(r"^  --(\S+)", run("serve", "--help").stdout, re.MULTILINE))
    listed |= set(re.findall(r"^# (\S+) =", check(conf, "").stdout, re.MULTILINE))
    assert "default.protect" in listed and not listed & {"default.final_rejections", *(name for name, _, _ in CASES)}
