"""Pull, Acknowledge and ModifyAckDeadline, with and without exactly-once delivery."""
import pytest

from lib.pubsub import RpcError
from lib.webhooks import Endpoint
from pubsub.data_plane import Bench, ack_ids, texts


def waiting_pull(s):
    call = s.bench.rpc.start("Pull", subscription=s.name, max_messages=10)
    s.bench.rpc.call("GetSubscription", name=s.name)  # a connection's calls start in order
    return call


def test_a_waiting_pull_gets_the_next_message_and_a_cancelled_one_does_not(bench):
    s = bench.subscription()
    cancelled, waiting = waiting_pull(s), waiting_pull(s)
    cancelled.cancel()
    s.publish("x")
    assert texts(waiting.receive()["received_messages"]) == ["x"]


def test_an_empty_pull_is_answered_before_its_deadline(bench):
    s = bench.subscription()
    assert s.call("Pull", max_messages=1, timeout=3) == {"received_messages": []}


@pytest.mark.parametrize("method, code", [("DeleteSubscription", "NOT_FOUND"), ("DetachSubscription", "FAILED_PRECONDITION")])
def test_waiting_consumers_learn_that_the_subscription_is_gone(bench, method, code):
    s = bench.subscription()
    calls = [waiting_pull(s), waiting_pull(s), s.stream().call, s.stream().call]
    bench.rpc.call(method, name=s.name)
    for receive in [*(call.receive for call in calls), s.pull, s.stream]:
        with pytest.raises(RpcError, match=code):
            receive()


def test_a_response_with_large_attributes_stays_under_4_mib(bench):
    s = bench.subscription()
    s.publish(*[{"attributes": {str(i): "v" * 1000 for i in range(100)}}] * 45)
    assert 10 < len(s.pull()) < 40


def test_a_deadline_can_be_extended_and_shortened(bench):
    s = bench.subscription(ack_deadline_seconds=20)
    s.publish("default", "longer", "shorter")
    _, longer, shorter = s.pull()
    s.extend(30, longer)
    s.extend(10, shorter)
    for expected in ("shorter", "default", "longer"):
        bench.advance(9)
        assert s.pull() == []
        bench.advance(1)
        again = s.pull()
        assert texts(again) == [expected]
        s.ack(*again)


def test_an_extension_that_arrives_after_its_nack_does_nothing(bench):
    s = bench.subscription()
    s.publish("x")
    [first] = s.pull()
    s.nack(first)
    s.extend(600, first)
    [second] = s.pull()
    s.nack(first)
    assert s.pull() == [] and (first["delivery_attempt"], second["delivery_attempt"]) == (0, 0)


def test_a_late_ack_counts_but_not_after_a_replay(bench):
    s = bench.subscription()
    s.publish("late", "replayed")
    late, replayed = s.pull()
    message_id = replayed["ack_id"].split("-")[0]
    s.queue.act(message_id, "fail", permanent=True)
    s.queue.act(message_id, "replay")
    bench.advance(10)
    s.ack(late, replayed)
    assert texts(s.pull()) == ["replayed"]


def test_an_ack_id_does_not_fit_a_recreated_subscription(bench):
    s = bench.subscription()
    s.publish("old")
    old = s.pull()
    bench.rpc.call("DeleteSubscription", name=s.name)
    s.create()
    s.publish("new")
    s.pull()
    s.ack(*old)
    assert s.queue.counts()["processing"] == 1


def test_the_retry_policy_delays_nacked_and_expired_messages(bench):
    s = bench.subscription(retry_policy={"minimum_backoff": 10, "maximum_backoff": 15})
    s.publish("x")
    s.nack(*s.pull())
    for seconds in (10, 15):
        bench.advance(seconds - 1)
        assert s.pull() == []
        bench.advance(1)
        assert texts(s.pull()) == ["x"]
        bench.advance(10)


@pytest.mark.parametrize("method, fields", [
    ("Pull", {}), ("Acknowledge", {}), ("Acknowledge", {"ack_ids": ["1-1", "garbage"]}), ("Acknowledge", {"ack_ids": ["1-0"]}),
    ("Acknowledge", {"ack_ids": ["1234567890123-1"] * 35_000}), ("ModifyAckDeadline", {"ack_ids": ["1-1"], "ack_deadline_seconds": -1})])
def test_invalid_requests(bench, method, fields):
    with pytest.raises(RpcError, match="INVALID_ARGUMENT"):
        bench.subscription().call(method, **fields)


def test_leases_and_acks_survive_a_kill(start):
    bench = Bench(start())
    s = bench.subscription(enable_exactly_once_delivery=True)
    s.publish("acked", "extended", "expires")
    acked, extended, _ = s.pull()
    s.ack(acked)
    s.extend(600, extended)
    bench.restart()
    bench.advance(300)
    assert texts(s.pull()) == ["expires"]
    s.ack(acked, extended)
    assert s.queue.counts()["succeeded"] == 2
    bench.close()


@pytest.mark.parametrize("method, fields", [("Acknowledge", {}), ("ModifyAckDeadline", {"ack_deadline_seconds": 30})])
def test_exactly_once_names_the_ids_that_failed(bench, method, fields):
    s = bench.subscription(enable_exactly_once_delivery=True)
    s.publish("expired", "valid")
    expired, valid = s.pull()
    s.extend(600, valid)
    bench.advance(60)
    assert texts(s.pull()) == ["expired"]
    with pytest.raises(RpcError, match="INVALID_ARGUMENT") as error:
        s.call(method, ack_ids=[*ack_ids([expired, valid]), "garbage"], **fields)
    assert error.value.info == {"reason": "EXACTLY_ONCE_ACKID_FAILURE", "domain": "pubsub.googleapis.com",
                                "metadata": dict.fromkeys([expired["ack_id"], "garbage"], "PERMANENT_FAILURE_INVALID_ACK_ID")}
    assert s.queue.counts()["succeeded"] == (method == "Acknowledge")


def test_exactly_once_never_names_only_some_failed_ids(bench):
    s = bench.subscription(enable_exactly_once_delivery=True)
    with pytest.raises(RpcError, match="INVALID_ARGUMENT") as error:
        s.call("Acknowledge", ack_ids=[f"{10**15 + i}-1" for i in range(1000)])
    assert not error.value.info


def test_a_push_subscription_cannot_be_pulled(start):
    bench = Bench(start("--push-allow", "127.0.0.1"))
    s = bench.subscription()
    stream = s.stream()
    with Endpoint() as endpoint:
        s.call("ModifyPushConfig", push_config={"push_endpoint": endpoint.url})
    for receive in (stream.call.receive, s.pull):
        with pytest.raises(RpcError, match="FAILED_PRECONDITION"):
            receive()
    bench.close()
