"""Dead letters of a quarter of a segment that fill the disk (docs/operations/capacity.md#disk-space)."""
from lib.full_disk import Backlog, eventually
from lib.server import Server
from lib.storage import SMALL


def test_a_redrive_in_place_needs_no_room_for_the_payloads(tmp_path):
    with Server(tmp_path / "data", *SMALL, "--data-max-bytes", "3M", "--durability", "none", test_clock=False) as server:
        backlog = Backlog(server)
        count = backlog.fill(size=65000, batch=1)
        for message in backlog.call("POST", "/claim", {"count": count})["messages"]:
            path = f"/messages/{message['id']}/fail"
            eventually(lambda path=path: backlog.call("POST", path, {"permanent": True, "detail": "d" * 30000}))
        assert backlog.count("dead") == count
        eventually(lambda: backlog.client.post("/redrives", {"queue": "q", "all": True, "sample": 0}).status != 507)
        eventually(lambda: not backlog.work("succeed") and backlog.count("dead", "pending", "processing") == 0)
        backlog.wait_for_room()
