"""Advice about the login is only for a source that has never reached its broker."""
import pytest

from lib.observe import eventually


@pytest.mark.parametrize("connector", ["kafka"])
def test_an_outage_is_not_blamed_on_sasl(nixie, network):
    nixie.collect(2)
    network.fail("cut")
    eventually(lambda: "connect to Kafka" in str(nixie.status()["error"]), 120)
    assert "SASL" not in nixie.status()["error"]
