"""The reports of a failover."""
import contextlib
import re

from lib.alert_rules import firing
from lib.cluster import ClusterClient


def check_failover(leader, reason, *, alerts):
    """Checks the reason in the new leader's metrics and log, and whether that scrape raises NixieFailover."""
    with contextlib.closing(ClusterClient(leader)) as client:
        metrics = client.raw("GET", "/metrics").body.decode()
    samples = dict(re.findall(r"^(nixie_cluster_failover_age_seconds\S*) (\d+)$", metrics, re.MULTILINE))
    assert list(samples) == [f'nixie_cluster_failover_age_seconds{{reason="{reason}"}}'], samples
    assert f"the leader changed, reason: {reason};" in leader.stderr()
    assert firing(leader.log.parent, samples, 1) == ({"NixieFailover"} if alerts else set())
