"""Masks on form-encoded and XML content, and on values that a program has reformatted."""
import json

import pytest

FORM = "n=1&email=ann%40example.org"


@pytest.mark.parametrize("payload", [FORM, json.dumps({"body": FORM}), json.dumps({"body": "<a><email>ann@example.org</email></a>"})])
def test_a_field_of_a_form_or_of_xml_is_hidden(cli, payload):
    cli.policy(mask=["payload.body.email"])
    [id] = cli.put(payload)
    cli.work_all("--", "sh", "-c", "echo bad ann@example.org >&2; exit 65")
    shown = json.dumps([cli.message(id), cli.story(id)])
    assert "bad " in shown and "example" not in shown


def test_other_fields_stay_visible(cli):
    cli.policy(mask=["payload.**.email"])
    [id] = cli.put('{"url": "/send?noemail=1"}')
    assert "noemail=1" in cli.message(id)["payload"]


@pytest.mark.parametrize("value, output", [
    ("12 Rue Haute\r\nLyon Cedex\r\n", "bad 12 Rue Haute\r\nLyon Cedex"),
    ("12 Rue Haute\nLyon Cedex", "Error: a\n    at f (/w.js:1:7) {\n  [cause]: Error: 12 Rue Haute\n  Lyon Cedex\n      at f (/w.js:1:28)\n}"),
    ("L'Haute Lyon", "bad query: SELECT 'L''Haute Lyon'"),
    ('"Haute" Lyon', 'bad row: 1,"""Haute"" Lyon"'),
    ("Haute\u00a0Lyon", 'bad name "Haute\\u{a0}Lyon"'),
], ids=["last line", "indented", "SQL", "CSV", "Rust"])
def test_a_reformatted_value_is_hidden(cli, value, output):
    cli.policy(mask=["payload.address"])
    [id] = cli.put(json.dumps({"address": value}))
    cli.work_all("--", "sh", "-c", 'printf "%s\\n" "$0" >&2; exit 65', output)
    groups = cli.table("groups", cli.queue)
    shown = json.dumps([cli.message(id), cli.story(id), groups])
    assert "[masked]" in cli.message(id)["last_error"]
    assert "Haute" not in shown and "Lyon" not in shown
