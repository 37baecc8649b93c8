"""A redrive does not move dead letters to a queue that delivers nothing."""
import pytest

from lib.webhooks import eventually


@pytest.fixture(params=["forwarded", "in place"])
def failed(request, pubsub, client, project):
    """The subscription `work` has one dead letter. Returns its queue."""
    for topic in ("orders", "failed"):
        pubsub.call("CreateTopic", name=f"{project}/topics/{topic}")
    if request.param == "forwarded":
        pubsub.call("CreateSubscription", name=f"{project}/subscriptions/dead", topic=f"{project}/topics/failed")
    pubsub.call("CreateSubscription", name=f"{project}/subscriptions/work", topic=f"{project}/topics/orders",
                dead_letter_policy={"dead_letter_topic": f"{project}/topics/failed", "max_delivery_attempts": 1})
    pubsub.call("Publish", topic=f"{project}/topics/orders", messages=[{"data": b"x"}])
    queue = client.queue(f"//{project.split('/')[1]}/work")
    queue.fail(queue.claim())
    return queue


def redrive(client, queue, **members):
    return client.post("/redrives", {"queue": queue.name, "all": True, **members})


@pytest.mark.parametrize("members", [{}, {"home": True}])
def test_the_letters_of_a_detached_subscription_stay_dead(pubsub, client, project, failed, members):
    pubsub.call("DetachSubscription", name=f"{project}/subscriptions/work")
    path = f"/redrives/{redrive(client, failed, **members).json['id']}"
    eventually(lambda: client.get(path).json["state"] == "done")
    (letter,) = failed.letters()
    assert "detached" in failed.replay(letter, expect=409)["detail"]
    assert failed.counts()["pending"] == 0


def test_a_snapshot_or_detached_subscription_is_refused_as_the_destination(pubsub, client, project, failed):
    pubsub.call("CreateSnapshot", name=f"{project}/snapshots/before", subscription=f"{project}/subscriptions/work")
    pubsub.call("CreateSubscription", name=f"{project}/subscriptions/idle", topic=f"{project}/topics/orders", detached=True)
    for name in ("snapshot:before", "idle"):
        reply = redrive(client, failed, to=failed.name.replace("work", name))
        assert reply.status == 409 and "delivers no messages" in reply.json["detail"]
    assert len(failed.letters()) == 1
