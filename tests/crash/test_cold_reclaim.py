"""A reclaim after a restart reads the claims and their messages in the background."""
from lib.cold import ColdServer, restart_cold


def test_a_reclaim_does_not_wait_for_the_disk(start, tmp_path):
    cold = ColdServer(start, tmp_path)
    queue = cold.fill("q")
    lost = cold.client.post(f"{queue.path}/claim", {"count": 20}, headers={"Nixie-Claim": "a"}).json["messages"]
    cold.fill("later")
    restart_cold(cold)
    reply = cold.client.post(f"{queue.path}/settle", {"items": []}, headers={"Nixie-Reclaim": "a"})
    assert len(lost) == 20 and [m["lease"] for m in reply.json["messages"]] == [m["lease"] for m in lost]
    cold.assert_read_in_background()
