"""The dry run of a policy change has the outcome of the change itself."""
import pytest


@pytest.mark.parametrize("method", ["PUT", "PATCH"])
@pytest.mark.parametrize("conflict", ["order", "cycle", "allow_from"])
def test_it_is_refused_like_the_change(world, method, conflict):
    queue = world.queue(max_retries=3)
    queue.enqueue("x")
    other = world.queue(**{"dead_target": {"queue": queue.name}} if conflict == "cycle" else {"allow_from": ["another"]})
    change = {"order": "block"} if conflict == "order" else {"dead_target": {"queue": other.name}}
    dry, real = (world.client.call(method, queue.path + query, change) for query in ("?dry_run=true", ""))
    assert real.status >= 400
    assert (dry.status, dry.json) == (real.status, real.json)


def test_an_invalid_vhost_is_refused_before_any_write(client):
    path = f"/queues/%2F%2F{'v' * 240}%2Fq"
    dry, real = (client.put(path + query, {"protocols": {"amqp": {"arguments": {}}}}) for query in ("?dry_run=true", ""))
    assert dry.status == real.status >= 400
    assert client.get(path).status == 404


def test_it_does_not_restore_a_deleted_queue(world):
    queue = world.queue(mask=["payload.card"])
    queue.delete()
    assert world.client.put(queue.path + "?dry_run=true", {}).json["action"] == "create"
    queue.info(expect=404)
    assert queue.put(expect=201, max_retries=7)["policy"]["mask"] == ["payload.card"]


@pytest.mark.parametrize("query", ["?dry_run=true", ""])
def test_a_target_that_excludes_its_source_does_not_block_other_changes(world, query):
    dlq = world.queue(max_retries=3)
    queue = world.queue(dead_target={"queue": dlq.name})
    dlq.put(allow_from=["another"])
    assert world.client.patch(queue.path + query, {"max_retries": 9}).status == 200
