"""The policy of an SQS queue, changed over HTTP."""
import pytest

from lib.sqs_queue import Queue


@pytest.fixture
def path(raw, client, name):
    Queue(raw, client, name)
    return f"/queues/{name}"


@pytest.mark.parametrize("patch", [None, {}, {"owner": "ann"}])
def test_its_own_policy_is_no_change(client, path, patch):
    if patch is not None:
        assert client.patch(path, patch).status == 200
    assert client.put(path + "?dry_run=true", client.get(path).json["policy"]).json["action"] == "none"


def test_a_new_backoff_kind_gets_its_defaults(client, path):
    backoff = client.patch(path, {"backoff": {"kind": "exponential"}}).json["policy"]["backoff"]
    assert (backoff["factor"], backoff["cap_seconds"]) == (2, 3600)
