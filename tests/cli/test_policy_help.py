"""`nixie help policy` and `nixie serve --help` agree with the server's settings."""
import json
import pathlib
import re

import pytest

from lib.server import run

SPECIFICATION = pathlib.Path(__file__).parents[2] / "src/api/openapi.json"
ROW = re.compile(r"^  ([a-z_.]+) {2,}.*?(?: \(([^()]*)\))?( \*)?$", re.M)


def queue_settings():
    unwrapped = re.sub(r"\n {8,}", " ", run("help", "policy").stdout.split("\nOptions:")[0])
    return {name: (built_in, bool(star)) for name, built_in, star in ROW.findall(unwrapped)}


def test_help_policy_lists_every_setting_with_its_built_in_value(cli):
    listed = queue_settings()
    schema = json.loads(SPECIFICATION.read_text())["components"]["schemas"]["Policy"]["properties"]
    assert {name.partition(".")[0] for name in listed} == set(schema) - {"protocols"}
    cli.put("x")
    policy = cli.api("GET").json()["policy"]
    for name, (built_in, _) in listed.items():
        outer, _, inner = name.partition(".")
        value = (policy.get(outer) or {}).get(inner) if inner else policy.get(outer)
        assert built_in == ("" if value is None else json.dumps(value).strip('"')), name


def test_help_policy_marks_the_settings_that_can_have_a_default():
    options = set(re.findall(r"^  --default\.(\S+)", run("serve", "--help").stdout, re.M))
    assert {name for name, (_, has_default) in queue_settings().items() if has_default} == options


def test_each_option_of_serve_is_in_the_group_of_its_subject():
    paragraphs = [text.split(":\n", 1) for text in run("serve", "--help").stdout.split("\n\n")[2:-2]]
    groups = {title: re.findall(r"^  --(\S+)", rows, re.M) for title, rows in paragraphs}
    assert all(groups.values()) and {"pager", "chat"} <= set(groups["Alerts"])
    assert groups["Logging and tests"] == ["log-level", "log-format", "test-clock"], "a new setting needs a group"


@pytest.mark.parametrize("typed, meant", [("max_retry", "max_retries"), ("retries", "max_retries"),
                                          ("objectives.finish", "objectives.finish_seconds"),
                                          ("objectives.deadshare", "objectives.dead_share")])
def test_an_unknown_queue_setting_gets_the_nearest_name(cli, typed, meant):
    cli.put("x")
    assert f"did you mean {meant}?" in cli.run("queues", cli.queue, "--set", f"{typed}=1").stderr
