"""A standby with the leader's settings takes over before one that would, for example, refuse the clients' passwords."""
import pytest

from lib.clocked_cluster import ClockedCluster

OTHER_USER = ("--amqp-user", "other:s3cret")


@pytest.fixture
def site(broker, tmp_path):
    """Node a leads, and only b has its settings."""
    with ClockedCluster(broker, tmp_path) as site:
        site.start("a", "b")
        site.start("c", "d", "e", flags=[*site.flags, *OTHER_USER])
        site.cluster.wait_for_differing_settings("c", "d", "e")
        yield site


@pytest.mark.parametrize("ending", ["stop", "kill"])
def test_the_standby_with_the_leaders_settings_takes_over(site, ending):
    a, b = site.nodes["a"], site.nodes["b"]
    for _ in range(2):
        getattr(a, ending)()
        assert site.cluster.wait_for_leader(other_than=a) is b
        site.start(a.name)
        site.cluster.wait_for_differing_settings("c", "d", "e")
        a, b = b, a


@pytest.mark.parametrize("ending", ["stop", "kill"])
def test_another_standby_takes_over_if_that_one_fails_too(site, ending):
    site.nodes["b"].kill()
    getattr(site.nodes["a"], ending)()
    assert site.cluster.wait_for_leader(other_than=site.nodes["a"]).name in "cde"
