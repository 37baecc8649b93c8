"""Each due time gives one message, although the leader dies just before it, just after it or at that moment. It takes real minutes."""
import time

from lib.client import Client
from lib.schedules import MINUTELY
from lib.source_client import wait_for

SCHEDULES = [{**MINUTELY, "name": f"s{n}", "time_zone": "Europe/Berlin"} for n in range(50)]


def test_failovers_neither_lose_nor_repeat_a_run(new_cluster):
    cluster = new_cluster()
    cluster.init()
    cluster.start()
    leader = cluster.leader()
    queue = Client(leader, timeout=90).queue("jobs")
    wait_for(lambda: queue.client.put("/queues/jobs", {"schedules": SCHEDULES}).status == 201)
    for offset in -0.5, 0.005, 0.5:
        minute = (time.time() + 61) // 60 * 60
        time.sleep(minute + offset - time.time())
        leader.kill()
        killed, leader = leader, cluster.wait_for_leader(other_than=leader)
        killed.start()
        queue = Client(leader, timeout=90).queue("jobs")
        queue.put(schedules=SCHEDULES)
        due = time.strftime("%FT%TZ", time.gmtime(minute))
        wait_for(lambda queue=queue, due=due: sum(m["headers"]["nixie-due"] == due for m in queue.all()) >= len(SCHEDULES))
    runs = [(m["headers"]["nixie-schedule"], m["headers"]["nixie-due"]) for m in queue.all()]
    assert len(runs) == len(set(runs)) >= 3 * len(SCHEDULES)
    assert {view["missed"] for view in queue.client.get("/schedules").json["schedules"]} == {0}
