"""No protocol delivers a message while a clock jump withholds it, and each does after the correction."""
import pytest

from lib.false_clock import FalseClock
from lib.observe import eventually
from lib.server import Server
from matrix.adapters import ADAPTERS, Http
from matrix.cell import Cell, Node
from matrix.places import PLACES


@pytest.mark.parametrize("consumer", ADAPTERS)
def test_a_withheld_message_returns(tmp_path, consumer):
    clock = FalseClock(tmp_path / "clock")
    with Server(tmp_path / "data", "--segment-bytes", "8M", amqp="127.0.0.1:0", test_clock=False, env=clock.env) as server:
        node = Node(server)
        c = Cell(node, None, Http, consumer, PLACES[0])
        c.send("before", ttl=86400)
        clock.shift("+400d")
        eventually(lambda: node.call("GET", "/clock")["grace_until"])
        c.send("during", ttl=86400)
        assert c.drain() == ["during"]

        clock.shift("+0")
        eventually(lambda: not (state := node.call("GET", "/clock"))["grace_until"] and not state["correcting"])
        assert c.drain() == ["before"] and c.letters() == []
        node.disconnect()
