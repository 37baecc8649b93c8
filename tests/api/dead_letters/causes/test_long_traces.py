"""A stack trace over the limit loses library frames, and keeps its root cause."""
import pytest

FRAMEWORK = "\tat org.springframework.messaging.AbstractMessageListenerContainer.invoke(AbstractMessageListenerContainer.java:100)\n" * 300
ROOT = "Caused by: java.lang.NullPointerException: customer is null\n\tat com.shop.Billing.onOrder(Billing.java:41)\n"
TRACE = f"org.springframework.ListenerFailedException: Listener threw exception\n{FRAMEWORK}{ROOT}{FRAMEWORK}"


@pytest.mark.parametrize("is_attached", [False, True])
def test_the_root_cause_is_stored(queue, is_attached):
    queue.enqueue("x")
    m = queue.claim()
    if is_attached:
        assert queue.client.post(f"{queue.path}/errors", {"receipt": m["lease"], "error": "failed", "detail": TRACE}).status < 300
    queue.fail(m, permanent=True, **({} if is_attached else {"error": "failed", "detail": TRACE}))
    detail = queue.read(m)["detail"]
    assert ROOT in detail and "\t... 294 frames omitted\n" in detail
