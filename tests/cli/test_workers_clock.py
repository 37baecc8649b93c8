"""Workers that were last heard under a system clock that was ahead (docs/operations/damaged-data.md#a-wrong-clock)."""
from lib.client import Client
from lib.false_clock import FalseClock
from lib.observe import eventually
from lib.server import Server


def test_a_redrive_sees_a_deployment_after_the_clock_is_corrected(tmp_path):
    clock = FalseClock(tmp_path / "clock")
    with Server(tmp_path / "data", test_clock=False, env=clock.env) as server:
        client = Client(server)
        queue, other = client.queue("orders"), client.queue("other")
        queue.enqueue()
        other.enqueue()
        clock.shift("+800d")
        eventually(lambda: client.get("/clock").json["jump_seconds"] > 0)
        wrong_year = client.get("/clock").json["server_time"][:5]
        queue.fail(queue.claim(worker="old", worker_version="1"), permanent=True)
        other.claim(worker="busy")
        clock.shift("+0")
        eventually(lambda: not client.get("/clock").json["server_time"].startswith(wrong_year))

        request = {"queue": "orders", "all": True, "when_deployed": True, "quiet_seconds": 1}
        assert client.post("/redrives", request).status == 202
        eventually(lambda: queue.claim(worker="new", worker_version="2", wait_seconds=5))
        workers = client.get("/workers")
        assert len(workers.json["workers"]) == 3 and f'"{wrong_year}' not in workers.body.decode()
