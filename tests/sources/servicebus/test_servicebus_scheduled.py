"""A message that is not active can still be in its entity."""
import pytest


@pytest.mark.parametrize("is_partitioned, reason", [(True, "unverified"), (False, "still holds")])
def test_a_deferred_letter_is_no_proof(nixie, broker, is_partitioned, reason):
    broker.declare(broker.work, {"partitioning": is_partitioned})
    broker.put(broker.dlq, ["a", "b"])
    nixie.collect(2, options=broker.with_settings)
    job = nixie.redrive(sample=1)
    with broker.connect() as amqp:
        amqp.receiver(broker.work).receive().defer()
    assert nixie.wait_for_job(job, lambda job: reason in str(job["waiting_for"]))["state"] == "sampling"
