"""The text, the Retry-After and the certainty of the errors of Pub/Sub."""
import pytest

from lib.pubsub_broker import ProxyHandler


def error(status, code):
    return status, {"error": {"code": status, "status": code, "message": "as the test asked"}}


@pytest.mark.parametrize(("reply", "is_uncertain"), [
    (error(429, "RESOURCE_EXHAUSTED"), False), (error(401, "UNAUTHENTICATED"), False), (error(499, "CANCELLED"), True),
    (error(503, "UNAVAILABLE"), True), (None, True)])
def test_only_an_uncertain_send_may_be_a_duplicate(nixie, broker, proxy, reply, is_uncertain):
    def fail_once(*_):
        del proxy.hooks["publish"]
        if reply is None:  # libcurl must not repeat the request by itself
            raise ConnectionAbortedError
        return reply

    proxy.RequestHandlerClass = type("KeepAlive", (ProxyHandler,), {"protocol_version": "HTTP/1.1"})
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    proxy.hooks["publish"] = fail_once
    job = nixie.redrive(topic=broker.work)
    nixie.wait(sent=1)
    assert nixie.reports_duplicates(job) == is_uncertain


def test_retry_after_outlasts_the_reader(nixie, proxy):
    pulls, proxy.retry_after = [], "3600"
    proxy.hooks["pull"] = lambda body, _: pulls.append(body) or (429, b"as the test asked")
    nixie.add()
    assert "as the test asked (retry after 3600 s)" in nixie.await_retries() and len(pulls) == 1
