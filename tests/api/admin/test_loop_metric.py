"""The longest iteration of the event loop. tests/unit/test_loop.c checks that waiting does not count."""
from lib.client import Client
from lib.crash_reports import fault
from lib.metrics import metrics
from lib.server import Server

NAME = "nixie_loop_longest_iteration_seconds"


def test_every_scraper_sees_a_stall(tmp_path):
    with Server(tmp_path / "data", env=fault(tmp_path / "trigger", "accept4", "stall")) as server:
        (tmp_path / "trigger").touch()
        assert Client(server).get("/healthz").status == 200
        for _ in range(2):
            kind, samples = metrics(Client(server))[NAME]
            assert kind == "gauge" and samples[NAME, ()] >= 0.3
