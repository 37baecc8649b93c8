"""Ordering keys. tests/unit/test_rewind.c simulates the engine's part."""
import collections

import pytest

from pubsub.data_plane import Bench, texts


def ordered(bench, **settings):
    s = bench.subscription(enable_message_ordering=True, dead_letter_policy={"dead_letter_topic": bench.topic().name}, **settings)
    s.publish("1", "2", "3", ordering_key="k")
    return s


def test_a_key_waits_until_its_batch_is_settled(bench):
    s = ordered(bench)
    first, second, third = s.pull()
    s.publish("4", ordering_key="k")
    s.publish("no key")
    s.ack(third, second)
    s.extend(10, second)
    assert texts(s.pull()) == ["no key"]
    s.ack(first)
    assert texts(s.pull()) == ["4"] and s.queue.counts()["succeeded"] == 3


@pytest.mark.parametrize("failure", ["nack", "deadline"])
def test_a_failure_brings_back_later_messages(bench, failure):
    s = ordered(bench)
    first, second, third = s.pull()
    s.ack(first, third)
    if failure == "nack":
        s.nack(second)
    else:
        s.extend(5, second)
        bench.advance(5)
    s.ack(second, third)  # too late
    for expected in "23":
        again = s.pull()
        assert (texts(again), [r["delivery_attempt"] for r in again]) == ([expected], [2])
        s.ack(*again)


def test_without_a_limit_they_return_together(bench):
    s = bench.subscription(enable_message_ordering=True)
    s.publish("1", "2", "3", ordering_key="k")
    for _ in range(3):
        first, *later = s.pull()
        assert texts(later) == ["2", "3"]
        s.ack(*later)
        s.nack(first)


def test_no_message_exceeds_its_limit_behind_failing_ones(bench):
    s, deliveries = ordered(bench), collections.Counter()
    s.publish(*"456789", ordering_key="k")
    while received := s.pull():
        deliveries.update(texts(received))
        assert [r["delivery_attempt"] for r in received] == [deliveries[text] for text in texts(received)]
        for r in received[1:]:
            s.ack(r)
        (s.ack if texts(received) == ["9"] else s.nack)(received[0])
    assert max(deliveries.values()) == 5 and s.queue.counts()["succeeded"] == 1


def test_an_expired_batch_is_a_failure_only_of_its_first_message(bench):
    s = ordered(bench)
    s.publish(*"456789", ordering_key="k")
    s.extend(5, *reversed(s.pull()))
    bench.advance(5)
    assert sorted(m["retry_count"] for m in s.queue.all()) == [0] * 8 + [1]


def test_a_key_continues_after_its_dead_letter(bench):
    s = ordered(bench)
    for _ in range(5):
        first, *later = s.pull()
        for received in later:
            s.ack(received)
        s.nack(first)
    assert texts(s.pull()) == ["2", "3"]


def test_exactly_once_delivers_one_message_of_a_key_at_a_time(bench):
    s = ordered(bench, enable_exactly_once_delivery=True)
    for expected in "123":
        received = s.pull()
        assert texts(received) == [expected] and s.pull() == []
        s.ack(*received)


def test_keys_are_ignored_unless_ordering_is_enabled(bench):
    s = bench.subscription()
    s.publish("1", "2", ordering_key="k")
    assert texts(s.pull(1) + s.pull(1)) == ["1", "2"]


def test_a_restart_repeats_an_ack_that_was_ahead_of_its_turn(start):
    bench = Bench(start())
    s = ordered(bench)
    first, *later = s.pull()
    s.ack(*later)
    bench.restart()
    s.ack(first)
    bench.advance(300)
    again = s.pull()
    assert (texts(again), [r["delivery_attempt"] for r in again]) == (["2", "3"], [2, 2])
    bench.close()


def test_the_failures_of_earlier_messages_leave_a_message_three_deliveries(bench):
    s, failures = ordered(bench), collections.Counter()
    s.publish(*"456789", ordering_key="k")
    while received := s.pull():
        first, *later = received
        for each in later:
            s.ack(each)
        failures.update(texts([first]))
        (s.ack if failures[texts([first])[0]] > 2 else s.nack)(first)
    assert s.queue.counts()["succeeded"] == 9
