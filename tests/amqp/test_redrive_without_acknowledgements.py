"""A delivery to a consumer with auto-ack is no proof for a redrive."""
import functools

import pytest

from lib.error_queues import shop  # noqa: F401
from lib.jobs import Jobs, bury
from lib.observe import eventually


@pytest.mark.parametrize("polls", [False, True])
@pytest.mark.parametrize("auto_ack", [False, True])
def test_only_an_acknowledgement_passes_the_sample(shop, auto_ack, polls):  # noqa: F811
    bury(shop.orders, 3)
    jobs = Jobs(shop.api)
    job = functools.partial(jobs.read, jobs.redrive(queue="orders", sample=1))
    eventually(lambda: job()["sent"] == 1)
    method, _, _ = (shop.channel.basic_get("orders", auto_ack=auto_ack) if polls
                    else next(shop.channel.consume("orders", auto_ack=auto_ack, inactivity_timeout=60)))
    if not auto_ack:
        shop.channel.basic_ack(method.delivery_tag)
    eventually(lambda: job()["state"] != "sampling")
    if auto_ack:
        assert (job()["state"], job()["succeeded"], job()["unverified"], job()["remaining"]) == ("stopped", 0, 1, 2)
        assert "turn off its auto-ack" in job()["stop_reason"]
    else:
        assert (job()["state"], job()["succeeded"]) == ("running", 1)
