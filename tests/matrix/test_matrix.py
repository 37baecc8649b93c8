"""Every feature, for every producer protocol, consumer protocol and dead-letter location. Select cells as in `-k park-Sqs-Amqp`."""
import itertools

import pytest

from matrix import manual
from matrix.adapters import ADAPTERS, CONSUMERS
from matrix.cell import Cell
from matrix.features import FEATURES, is_tested
from matrix.places import PLACES

CELLS = [pytest.param(feature, producer, consumer, place,
                      id="-".join(part.__name__ for part in (feature.scenario, producer, consumer, place.create)))
         for feature, producer, consumer, place in itertools.product(FEATURES, ADAPTERS, CONSUMERS, PLACES)
         if is_tested(feature, producer, consumer, place)]


@pytest.mark.parametrize("feature, producer, consumer, place", CELLS)
def test_cell(node, spare, feature, producer, consumer, place):
    cell = Cell(node, spare, producer, consumer, place)
    feature.scenario(cell)
    assert cell.info()["conservation"]["holds"]


def test_the_manual_page_is_current():
    assert manual.PAGE.read_text() == manual.render(), manual.__doc__
