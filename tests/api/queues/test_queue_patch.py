"""PATCH /queues/{queue}, If-Match, and `nixie queues --set`."""
import pytest

from lib.server import run


def patch(queue, body, status=200, query="", **more):
    reply = queue.client.patch(queue.path + query, body, **more)
    assert reply.status == status, reply
    return reply.json


def test_only_named_members_change(queue):
    before = queue.put(max_retries=7, owner="ann", max_rate=0.5, breaker={"share": 0.3}, rules=[{"error": "X", "action": "dead"}])["policy"]
    after = patch(queue, {"max_retries": None, "breaker": {"probes": 4}})["policy"]
    assert after == {**before, "max_retries": 3, "breaker": {**before["breaker"], "probes": 4}}


def test_a_new_backoff_kind_keeps_the_members_that_apply(queue):
    queue.put(backoff={"base_seconds": 9, "jitter": "full"})
    assert patch(queue, {"backoff": {"kind": "fixed"}})["policy"]["backoff"] == {"kind": "fixed", "base_seconds": 9, "jitter": "full"}
    patch(queue, {"backoff": {"kind": "list", "list_seconds": [1]}})
    assert patch(queue, {"backoff": {"kind": None}})["policy"]["backoff"]["kind"] == "exponential"


def test_alert_secrets_are_kept(queue):
    alerts = [{"kind": "dead_letter", "url": "https://alerts.invalid/", "secret": "s3cret"}]
    queue.put(alerts=alerts)
    assert "s3cret" not in str(patch(queue, {"owner": "ann"})) + str(queue.client.get(queue.path + "/effective").json)
    assert queue.client.put(queue.path + "?dry_run=true", {"owner": "ann", "alerts": alerts}).json["action"] == "none"


@pytest.mark.parametrize("body", [
    [], None, {"max_retries": 0}, {"max_retrys": None}, {'"': 1}, {"backoff": {"kind": "list"}}, {"protocols": []},
    {"protocols": {"smtp": {}}}, {"protocols": {"sqs": 1}}, {"protocols": {"sqs": {"modified_at": 1}}},
    {"protocols": {"sqs": {"tags": {"a": 1}}}}, {"protocols": {"sqs": {"receive_wait_seconds": 21}}},
    {"protocols": {"sqs": {"redrive_allow_policy": "{}"}}}, {"protocols": {"sqs": {"access_policy": 1}}},
    {"protocols": {"amqp": 1}}, {"protocols": {"amqp": {"arguments": {"x-message-ttl": -1}}}},
], ids=str)
def test_an_invalid_patch_changes_nothing(queue, body):
    before = queue.put(owner="ann")
    patch(queue, body, 422)
    assert queue.info() == before


def test_dry_run_and_missing_queue(queue):
    patch(queue, {}, 404)
    assert queue.client.put(queue.path, {}, headers={"If-Match": "*"}).status == 412
    before = queue.put()
    assert [patch(queue, body, query="?dry_run=true")["action"] for body in ({}, {"owner": "ann"})] == ["none", "change"]
    assert queue.info() == before


@pytest.mark.parametrize("method", ["PUT", "PATCH"])
@pytest.mark.parametrize("change", [{"owner": "ann"}, {"protocols": {"sqs": {"tags": {"a": "b"}}}}])
def test_if_match_prevents_a_lost_update(queue, method, change):
    etag = f'"{queue.put()["etag"]}"'
    queue.enqueue()
    assert queue.client.get(queue.path).headers["ETag"] == etag
    first = queue.client.call(method, queue.path, change, headers={"If-Match": f'"other", {etag}'})
    second = queue.client.call(method, queue.path, {"owner": "bob"}, headers={"If-Match": etag})
    assert (first.status, second.status) == (200, 412)
    assert queue.info() == first.json


def test_the_command_line(server, queue):
    def change(*settings, options=()):
        return run("queues", queue.name, "--server", f"http://127.0.0.1:{server.port}", *options, *(f"--set={s}" for s in settings))

    etag = queue.put(max_retries=9, ttl_seconds=5)["etag"]
    done = change("backoff.cap_seconds=10m", "backoff.jitter=full", "ttl_seconds=null", "owner=#billing", "allow_from=[a, b]",
                  options=["--if-match", etag])
    assert done.returncode == 0, done.stderr
    p = queue.info()["policy"]
    assert (p["max_retries"], p["ttl_seconds"], p["owner"], p["allow_from"]) == (9, None, "#billing", ["a", "b"])
    assert (p["backoff"]["cap_seconds"], p["backoff"]["jitter"]) == (600, "full")
    assert "read it again" in change("owner=bob", options=["--if-match", etag]).stderr
    assert [change(s).returncode for s in ("owner", "owner=", "=1", "rules=[", "a." * 40 + "b=1")] == [2, 2, 2, 2, 1]
    assert queue.info()["policy"] == p
