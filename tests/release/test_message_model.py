"""AMQP messages stored by a release have typed headers and standard properties in every protocol."""
import json

from lib import amqp_raw as wire
from lib.server import Server
from matrix.adapters import Sqs
from matrix.cell import Node

from .conftest import Released

HEADERS_MODE_AND_MESSAGE_ID = 0x3080
DURABLE = 2


def test_stored_amqp_messages_gain_the_new_views(release, tmp_path):
    properties = wire.table([("price", b"D\2\0\0\0\x96"), ("price", b"V")]) + b"\2" + wire.short("order-1")
    with Released(release / "build/nixie", tmp_path / "data", amqp="127.0.0.1:0") as old:
        raw = wire.AmqpRaw(old).login().channel()
        with raw.s:
            raw.send(wire.queue_declare(1, "orders", bits=DURABLE))
            raw.method(50, 11)
            raw.send(wire.publish(1, key="orders"), wire.content_header(1, 0, HEADERS_MODE_AND_MESSAGE_ID, properties), wire.qos(1, 0))
            raw.method(60, 11)
    with Server(tmp_path / "data") as new:
        node = Node(new)
        assert json.loads(node.cli("show", "order-1"))["message"]["header_list"] == [
            {"name": "price", "type": "decimal", "value": "1.50"}, {"name": "price", "type": "null", "value": None}]
        attributes = node.adapter(Sqs).receive("orders").native["MessageAttributes"]
        assert {name: a["StringValue"] for name, a in attributes.items()} == {"price": "1.50", "Nixie.MessageId": "order-1"}
        node.disconnect()
