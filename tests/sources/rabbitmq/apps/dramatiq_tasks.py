"""Dramatiq with one retry and its default backoff. Arguments: port, queue, count."""
import os
import signal
import sys

import dramatiq
from dramatiq.brokers.rabbitmq import RabbitmqBroker

port, queue, count = sys.argv[1:]
broker = RabbitmqBroker(host="127.0.0.1", port=int(port), confirm_delivery=True)


@dramatiq.actor(broker=broker, queue_name=queue, max_retries=1)
def charge(number: int) -> None:
    is_fixed = os.path.exists("fixed")
    with open("ledger", "a") as ledger:
        ledger.write(f"{'done' if is_fixed else 'failed'} {number}\n")
    if not is_fixed:
        raise RuntimeError("no stock")


dramatiq.Worker(broker).start()
for n in range(int(count)):
    charge.send(n)
signal.pause()
