"""Wrapped payloads are shown decoded, with the names of their wrappers."""
import base64
import json

import pytest


def sns(order):
    message = base64.b64encode(b'{"items": [{"order": %d}]}' % order).decode()
    return json.dumps({"TopicArn": "arn:aws:sns:eu-west-1:1:orders", "Message": message})


@pytest.fixture
def ids(cli):
    ids = cli.put(sns(12345678901234567890), sns(12345678901234567891))
    cli.api("POST", "/claim", {"count": 2})
    cli.api("POST", "/settle", {"items": [{"id": id, "action": "fail", "permanent": True, "error": "failed"} for id in ids]})
    return [str(id) for id in ids]


@pytest.mark.parametrize("command", [["ls"], ["dead", "--payload"], ["find", "--queue"]], ids=lambda command: command[0])
def test_lists(cli, ids, command):
    _, row = cli.table(*command, cli.queue, "payload.items.order:12345678901234567891")
    assert row.split()[0] == ids[1] and row.endswith('sns, base64: {"items":[{"order":12345678901234567891}]}')


def test_show(cli, ids):
    page = " ".join(" ".join(cli.table("show", ids[0])).split())
    assert 'decoded.wrappers ["sns","base64"] decoded.value.items [{"order":12345678901234567890}]' in page


def test_diff(cli, ids):
    lines = cli.table("diff", *ids)
    changes = [" ".join(line.split()) for line in lines[lines.index("decoded.value (sns, base64)"):] if line[:1] in ("-", "+")]
    assert changes == ['- "order": 12345678901234567890', '+ "order": 12345678901234567891']
