"""StreamingPull."""
import pytest

from lib.pubsub import RpcError
from pubsub.data_plane import Bench, ack_ids, texts


def test_every_end_of_a_lease_makes_room(bench):
    s = bench.subscription(retry_policy={"minimum_backoff": 600})
    s.publish(*"abcdefg")
    stream = s.stream(max_outstanding_messages=2, stream_ack_deadline_seconds=30)
    a, b = stream.settled()
    s.ack(a)
    [c] = stream.settled()
    stream.call.send(modify_deadline_ack_ids=ack_ids([b]), modify_deadline_seconds=[0])
    [d] = stream.take(1)
    s.extend(600, d)
    bench.advance(29)
    assert stream.settled() == []
    bench.advance(1)
    assert texts([a, b, c, d, *stream.settled()]) == list("abcde")


def test_the_byte_limit_lets_the_message_pass_that_reaches_it(bench):
    s = bench.subscription()
    s.publish("x" * 60, "y" * 5000, "z")
    stream = s.stream(max_outstanding_bytes=100)
    small, large = stream.take(2)
    s.ack(small)
    assert stream.settled() == []
    s.ack(large)
    assert texts(stream.take(1)) == ["z"]


def test_a_backlog_arrives_in_order_in_responses_under_4_mib(bench):
    s = bench.subscription()
    ids = s.publish(*["x" * 100_000] * 90)
    call = bench.rpc.stream(subscription=s.name, stream_ack_deadline_seconds=10)
    received = []
    while len(received) < len(ids):
        batch = call.receive()["received_messages"]
        assert 0 < len(batch) < 41
        received += [r["message"]["message_id"] for r in batch]
    assert received == ids


def test_streams_and_pulls_share_the_messages(bench):
    s = bench.subscription()
    streams = [s.stream() for _ in range(3)]
    s.publish(*["x"] * 30)
    assert [len(stream.settled()) for stream in streams] == [10, 10, 10]
    for _ in range(6):
        s.publish("x")
    assert [len(stream.settled()) for stream in streams] == [2, 2, 2]
    pull = bench.rpc.start("Pull", subscription=s.name, max_messages=1)
    s.publish("x", "x")
    assert len(pull.receive()["received_messages"]) == sum(len(stream.settled()) for stream in streams) == 1


def test_a_lease_outlasts_its_stream(bench):
    s = bench.subscription()
    s.publish("acked", "expires")
    stream = s.stream()
    acked, _ = stream.take(2)
    stream.call.half_close()
    assert stream.call.receive() is None
    assert s.pull() == []
    s.ack(acked)
    bench.advance(10)
    assert texts(s.pull()) == ["expires"]


def test_exactly_once_confirms_on_the_stream_and_every_response_has_the_properties(bench):
    s = bench.subscription(enable_exactly_once_delivery=True, enable_message_ordering=True)
    call = s.stream().call
    s.publish("a", "b")
    responses = [call.receive()]
    a, b = ack_ids(responses[0]["received_messages"])
    call.send(ack_ids=[a, a, "1-99"], modify_deadline_ack_ids=[a, b], modify_deadline_seconds=[10, 10])
    call.send()
    responses += [call.receive(), call.receive()]
    acked, changed = responses[1]["acknowledge_confirmation"], responses[1]["modify_ack_deadline_confirmation"]
    assert (acked["ack_ids"], acked["invalid_ack_ids"], changed["ack_ids"], changed["invalid_ack_ids"]) == ([a, a], ["1-99"], [b], [a])
    assert [r["subscription_properties"] for r in responses] == [{"exactly_once_delivery_enabled": True, "message_ordering_enabled": True}] * 3


@pytest.mark.parametrize("fields", [{"stream_ack_deadline_seconds": 9}, {"stream_ack_deadline_seconds": 601}, {"ack_ids": ["garbage"]},
                                    {"modify_deadline_seconds": [1]}])
def test_an_invalid_request_ends_the_stream(bench, fields):
    s = bench.subscription()
    with pytest.raises(RpcError, match="INVALID_ARGUMENT"):
        s.stream(**fields)
    call = s.stream().call
    call.send(**fields)
    with pytest.raises(RpcError, match="INVALID_ARGUMENT"):
        call.receive()


def test_pause_and_rate_limit_apply(bench):
    s = bench.subscription()
    stream = s.stream()
    s.queue.pause()
    s.configure(max_rate=0.5)
    s.publish("a", "b", "c")
    assert stream.settled() == []
    s.queue.resume()
    assert texts(stream.settled()) == ["a"]
    bench.advance(2)
    assert texts(stream.settled()) == ["b"]


def test_a_stream_is_a_worker_named_by_its_client_id(bench):
    s = bench.subscription()
    s.publish("x")
    [received] = s.stream(client_id="worker-7").take(1)
    [worker] = bench.api.get(f"/workers?queue={s.queue_name}").json["workers"]
    assert (worker["worker"], worker["protocol"]) == ("worker-7", "pubsub")
    assert s.queue.attempts(received["ack_id"].split("-")[0])[0]["worker"] == "worker-7"


def test_deleting_the_queue_over_http_ends_the_stream(bench):
    s = bench.subscription()
    call = s.stream().call
    s.queue.delete()
    with pytest.raises(RpcError, match="NOT_FOUND"):
        call.receive()


def test_shutdown_ends_streams_and_answers_pulls(start):
    bench = Bench(start())
    s = bench.subscription()
    pull = bench.rpc.start("Pull", subscription=s.name, max_messages=1)
    call = s.stream().call
    bench.server.terminate()
    with pytest.raises(RpcError, match="UNAVAILABLE"):
        call.receive()
    assert pull.receive() == {"received_messages": []}
    bench.close()
    assert bench.server.wait() == 0
