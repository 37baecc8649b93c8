"""A message that exceeds `payload-max` counts as a refusal, whatever its protocol."""
import contextlib
from collections.abc import Callable

import pytest

from lib.server import Server
from matrix.adapters import ADAPTERS, Adapter, PubSub
from matrix.cell import Cell, Node
from matrix.places import PLACES


@pytest.mark.parametrize("protocol", ADAPTERS)
@pytest.mark.parametrize("size", [2000, 20000], ids=["payload", "body"])
def test_messages_that_are_too_large_are_a_problem_of_the_server(start: Callable[..., Server], protocol: type[Adapter], size: int) -> None:
    node = Node(start("--payload-max", "1K", "--body-max", "10K", amqp="127.0.0.1:0"))
    cell = Cell(node, None, protocol, protocol, PLACES[0])
    cell.send("fits")
    for seconds in 75, 75, 75, 75, 0:
        with contextlib.suppress(Exception):  # each client has its own error
            cell.send("x" * size)
        if protocol is not PubSub:  # the others can lose their connection or channel
            node.adapters.pop(protocol).close()
        node.call("GET", "/doctor")
        node.advance(seconds)
    assert cell.info()["counts"]["pending"] == 1
    [finding] = [f for f in node.call("GET", "/doctor")["findings"] if f["code"] == "D183"]
    assert "payload-max" in str(finding)
    node.disconnect()
