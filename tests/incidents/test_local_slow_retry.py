"""Incidents 5 to 7 on a local queue with the default timers, whose consumer retries by itself after 45 seconds."""
import contextlib

import pytest

from incidents.adapters import pika_delays
from incidents.drill import Drill
from incidents.scenarios import INCIDENTS


class Consumer(pika_delays.Consumer):
    reports_errors = False
    retry_seconds = 45
    patience_seconds = 120

    def set_up(self):
        super().set_up()
        self.channel.queue_declare("orders.retry", durable=True,
                                   arguments={**pika_delays.route_to(self.queue), "x-message-ttl": self.retry_seconds * 1000})

    def command(self):
        return self.python("pika_plain_retry.py")


@pytest.mark.parametrize("row", [5, 6, 7])
def test_slow_retry(row, tmp_path):
    with contextlib.ExitStack() as stack:
        INCIDENTS[row](Drill(Consumer, tmp_path, stack))
