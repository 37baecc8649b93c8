"""Masks on form-encoded and XML content."""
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
