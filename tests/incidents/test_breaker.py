"""Incident 3 with a circuit breaker in place of `protect`."""
import contextlib

import pytest

from incidents.adapters import pika_delays
from incidents.drill import Drill
from incidents.scenarios import stage_outage


@pytest.mark.library("python")
def test_outage(tmp_path):
    with contextlib.ExitStack() as stack:
        drill = Drill(pika_delays.Consumer, tmp_path, stack)
        drill.configure(retry_rejected=True, breaker={"open_seconds": 1})
        drill.deploy("1")
        stage_outage(drill)
