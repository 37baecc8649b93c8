"""Only null ends a queue's mask or its webhook's endpoint, whichever way the policy is replaced."""
import base64
import json

import pytest
import requests
from clitools import Cli

from lib.access import SERVER_TOKEN, grant
from lib.client import Client

MASK = ["payload.card"]
PUSH = {"url": "https://shop.invalid/hooks/path", "secrets": ["whsec_" + base64.b64encode(b"k" * 32).decode()],
        "headers": {"Authorization": "Bearer key"}}
SHOWN = {"url": PUSH["url"], "secrets": ["***"], "headers": {"Authorization": "***"}}
WAYS = ["http", "put", "apply", "keep-omitted"]


@pytest.fixture
def orders(start, tmp_path):
    """The queue never gets a message, so its endpoint is never called."""
    server = start(test_clock=False)
    cli = Cli(f"http://127.0.0.1:{server.port}", tmp_path)
    cli.queue = "orders"
    cli.policy(mask=MASK, push=PUSH)
    return cli


def replace(cli, way, policy, *flags):
    if way == "http":
        return cli.policy(**policy)
    if way == "put":
        return cli.ok("queues", cli.queue, "--put", "-", stdin=json.dumps(policy).encode())
    flags += ("--keep-omitted",) * (way == "keep-omitted")
    return cli.ok("apply", "-", "--yes", *flags, stdin=json.dumps({"queues": {cli.queue: policy}}).encode())


def stored(cli):
    return cli.api("GET").json()["policy"]


def has_original_secrets(cli):
    return cli.api("PATCH", "?dry_run=true", {"push": PUSH}).json()["action"] == "none"


@pytest.mark.parametrize("way", WAYS)
def test_omission_keeps_both_with_the_defaults_of_a_webhook(orders, way):
    before = stored(orders)
    replace(orders, way, {"owner": "ann"})
    assert stored(orders) == {**before, "owner": "ann"} and (before["mask"], before["push"]) == (MASK, SHOWN)
    assert has_original_secrets(orders)


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("ended, kept", [("mask", "push"), ("push", "mask")])
def test_null_ends_one(orders, way, ended, kept):
    replace(orders, way, {ended: None})
    assert ended not in stored(orders) and kept in stored(orders)


@pytest.mark.parametrize("way", WAYS)
def test_a_policy_that_is_written_back_keeps_its_secrets(orders, way):
    replace(orders, way, {**stored(orders), "owner": "ann"})
    assert stored(orders)["mask"] == MASK and has_original_secrets(orders)


@pytest.mark.parametrize("method, push", [("PUT", {}), ("PUT", {"timeout_seconds": 5}), ("PATCH", {"url": None})])
def test_an_endpoint_without_a_url_is_refused(orders, method, push):
    assert orders.api(method, "", {"push": push}).json()["errors"][0]["field"] == "push.url"
    assert stored(orders)["push"] == SHOWN


def test_plans_show_the_same(orders):
    assert [orders.api("PUT", "?dry_run=true", body).json()["action"] for body in (None, {}, {"mask": None})] == ["none", "none", "change"]
    assert replace(orders, "apply", {}, "--dry-run") == []
    plan, = replace(orders, "apply", {"mask": None}, "--dry-run")
    assert plan["members"] == [{"member": "mask", "old": MASK, "new": None}]


def test_the_plan_of_a_reader_who_cannot_see_the_url(start, tmp_path):
    server = start("--token", SERVER_TOKEN, test_clock=False)
    admin = Client(server, token=SERVER_TOKEN)
    admin.queue("orders").put(mask=MASK, push=PUSH)
    cli = Cli(f"http://127.0.0.1:{server.port}", tmp_path, {"NIXIE_TOKEN": grant(admin, "read").token})
    cli.queue = "orders"
    plan, = replace(cli, "apply", {"owner": "ann"}, "--dry-run")
    assert [change["member"] for change in plan["members"]] == ["owner"]


@pytest.mark.parametrize("policy, mask", [({}, MASK), ({"mask": None}, None)])
def test_a_new_queue_inherits_the_mask_of_a_deleted_one_unless_it_is_null(orders, policy, mask):
    orders.ok("queues", "orders", "--delete")
    orders.policy(**policy)
    assert stored(orders).get("mask") == mask


def test_other_protocols_and_imports_keep_both(orders):
    orders.ok("import-rabbitmq", "-", stdin=b'{"queues": [{"name": "orders", "arguments": {"x-max-priority": 3}}]}')
    requests.post(orders.url, json={"QueueUrl": "orders", "Attributes": {"VisibilityTimeout": "77"}}, timeout=60,
                  headers={"X-Amz-Target": "AmazonSQS.SetQueueAttributes", "Content-Type": "application/x-amz-json-1.0"}).raise_for_status()
    assert stored(orders)["lease_seconds"] == 77
    entry = ('<entry xmlns="http://www.w3.org/2005/Atom"><content type="application/xml"><QueueDescription '
             'xmlns="http://schemas.microsoft.com/netservices/2010/10/servicebus/connect"><LockDuration>PT45S</LockDuration>'
             '</QueueDescription></content></entry>')
    requests.put(f"{orders.url}/orders?api-version=2021-05", data=entry, headers={"If-Match": "*"}, timeout=60).raise_for_status()
    policy = stored(orders)
    assert (policy["lease_seconds"], policy["mask"]) == (45, MASK) and has_original_secrets(orders)
