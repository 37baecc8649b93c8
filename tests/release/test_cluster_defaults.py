"""During a rolling upgrade, nodes of two releases agree on whether their `default.*` settings are equal."""
# ruff: noqa: F811
import pytest
from cluster.conftest import broker, kafka_cache  # noqa: F401

from lib.client import Client
from lib.cluster import wait_until
from lib.server import Server

from .cluster_data import flags, program, topic, wait_until_leading  # noqa: F401
from .conftest import Released, releases_since

BUILT_IN = ["max_retries=3", "lease_seconds=5m", "backoff.cap_seconds=1h", "outage_share=50%", "outage_seconds=1h", "protect=false"]


@pytest.mark.parametrize("release", releases_since("1c7c6cb1"), indirect=True)
@pytest.mark.parametrize("old_defaults, differs", [(BUILT_IN, False), (["outage_seconds=2h"], True)], ids=["equal", "different"])
def test_only_a_different_default_is_reported(program, topic, tmp_path, old_defaults, differs):
    common = "--default.objectives.finish_seconds=1h"
    # The region always differs, which shows that the comparison has happened.
    old_flags = [common, "--sqs-region=elsewhere", *(f"--default.{setting}" for setting in old_defaults)]
    with Server(tmp_path / "a", *flags(topic, "a"), common) as leader:
        wait_until_leading(leader)

        def different():
            return [name for node in Client(leader).get("/cluster").json["nodes"] for name in node["different_settings"]]

        with Released(program, tmp_path / "b", *flags(topic, "b"), *old_flags):
            wait_until(different, "the leader has compared the settings")
            assert different() == ["sqs-region"] + ["default.*"] * differs
