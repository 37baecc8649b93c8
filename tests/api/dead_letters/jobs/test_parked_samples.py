"""With `order: park`, a redrive does not wait for letters that are parked behind its own."""
import pytest

from lib.redrive_scene import Scene


@pytest.fixture
def scene(start):
    return Scene(start())


def import_letters(scene, keys):
    """Imported letters have no position in their key until they are resent."""
    other = scene.client.queue("other")
    other.batch([{"payload": "x", "key": key} for key in keys])
    scene.drain(error="Imported", queue=other)
    letters = sorted(other.letters(attempts="yes", exact="yes"), key=lambda letter: letter["id"])
    other.delete(discard=True)
    scene.advance(1)
    scene.client.take_in("orders", letters)


@pytest.mark.parametrize("policy", [{}, {"dead_target": {"queue": "dlq"}}])
@pytest.mark.parametrize("is_adaptive", [False, True])
def test_the_letter_that_parks_a_key_is_sent_first(scene, policy, is_adaptive):
    scene.client.queue("dlq").put()
    scene.queue.put(order="park", **policy)
    scene.queue.enqueue(key="a")
    import_letters(scene, "a" * 30)
    scene.work("Boom")
    scene.redrive(sample=2, adaptive=is_adaptive)
    assert len(scene.drain()) == 31


@pytest.mark.parametrize("keys, result", [("a" * 30, ("stopped", 0, 9)), ("aabcdefghi" + "a" * 40 + "jklm", ("running", 12, 41))])
def test_a_sample_ends_although_its_failure_parks_a_part_of_it(scene, keys, result):
    scene.queue.put(order="park")
    scene.queue.enqueue("the queue is never empty", delay_seconds=3600)
    import_letters(scene, keys)
    scene.redrive(sample=10)
    scene.work("Boom", count=1)
    for _ in range(10):
        scene.drain()
        scene.advance(1)
    assert scene.job("state", "succeeded", "open") == result
