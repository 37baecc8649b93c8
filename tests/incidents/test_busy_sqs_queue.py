"""A redrive to an attached SQS queue that is never empty."""
import contextlib

import pytest

from incidents.attached.sqs_consumer import Consumer
from incidents.drill import Drill
from incidents.ledger import healthy
from incidents.redrive import Redrive
from incidents.scenarios import dead_letters


class DefaultObservation(Consumer):
    observe_options = ()


@pytest.mark.library("typescript")
def test_a_message_in_flight_does_not_stall_the_redrive(tmp_path):
    Consumer.install()
    with contextlib.ExitStack() as stack:
        drill = Drill(DefaultObservation, tmp_path, stack)
        letters = dead_letters(drill, 200)
        drill.ledger.switch(healthy)
        broker, queue = drill.adapter.broker, drill.adapter.queue
        url = broker.urls[queue]
        drill.stop_consumer()
        drill.require("the consumer's last long poll ends", lambda: int(broker.attributes(queue)["ApproximateNumberOfMessages"]) > 1)
        broker.client.set_queue_attributes(QueueUrl=url, Attributes={"VisibilityTimeout": "600"})
        held, = broker.receive(queue, 1)  # as by a slow worker
        drill.deploy("2")

        redrive = Redrive(drill, letters)
        redrive.expect_unattended(letters)
        broker.client.change_message_visibility(QueueUrl=url, ReceiptHandle=held["ReceiptHandle"], VisibilityTimeout=0)
        redrive.audit(pages=1)
