"""Pub/Sub gives a dead letter a new id, so only its trace context identifies it."""
from lib.observe import eventually


def test_a_trace_context_finds_the_letter_unless_it_is_shared(nixie, broker):
    def context(number):
        return f"00-{'a' * 32}-{number:016x}-01"

    def report(message_id, number, error):
        body = {"message_id": message_id, "traceparent": context(number), "error": error}
        assert nixie.request("POST", f"/queues/{broker.work}/errors", body).status == 202

    [unique] = broker.put(broker.work, ["unique"], attributes={"googclient_traceparent": context(1)})
    [shared] = broker.put(broker.work, ["shared"], attributes={"googclient_traceparent": context(2)})
    report(unique, 1, "card declined")
    report(shared, 2, "one of two")
    report("a-message-that-recovered", 2, "one of two")
    broker.fail(2)
    nixie.collect(2)
    eventually(lambda: [m["payload"] for m in nixie.letters() if m["last_error"] == "card declined"] == ["unique"])
    assert "one of two" not in str(nixie.letters())
