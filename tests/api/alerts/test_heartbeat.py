"""The setting heartbeat. tests/cluster/test_heartbeat_failover.py has the cluster without Kafka."""
import contextlib
import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib.alerting import SMALL_DISK, bodies, receiver_reports
from lib.client import Client, at
from lib.hung_disk import HungDisk
from lib.observe import eventually
from lib.receivers import HOUR, MINUTE, receiver_lines
from lib.server import run
from lib.storage import server_env
from lib.webhooks import Endpoint, reload


@pytest.fixture
def monitor():
    with Endpoint(200) as mock:
        yield mock


@pytest.fixture
def serve(new_site, monitor):
    def begin(*flags, **options):
        return new_site(*flags, settings=f"heartbeat = {monitor.url}/SECRETPATH\n", **options)
    return begin


def calls_in(site, monitor, *steps):
    """The calls that these steps cause. To see a call that should not happen, it waits for a later write and a later call."""
    before = len(monitor.received)
    for seconds in steps:
        site.run(seconds)
        assert site.client.put("/queues/probe", {"owner": str(site.seconds)}).status < 300  # after the heartbeat's write
    probe = {"alerts": [{"kind": "rate", "url": site.chat.url}]}
    assert site.client.post("/queues/probe/alerts/test", probe).json["error_class"] is None
    return len(monitor.received) - before


def test_it_is_called_every_minute(serve, monitor):
    site = serve()
    assert calls_in(site, monitor, MINUTE - 1) == 0
    site.run(1)
    request = monitor.take()
    assert (request.path, json.loads(request.body)["kind"]) == ("/hook/SECRETPATH", "heartbeat")
    for seconds in MINUTE + 2, MINUTE - 2, HOUR:
        site.run(seconds)
        monitor.take()
    assert calls_in(site, monitor, MINUTE - 1) == 0 and len(monitor.received) == 4


def test_it_stops_with_the_server_and_resumes_only_once_that_stays_up(serve, monitor):
    site = serve()
    site.run(MINUTE)
    monitor.take()
    for _ in range(3):
        site.restart()
        assert calls_in(site, monitor, MINUTE - 2) == 0
    site.run(2)
    monitor.take()


def test_it_stops_while_the_disk_hangs(serve, monitor, tmp_path):
    disk = HungDisk(tmp_path)
    site = serve("--disk-timeout", 1, env=disk.env)
    site.run(MINUTE)
    monitor.take()
    disk.hang()
    with contextlib.closing(Client(site.server)) as client:
        client.get("/queues", now=at(site.seconds + MINUTE))
        eventually(lambda: client.get("/readyz").status == 503)
    assert len(monitor.received) == 1
    disk.recover()
    monitor.take()


def site_with_failing_pager(serve, monitor, minutes):
    site = serve()
    site.run(MINUTE)
    monitor.take()
    site.pager.status = 503
    site.client.queue("orders").put(objectives={"finish_seconds": 10})
    site.client.queue("orders").enqueue("x")
    site.run(20)
    assert site.pager.received and calls_in(site, monitor, *[MINUTE] * minutes) == 0 and "the heartbeat stops" in site.server.stderr()
    return site


# The backoff is at most 15 minutes, so a retry has failed late enough for a report within 26, whatever the jitter.
@pytest.mark.parametrize("minutes, reports", [(2, []), (26, ["failing"])])
def test_it_stops_while_the_pager_is_unreachable(serve, monitor, minutes, reports):
    site = site_with_failing_pager(serve, monitor, minutes)
    assert receiver_reports(site.chat) == reports
    assert site.client.post("/queues/nixie.alerts/pause", {}).status == 200  # no retry reminds the server of the failure
    site.restart()
    assert calls_in(site, monitor, MINUTE, MINUTE) == 0
    site.pager.status = 200
    assert site.client.post("/queues/nixie.alerts/resume", {}).status == 200
    site.run(15 * MINUTE, MINUTE)
    monitor.take()


@pytest.mark.parametrize("minutes", [2, 26])
def test_it_resumes_if_a_restart_follows_the_test_of_a_repaired_pager(serve, monitor, minutes):
    site = site_with_failing_pager(serve, monitor, minutes)
    site.pager.status = 200
    assert run("alerts", "test", env=server_env(site.server)).returncode == 0
    monitor.take()
    assert site.client.post("/queues/nixie.alerts/pause", {}).status == 200  # no retry reminds the server of the repair
    site.restart()
    site.run(MINUTE)
    monitor.take()


def test_restarts_do_not_postpone_the_report_of_an_unreachable_pager(serve, monitor):
    site = site_with_failing_pager(serve, monitor, 2)
    for _ in range(5):
        site.restart()
        site.run(5 * MINUTE)
    eventually(lambda: receiver_reports(site.chat) == ["failing"])


def test_downtime_does_not_count_towards_the_report_of_an_unreachable_pager(serve, monitor):
    site = site_with_failing_pager(serve, monitor, 2)
    calls = len(site.pager.received)
    site.seconds += 2 * HOUR
    site.restart()
    site.run(1, MINUTE)
    assert len(site.pager.received) > calls and receiver_reports(site.chat) == []
    site.run(*[MINUTE] * 23)
    assert receiver_reports(site.chat) == ["failing"]


