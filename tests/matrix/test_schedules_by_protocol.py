"""The runs of a schedule, through each protocol."""
import pytest

from lib.schedules import MINUTELY, due
from matrix.adapters import Amqp, Http, PubSub, ServiceBus, Sqs
from matrix.cell import Cell
from matrix.places import PLACES

PROTOCOLS = [Http, Amqp, Sqs, PubSub, ServiceBus]


def cell_with_one_run(node, protocol, place=PLACES[0]):
    cell = Cell(node, None, protocol, protocol, place)
    cell.configure(schedules=[{**MINUTELY, "payload": "report"}])
    node.advance(60)
    cell.info()
    node.call("POST", f"/queues/{cell.queue}/schedules/minutely/pause")
    return cell


def view(cell):
    return cell.node.call("GET", f"/queues/{cell.queue}/schedules")["schedules"][0]


@pytest.mark.parametrize("protocol, place", [(protocol, PLACES[0]) for protocol in PROTOCOLS] + [(Http, place) for place in PLACES[1:]])
def test_a_run_dies_and_is_redriven(node, protocol, place):
    cell = cell_with_one_run(node, protocol, place)
    delivery = cell.exhaust()
    assert (delivery.body, delivery.headers) == ("report", {"nixie-schedule": "minutely", "nixie-due": due(node.seconds // 60 * 60)})
    assert cell.info()["health"]["state"] == "degraded"
    cell.run_job("/redrives")
    assert view(cell)["broken"] and view(cell)["last_run"]["outcome"] == "redriven"
    cell.consume()
    assert cell.info()["health"]["state"] == "healthy" and view(cell)["last_run"]["outcome"] == "succeeded"


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_returned_run_is_failing(node, protocol):
    cell = cell_with_one_run(node, protocol)
    cell.worker.fail(cell.queue, cell.receive())
    node.advance(300)
    assert view(cell)["broken"] and view(cell)["last_run"]["outcome"] == "failing"
