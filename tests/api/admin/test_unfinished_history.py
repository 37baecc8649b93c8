"""The history of the oldest unfinished message."""
from lib.client import T0
from lib.on_call import FAIL, MINUTE, SUCCEED, OnCall


def ages(site, queue="jobs"):
    query = f"&queue={queue}" if queue else ""
    stats = site.client.get(f"/stats?from={T0.replace(' ', '%20')}{query}").json
    return stats["oldest_seconds"], stats["oldest_unfinished_seconds"]


def test_the_age_grows_through_retries_and_survives_a_restart(start):
    site = OnCall(start, backoff={"kind": "fixed", "base_seconds": 240, "jitter": "none"})
    site.wait(30)
    site.process([FAIL])
    for _ in range(4):
        site.wait(MINUTE)
    site.restart()
    site.settle(site.claim(), [SUCCEED])
    site.wait(2 * MINUTE)
    assert ages(site) == ages(site, None) == ([0] * 7, [30, 90, 150, 210, 0, 0, 0])


def test_a_hung_message_counts_on_an_idle_server(start):
    site = OnCall(start)
    site.wait(50)
    site.send()
    [message] = site.claim()
    site.wait(10)
    for _ in range(2):
        site.wait(MINUTE)
    assert ages(site) == ([0] * 4, [0, 70, 130, 130])
    site.send()
    site.wait(MINUTE)
    site.settle([message], [SUCCEED])
    assert ages(site) == ([0, 0, 0, 60, 60], [0, 70, 130, 190, 60])