def test_a_pager_stays_unreachable_when_nothing_is_left_to_deliver(serve, monitor):
    site = site_with_failing_pager(serve, monitor, 26)
    assert site.client.post("/queues/nixie.alerts/pause", {}).status == 200
    assert calls_in(site, monitor, *[HOUR] * 5) == 0
    assert site.client.post("/queues/nixie.alerts/resume", {}).status == 200
    site.run(1)
    assert receiver_reports(site.chat) == ["failing"]


def test_it_continues_while_only_the_chat_is_unreachable(serve, monitor):
    site = serve()
    site.chat.status = 503
    site.fail("orders", "KeyError")
    for _ in range(3):
        site.run(MINUTE)
        monitor.take()
    assert site.chat.received


def test_it_continues_on_a_full_disk_because_that_pages(serve, monitor):
    site = serve(*SMALL_DISK)
    site.client.put("/queues/backlog", {"alerts": []})
    site.fill(20000, 1)
    site.run(1, MINUTE)
    monitor.take()
    assert [page["problem"] for page in site.pages()] == ["disk"]


def test_a_server_without_outbound_calls_makes_none(serve, monitor):
    site = serve("--outbound", "off")
    site.run(MINUTE, MINUTE)
    site.server.stop()
    assert monitor.received == []


def test_a_reload_moves_or_ends_it(serve, monitor):
    site = serve()
    with Endpoint(200) as other:
        reload(site.server, site.config, f"{receiver_lines(site.pager, site.chat)}heartbeat = {other.url}\n")
        site.run(MINUTE)
        other.take()
        reload(site.server, site.config, receiver_lines(site.pager, site.chat))
        assert calls_in(site, other, MINUTE, MINUTE) == 0 and monitor.received == []


@pytest.mark.parametrize("status", [200, 404])
def test_the_test_of_the_alerts_calls_it(serve, monitor, status):
    site = serve()
    monitor.status = status
    done = run("alerts", "test", env=server_env(site.server))
    assert [body["kind"] for body in bodies(monitor)] == ["heartbeat"] and done.returncode == (status != 200)
    assert ("the heartbeat was accepted" if status == 200 else "heartbeat: the call failed: Http404") in done.stderr


def heartbeat_findings(site):
    return [(f["severity"], f["fact"]) for f in site.client.get("/doctor").json["findings"] if f["code"] == "D187"]


@pytest.mark.parametrize(("status", "body", "error_class"), [
    (200, "OK (not found)", "NotRecorded"), (200, "OK (rate limited)", "NotRecorded"), (404, "not found", "Http404"), (302, "", "Http302")])
def test_a_call_that_is_not_recorded_fails_the_test_and_is_a_finding(serve, monitor, status, body, error_class):
    site = serve()
    monitor.status = None
    with ThreadPoolExecutor() as pool:
        test = pool.submit(run, "alerts", "test", env=server_env(site.server))
        monitor.take().respond(status, body.encode())
    done = test.result()
    assert done.returncode == 1 and f"heartbeat: the call failed: {error_class}" in done.stderr and body in done.stderr
    assert "SECRETPATH" not in done.stdout + done.stderr
    [(severity, fact)] = heartbeat_findings(site)
    assert severity == "warn" and error_class in fact
    site.run(MINUTE)
    monitor.take().respond(200, b"OK")
    eventually(lambda: heartbeat_findings(site) == [])


def test_an_unreachable_service_is_a_finding_until_its_url_changes(serve):
    site = serve()
    with Endpoint(200) as gone:
        settings = f"{receiver_lines(site.pager, site.chat)}heartbeat = {gone.url}\n"
    reload(site.server, site.config, settings)
    site.run(MINUTE)
    eventually(lambda: heartbeat_findings(site))
    reload(site.server, site.config, settings)
    assert "(Connect)" in heartbeat_findings(site)[0][1]
    reload(site.server, site.config, receiver_lines(site.pager, site.chat))
    assert heartbeat_findings(site) == []


def test_the_url_is_a_secret(serve, monitor):
    site = serve()
    monitor.status = None
    site.run(MINUTE)
    monitor.take().respond(404, b"no check at /hook/SECRETPATH")
    eventually(lambda: "the heartbeat was not delivered: Http404" in site.server.stderr())
    printed = [run("serve", "--check", *flags) for flags in (["--config", site.config], ["--heartbeat", "hc.example/SECRETPATH"])]
    assert [done.returncode for done in printed] == [0, 2] and "--heartbeat: must be a URL" in printed[1].stderr
    shown = [site.client.get(path).body for path in ("/config", "/doctor", "/audit")]
    shown += [text.encode() for text in (site.server.stderr(), *(done.stdout + done.stderr for done in printed))]
    shown += [path.read_bytes() for path in site.server.data.rglob("*") if path.is_file()]
    assert not any(b"SECRETPATH" in text for text in shown)
