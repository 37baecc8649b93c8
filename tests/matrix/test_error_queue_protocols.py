"""An error queue works through every protocol (docs/guides/error-queues.md)."""
import pytest

from lib.observe import eventually
from matrix.adapters import ADAPTERS

FAILURE = {"NServiceBus.ExceptionInfo.ExceptionType": "System.TimeoutException", "NServiceBus.ExceptionInfo.Message": "no answer",
           "NServiceBus.ExceptionInfo.StackTrace": "System.TimeoutException: no answer\n   at Acme.Orders.Charge(Order order)"}


@pytest.mark.parametrize("protocol", ADAPTERS, ids=lambda kind: kind.__name__)
def test_a_republished_message_is_redriven_and_fails_again(node, protocol):
    client, sender = node.adapter(protocol), protocol(node)
    origin, errors = f"sales-{protocol.__name__.lower()}", f"errors-{protocol.__name__.lower()}"
    node.call("PUT", f"/queues/{origin}")
    node.call("PUT", f"/queues/{errors}", {"error_queue": True})
    failure = {**FAILURE, "NServiceBus.FailedQ": origin}

    def letter():
        [found] = node.call("GET", f"/dead?queue={origin}")["letters"]
        assert (found["queue"], found["error_class"], found["last_error"]) == (errors, "System.TimeoutException", "no answer")
        return found

    sender.send(errors, "order", headers={"attempt": 7, **failure})
    first = letter()
    job = node.call("POST", "/redrives", {"queue": origin, "all": True})
    eventually(lambda: node.call("GET", f"/redrives/{job['id']}")["open"] == 1)
    delivery = client.receive(origin)
    assert (delivery.body, delivery.headers) == ("order", {"attempt": 7, "nixie-redrive": delivery.headers["nixie-redrive"]})

    sender.send(errors, delivery.body, headers={**delivery.headers, **failure})
    sender.close()
    client.ack(origin, delivery)
    job = node.call("GET", f"/redrives/{job['id']}")
    assert (job["succeeded"], job["died_again"], job["open"]) == (0, 1, 0)
    assert (letter()["death"]["group"], letter()["redrive_count"]) == (first["death"]["group"], 1)

    delivery = client.receive(errors)
    assert failure.items() <= delivery.headers.items()
    client.ack(errors, delivery)
    assert node.call("GET", f"/dead?queue={origin}")["letters"] == []
