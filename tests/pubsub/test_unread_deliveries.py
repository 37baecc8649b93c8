"""Messages that wait unread in a stream stay leased while the client extends earlier deliveries."""
import pytest

from pubsub.data_plane import Bench, ack_ids, texts


def deliver(bench, letters, **stream_fields):
    """Returns a subscription, its stream with a deadline of 10 s, and the deliveries."""
    s = bench.subscription()
    s.publish(*letters)
    stream = s.stream(**stream_fields)
    return s, stream, stream.settled()


def keep_extending(s, received, seconds, step=8):
    for _ in range(seconds // step):
        s.extend(step + 2, received)
        s.bench.advance(step)


def test_they_use_no_attempt(bench):
    s, stream, (a, b, c) = deliver(bench, "abc")
    keep_extending(s, a, 80)
    assert stream.settled() == []
    s.ack(a, b, c)
    assert [(m["deliveries"], m["retry_count"]) for m in s.queue.all(status="succeeded")] == [(1, 0)] * 3


def test_an_extension_on_the_stream_counts_too(bench):
    _, stream, (a, _) = deliver(bench, "ab")
    stream.call.send(modify_deadline_ack_ids=ack_ids([a]), modify_deadline_seconds=[60])
    assert stream.settled() == []
    bench.advance(59)
    assert stream.settled() == []
    bench.advance(1)
    assert texts(stream.settled()) == ["a", "b"]


@pytest.mark.parametrize("touch, returned", [(lambda s, m: s.ack(m), "b"), (lambda s, m: s.extend(600, m), "b"),
                                             (lambda s, m: s.nack(m), "bc")])
def test_a_delivery_before_a_touched_one_expires(bench, touch, returned):
    s, stream, (a, _, c, _) = deliver(bench, "abcd")
    s.extend(60, a)
    touch(s, c)
    again = stream.settled()
    bench.advance(10)
    assert sorted(texts(again + stream.settled())) == list(returned)


def test_an_ack_alone_keeps_nothing_leased(bench):
    s, stream, (a, _) = deliver(bench, "ab")
    bench.advance(9)
    s.ack(a)
    bench.advance(1)
    assert texts(stream.settled()) == ["b"]


def test_a_long_extension_ends_one_deadline_after_its_message(bench):
    s, stream, (a, _) = deliver(bench, "ab")
    s.extend(600, a)
    bench.advance(25)
    s.ack(a)
    bench.advance(9)
    assert stream.settled() == []
    bench.advance(1)
    assert texts(stream.settled()) == ["b"]


def test_a_crash_counts_within_one_deadline(bench):
    s, stream, (a, _) = deliver(bench, "ab")
    s.extend(600, a)
    bench.advance(10)
    stream.call.half_close()
    assert stream.call.receive() is None
    bench.advance(10)
    assert [(m["payload"], m["retry_count"]) for m in s.queue.all(status="pending")] == [("b", 1)]


def test_they_wait_for_an_hour_at_most(bench):
    s, stream, (a, _) = deliver(bench, "ab", stream_ack_deadline_seconds=600)
    keep_extending(s, a, 3500, step=500)
    s.extend(600, a)
    bench.advance(99)
    assert stream.settled() == []
    bench.advance(1)
    assert texts(stream.settled()) == ["b"]


def test_the_time_limit_still_applies(bench):
    s = bench.subscription()
    s.configure(max_attempt_seconds=30)
    s.publish(*"ab")
    stream = s.stream()
    keep_extending(s, stream.settled()[0], 24)
    assert stream.settled() == []
    bench.advance(6)
    assert texts(stream.settled()) == ["a", "b"]


def test_another_stream_keeps_nothing_leased(bench):
    s, _, (a,) = deliver(bench, "a", max_outstanding_messages=1, client_id="first")
    second = s.stream(client_id="second")
    s.publish("b")
    assert texts(second.settled()) == ["b"]
    keep_extending(s, a, 16)
    assert texts(second.settled()) == ["b"]


def test_a_late_ack_does_not_touch_the_later_delivery_of_its_message(bench):
    s, stream, (a, b, c) = deliver(bench, "abc")
    s.extend(600, c)
    bench.advance(10)
    assert texts(stream.settled()) == ["a", "b"]
    s.ack(b)
    bench.advance(10)
    assert stream.settled() == []


def test_extensions_of_expired_deliveries_count(bench):
    """A client that was frozen for a deadline still holds its messages, and does not read their new deliveries."""
    s, stream, (a, _) = deliver(bench, "ab", client_id="one")
    bench.advance(10)
    assert texts(stream.settled()) == ["a", "b"]
    keep_extending(s, a, 40)
    assert stream.settled() == []


@pytest.mark.parametrize("client_id, returned", [("one", []), ("another", ["b"])])
@pytest.mark.parametrize("restarts", [False, True])
def test_a_client_continues_on_a_new_stream(start, restarts, client_id, returned):
    bench = Bench(start())
    s, stream, (a,) = deliver(bench, "a", client_id="one")
    if restarts:
        bench.restart()
    else:
        stream.call.half_close()
        assert stream.call.receive() is None
    s.publish("b")
    stream = s.stream(client_id=client_id)
    assert texts(stream.settled()) == ["b"]
    keep_extending(s, a, 16)
    assert texts(stream.settled()) == returned
    bench.close()
