"""Subscriptions of a dead-letter topic that have a dead-letter topic of their own."""
import pytest

from pubsub.data_plane import texts


def forwarding_to(topic):
    return {"dead_letter_policy": {"dead_letter_topic": topic.name, "max_delivery_attempts": 1}}


def fail(*subscriptions):
    for s in subscriptions:
        [received] = s.pull()
        s.nack(received)


def replay(s):
    [letter] = s.queue.letters()
    s.queue.replay(letter)


def chain(bench, length):
    topics = [bench.topic() for _ in range(length)]
    forwarding = [topic.subscribe(**forwarding_to(after)) for topic, after in zip(topics, topics[1:], strict=False)]
    topics[0].publish("x")
    return topics, [*forwarding, topics[-1].subscribe()]


def test_a_redriven_letter_passes_through_the_whole_chain_again(bench):
    _, (work, second, third, last) = chain(bench, 4)
    for _ in range(2):
        fail(work, second, third)
        replay(work)
    fail(work, second, third)
    assert [letter["queue"] for letter in work.queue.letters()] == [last.queue_name]


def test_so_does_one_in_a_chain_of_dead_letter_targets(bench):
    work, second, last = (bench.api.queue(f"chain-{i}") for i in range(3))
    last.put()
    second.put(max_retries=1, dead_target={"queue": last.name})
    work.put(max_retries=1, dead_target={"queue": second.name})
    work.enqueue()
    for _ in range(2):
        for q in work, second:
            q.fail(q.claim())
        [letter] = work.letters()
        assert letter["queue"] == last.name
        work.replay(letter)


def test_a_redriven_letter_reaches_every_subscription_again(bench):
    topics, (work, second, _) = chain(bench, 3)
    other = topics[1].subscribe()
    fail(work)
    other.ack(*other.pull())
    fail(second)
    replay(work)
    fail(work)
    assert texts(second.pull()) == texts(other.pull()) == ["x"]


@pytest.mark.parametrize("redrives", [0, 2])
def test_a_loop_ends_after_one_round(bench, redrives):
    one, two = bench.topic(), bench.topic()
    first, second = one.subscribe(**forwarding_to(two)), two.subscribe(**forwarding_to(one))
    one.publish("x")
    fail(first, second)
    for _ in range(redrives):
        replay(first)
        fail(first, second)
    assert first.pull() == second.pull() == []
    assert len(first.queue.letters()) == 1


def test_a_cause_is_not_listed_for_a_queue_that_its_letters_have_left(bench):
    _, (work, second, last) = chain(bench, 3)
    fail(work, second)
    assert [len(s.queue.groups()) for s in (work, second, last)] == [1, 0, 1]


def chain_with_a_copy_as_the_letter(bench):
    topics, (work, second, last) = chain(bench, 3)
    other = topics[2].subscribe()
    fail(work, second)
    last.ack(*last.pull())
    return work, second, other


def test_a_copy_from_a_chain_is_a_letter_again_after_a_redrive(bench):
    work, second, _ = chain_with_a_copy_as_the_letter(bench)
    replay(work)
    fail(work)
    assert [letter["queue"] for letter in work.queue.letters()] == [second.queue_name]


def test_a_copy_from_a_chain_returns_to_its_source_through_the_dead_letter_queue(bench):
    work, second, other = chain_with_a_copy_as_the_letter(bench)
    replay(other)
    assert (texts(work.pull()), second.pull()) == (["x"], [])


def test_a_dead_letter_queue_counts_only_its_part_of_a_cause(bench):
    topics, (work, second, last) = chain(bench, 3)
    fail(work, second)
    for text in "yz":
        topics[0].publish(text)
        fail(work)
    assert [[g["count"] for g in s.queue.groups()] for s in (work, second, last)] == [[3], [2], [1]]
    assert [g["stored_in"] for g in last.queue.groups()] == [last.queue_name]
