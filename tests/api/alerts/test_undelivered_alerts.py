"""An alert or recovery that cannot be delivered is raised again, and its receiver is reported to the others."""
import json
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from lib.alerting import SMALL_DISK, Timeline, bodies, default_objectives, receiver, receiver_reports, server_pager
from lib.observe import eventually, findings
from lib.server import Server
from lib.webhooks import Endpoint, reload

Start = Callable[..., Server]
HOUR, DAY = 3600, 86400


@pytest.fixture
def pager() -> Iterator[Endpoint]:
    with Endpoint(200) as mock:
        yield mock


@pytest.fixture
def chat() -> Iterator[Endpoint]:
    with Endpoint(200) as mock:
        yield mock


def wait(line: Timeline, *steps: int) -> None:
    """After each step, waits for the attempts that are due."""
    for seconds in steps:
        line.wait(seconds)
        eventually(lambda: all(m["status"] != "processing" for m in line.alerts()))
        line.wait(0)


def serve(start: Start, *flags: object) -> Timeline:
    """Its alerts die at their first failure."""
    line = Timeline(start("--alerts-private", *flags))
    line.client.queue("nixie.alerts").put(max_retries=1)
    return line


def statuses(line: Timeline) -> list[str]:
    return [m["status"] for m in line.alerts()]


def report_backup(line: Timeline, name: str = "vault") -> None:
    log = line.client.get("/backup").json
    assert line.client.post("/backup", {"log_id": log["log_id"], "at_ms": log["at_ms"], "follow": True, "follower": name}).status < 300


@pytest.mark.parametrize("form", ["json", "pagerduty"])
@pytest.mark.parametrize("kind, members", [
    ("dead_letter", {"after_seconds": 0, "repeat_seconds": DAY}), ("new_group", {}), ("unhealthy", {}), ("objective", {})])
def test_a_dead_alert_is_raised_again_once(start: Start, pager: Endpoint, form: str, kind: str, members: dict[str, int]) -> None:
    line = serve(start)
    queue = line.client.queue("orders")
    queue.put(alerts=[receiver(pager, form, kind=kind, **members)], objectives={"dead_share": 0, "finish_seconds": 60})
    pager.status = 404
    queue.dead() if kind in ("dead_letter", "new_group") else queue.enqueue()
    wait(line, 1, 120, 60)
    eventually(lambda: statuses(line) == ["dead"])
    pager.status = 200
    wait(line, HOUR - 200)
    assert len(pager.received) == 1
    wait(line, 300)
    eventually(lambda: "succeeded" in statuses(line))
    wait(line, HOUR, HOUR)
    first, second = bodies(pager)
    assert first.get("dedup_key") == second.get("dedup_key")


@pytest.mark.parametrize("form", ["json", "pagerduty"])
@pytest.mark.parametrize("of_server", [False, True])
def test_a_dead_recovery_is_sent_again_after_a_restart(start: Start, pager: Endpoint, form: str, of_server: bool) -> None:
    line = serve(start, *(server_pager(pager, form) if of_server else ()))
    queue = line.client.queue("orders")
    queue.put(alerts=[receiver(pager, form, kind="objective")], objectives={"finish_seconds": 60})
    report_backup(line) if of_server else queue.enqueue()
    wait(line, 61, 60)
    eventually(lambda: statuses(line) == ["succeeded"])
    pager.status = 404
    if of_server:
        assert line.client.delete("/backup/followers/vault").status < 300
    else:
        queue.succeed(queue.claim())
    wait(line, 1, 60, 600)
    eventually(lambda: statuses(line) == ["succeeded", "dead"])
    pager.status = 200
    line.restart()
    wait(line, HOUR)
    eventually(lambda: len(pager.received) == 3)
    assert bodies(pager)[1:] == [bodies(pager)[1]] * 2


def test_a_failing_receiver_is_reported_to_the_others(start: Start, pager: Endpoint, chat: Endpoint) -> None:
    line = Timeline(start("--pager", f"json:{pager.url}", "--chat", f"json:{chat.url}"))
    pager.status = 404
    report_backup(line)
    wait(line, 61, 60, 300)
    eventually(lambda: len(pager.received) == 2)
    assert "D182" not in findings(line.client)
    wait(line, 300)
    eventually(lambda: receiver_reports(chat) == ["failing"])
    assert findings(line.client)["D182"] == "warn"
    assert "the json receiver at 127.0.0.1: Http404 for 10 min" in bodies(chat)[-1]["summary"] and "/hook" not in json.dumps(bodies(chat))
    assert len(chat.received) == 2
    line.restart()
    wait(line, 1, 60, 60)
    pager.status = 200
    assert receiver_reports(chat) == ["failing"]
    wait(line, 900)
    line.await_delivery()
    wait(line, 1, 60)
    eventually(lambda: receiver_reports(chat) == ["failing", "healthy"])
    assert receiver_reports(pager) == [] and "D182" not in findings(line.client)


def test_the_report_about_a_receiver_of_a_queue_ends_with_its_alert(start: Start, pager: Endpoint, chat: Endpoint) -> None:
    line = Timeline(start("--alerts-private", *server_pager(pager)))
    chat.status = 500
    queue = line.client.queue("orders")
    queue.put(alerts=[receiver(chat, kind="dead_letter", after_seconds=0)])
    queue.dead()
    wait(line, 1, 600)
    eventually(lambda: receiver_reports(pager) == ["failing"])
    assert "the latest is about the queue orders" in bodies(pager)[0]["summary"]
    queue.put(alerts=[])
    wait(line, 1, 60)
    eventually(lambda: receiver_reports(pager) == ["failing", "healthy"])


def test_a_removed_receiver_is_resolved_once_the_disk_has_room(start: Start, pager: Endpoint, tmp_path: Path) -> None:
    config = tmp_path / "conf"
    config.write_text(f"pager = {json.dumps(receiver(pager, 'pagerduty'))}\n")
    line = Timeline(start("--config", config, "--alerts-private", "--outbound", "off", *SMALL_DISK, *default_objectives()))
    for n in range(8):  # more resolutions than any remaining room holds
        report_backup(line, f"vault{n}")
    line.wait(61, 60)
    queue = line.client.queue("orders")
    queue.put(alerts=[receiver(pager, kind="dead_letter", after_seconds=10, repeat_seconds=60)] * 16)
    queue.dead()
    line.fill(10000, 4)
    line.wait(*[60] * 60)
    reload(line.server, config, "")
    assert "cannot resolve an alert" in line.server.stderr()
    line.client.queue("backlog").delete(discard=True)

    def actions() -> list[str]:
        line.wait(0)
        return [m["headers"]["action"] for m in line.alerts() if "action" in m["headers"]]
    eventually(lambda: actions() == ["trigger"] * 9 + ["resolve"] * 9)  # the followers and the disk
