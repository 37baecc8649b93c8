"""Server problems. test_source_pages.py covers the problems of sources, and tests/cluster/test_node_alerts.py those of a cluster."""
import itertools
import json
import ssl

import pytest

from lib.alerting import ROUTING_KEY, SMALL_DISK, Timeline, bodies, receiver, server_pager
from lib.certificates import issue
from lib.client import Client, at
from lib.false_clock import FalseClock
from lib.observe import eventually, findings, metric
from lib.server import run
from lib.storage import SMALL, backup, flip, locate, restore, server_env
from lib.webhooks import Endpoint, reload

DAY = 86400


@pytest.fixture
def endpoint():
    with Endpoint(200) as mock:
        yield mock


@pytest.fixture
def config(tmp_path):
    (tmp_path / "conf").touch()
    return tmp_path / "conf"


@pytest.fixture
def serve(start, endpoint, config):
    def begin(*flags, form="json", tls=None, **members):
        return Timeline(start("--config", config, *server_pager(endpoint, form, **members), *flags), tls=tls)
    return begin


def states(line):
    line.await_delivery()
    return [json.loads(m["payload"])["state"] for m in line.alerts()]


def check_pages_once(line, endpoint, problem, code):
    line.wait(1, 60)
    line.await_delivery()
    line.restart()
    line.wait(60, 7200, 60)
    line.await_delivery()
    assert [(body["kind"], body["problem"], body["code"]) for body in bodies(endpoint)] == [("server", problem, code)]


def check_recovers(line, endpoint):
    line.wait(0, 60)
    line.await_delivery()
    assert [body["state"] for body in bodies(endpoint)] == ["failing", "healthy"]
    assert len({body["problem"] for body in bodies(endpoint)}) == 1


def report_backup(line, name="vault"):
    log = line.client.get("/backup").json
    assert line.client.post("/backup", {"log_id": log["log_id"], "at_ms": log["at_ms"], "follow": True, "follower": name}).status < 300


def let_backup_lag(line):
    report_backup(line)
    line.wait(61, 60)
    line.await_delivery()


def test_a_disk_that_fills_up_and_is_then_full(serve, endpoint):
    line = serve(*SMALL_DISK)
    line.fill(20000, 1)
    assert findings(line.client).keys() & {"D12", "D44"} == {"D12"}
    check_pages_once(line, endpoint, "disk", "D44")
    line.client.queue("backlog").delete(discard=True)
    eventually(lambda: not findings(line.client).keys() & {"D12", "D44"})
    check_recovers(line, endpoint)


def test_memory_that_hovers_around_the_threshold(serve, endpoint):
    line = serve("--memory-max", "4M")
    while "D40" not in findings(line.client):
        line.client.raw("POST", "/queues/backlog/messages", json.dumps([{"payload": "x"}] * 200).encode(), {"Content-Type": "application/json"})
    line.wait(1)
    queue = line.client.queue("backlog")
    queue.settle([{"id": m["id"], "action": "succeed"} for m in queue.claim_many(300)])
    eventually(lambda: "D40" not in findings(line.client))
    check_pages_once(line, endpoint, "memory", "D40")
    line.client.queue("backlog").delete(discard=True)
    eventually(lambda: metric(line.client, "nixie_memory_used_bytes") < 100000)
    check_recovers(line, endpoint)


def test_a_cancelled_backlog_ends_the_page_about_memory(serve, endpoint):
    line = serve("--memory-max", "4M")
    line.fill(1, 200)
    check_pages_once(line, endpoint, "memory", "D40")
    assert run("cancel", "backlog", "--all", "--why", "obsolete", "--yes", "--server", f"{line.server.host}:{line.server.port}").returncode == 0
    assert metric(line.client, "nixie_memory_used_bytes") > 0.8 * metric(line.client, "nixie_memory_capacity_bytes")
    assert metric(line.client, "nixie_memory_retained_bytes") < 100000 and "D40" not in findings(line.client)
    check_recovers(line, endpoint)


def test_a_lagging_backup(serve, endpoint):
    line = serve()
    report_backup(line)
    line.wait(61, 30)
    assert "D151" in findings(line.client) and states(line) == []
    check_pages_once(line, endpoint, "backup", "D151")
    report_backup(line)
    check_recovers(line, endpoint)


def test_an_expiring_certificate(serve, endpoint, config, tmp_path):
    config.write_text(issue(tmp_path / "old", age_days=77).settings)
    line = serve(tls=ssl._create_unverified_context())
    check_pages_once(line, endpoint, "certificate", "D42")
    reload(line.server, config, issue(tmp_path / "new", age_days=75).settings)
    check_recovers(line, endpoint)


def test_damage_stays_open_until_a_scrub_has_verified_the_log(serve, endpoint, config):
    config.write_text("scrub-interval = 1\n")
    line = serve(*SMALL, "--payload-max", "100K")
    queue = line.client.queue("orders")
    queue.enqueue("NEEDLE" + "x" * 80000)
    queue.succeed(queue.claim())
    for _ in range(8):
        queue.enqueue("x" * 80000)
    place = locate(line.server.data, "NEEDLE")
    flip(*place)
    eventually(lambda: "D113" in findings(line.client))
    config.write_text("")
    check_pages_once(line, endpoint, "damage", "D113")
    flip(*place)
    reload(line.server, config, "scrub-interval = 1\n")
    eventually(lambda: metric(line.client, "nixie_scrub_passes_total") > 0 and "D113" not in findings(line.client))
    check_recovers(line, endpoint)


def issue_token(line, name, seconds):
    assert line.client.post("/tokens", {"name": name, "roles": ["consume"], "expires_seconds": seconds}).status == 201


@pytest.fixture
def with_tokens(start, endpoint):
    token = "s" * 24
    return Timeline(start("--token", token, *server_pager(endpoint)), token=token)


@pytest.mark.parametrize("lifetime, due", [(90 * DAY, 76 * DAY), (6 * DAY, 3 * DAY)])
def test_an_expiring_token_is_a_problem_until_it_is_revoked(with_tokens, endpoint, lifetime, due):
    line = with_tokens
    issue_token(line, "workers", lifetime)
    issue_token(line, "brief", DAY)
    line.wait(DAY - 1, due - DAY)
    assert states(line) == []
    check_pages_once(line, endpoint, "token", "D152")
    line.wait(lifetime, 60, 60)
    line.await_delivery()
    assert [body["subject"] for body in bodies(endpoint)] == ["workers"]
    assert line.client.delete("/tokens/workers").status == 204
    check_recovers(line, endpoint)


def test_many_problems_of_one_kind_hide_no_other_kind(with_tokens, endpoint):
    line = with_tokens
    for n in range(70):
        issue_token(line, f"token{n}", 2 * DAY)
    line.wait(DAY)
    let_backup_lag(line)
    assert [body["problem"] for body in bodies(endpoint)] == ["token"] * 16 + ["backup"]


def test_retention_that_is_held_after_a_clock_jump(start, endpoint, tmp_path):
    clock = FalseClock(tmp_path / "clock")
    client = Client(start(*server_pager(endpoint), test_clock=False, env=clock.env))
    client.queue("orders").enqueue(ttl_seconds=120)
    minutes = itertools.count(6, 6)

    def has_paged_after_a_jump():
        clock.shift(f"+{next(minutes)}m")
        client.get("/queues")
        return endpoint.received
    eventually(has_paged_after_a_jump)
    assert {(body["problem"], body["code"]) for body in bodies(endpoint)} == {("retention", "D110")}


def restored(start, endpoint, tmp_path, has_follower):
    original = Timeline(start())
    if has_follower:
        report_backup(original)
    backup(original.server, tmp_path / "copy")
    restore(tmp_path / "copy", tmp_path / "restored")
    return Timeline(start(*server_pager(endpoint), data=tmp_path / "restored"))


def release_retention(line):
    assert run("clock", "release", "--yes", env=server_env(line.server)).returncode == 0


def test_retention_that_is_held_after_a_restore(start, endpoint, tmp_path):
    line = restored(start, endpoint, tmp_path, has_follower=False)
    line.wait(299)
    assert states(line) == []
    check_pages_once(line, endpoint, "retention", "D111")
    release_retention(line)
    check_recovers(line, endpoint)


@pytest.mark.parametrize("is_retired", [False, True])
def test_a_restored_server_without_its_follower(start, endpoint, tmp_path, is_retired):
    line = restored(start, endpoint, tmp_path, has_follower=True)
    release_retention(line)
    line.wait(899)
    assert findings(line.client)["D177"] == "warn" and states(line) == []
    check_pages_once(line, endpoint, "restore", "D177")
    if is_retired:
        assert run("backup", "--retire", "restored", env=server_env(line.server)).returncode == 0
    else:
        report_backup(line, "another")
    check_recovers(line, endpoint)
    assert [follower["name"] for follower in line.client.get("/backup").json["followers"]] == ["another"] * (not is_retired)


def test_each_follower_is_its_own_problem(serve, endpoint):
    line = serve()
    let_backup_lag(line)
    report_backup(line, "second")
    line.wait(61, 60)
    line.await_delivery()
    assert [body["subject"] for body in bodies(endpoint)] == ["vault", "second"]


def test_an_alert_that_died_undelivered_is_raised_again(start):
    line = Timeline(start("--outbound", "off", "--pager", "json:https://pager.example/"))
    report_backup(line)
    line.wait(61, 60)
    line.restart()
    alerts = line.client.queue("nixie.alerts")
    alerts.fail(alerts.claim(), permanent=True, now=at(line.seconds))
    line.wait(3600, 7200)
    assert [m["status"] for m in line.alerts()] == ["dead", "pending"]


def test_it_repeats_on_request_and_is_signed(serve, endpoint):
    line = serve(repeat_seconds=600, secret="s")
    let_backup_lag(line)
    line.wait(599, 1)
    assert states(line) == ["failing"] * 2 and "Nixie-Signature" in endpoint.take().headers


def test_the_queue_of_alerts_can_have_its_own_alert_state(serve, endpoint):
    line = serve()
    let_backup_lag(line)
    line.client.queue("nixie.alerts").put(alerts=[receiver(endpoint, kind="new_group")])
    check_pages_once(line, endpoint, "backup", "D151")


@pytest.mark.parametrize("form, recovery", [("slack", b"vault has caught up"), ("teams", b"vault has caught up"), ("pagerduty", b'"resolve"')])
def test_formats_and_secrecy(serve, endpoint, form, recovery):
    line = serve(form=form)
    let_backup_lag(line)
    report_backup(line)
    line.wait(0, 60)
    line.await_delivery()
    first, second = (request.body for request in endpoint.received)
    assert b"vault is 121 seconds behind" in first and b"nixie backup --retire" in first and recovery in second
    shown = json.dumps([line.alerts(), line.client.get("/config").json, line.server.stderr()])
    assert '"pager"' in shown and endpoint.url not in shown and ROUTING_KEY not in shown


def test_a_reload_alerts_a_new_receiver_and_resolves_a_removed_one(start, endpoint, config):
    line = Timeline(start("--config", config))
    let_backup_lag(line)
    assert states(line) == []
    setting = f"pager = {json.dumps(receiver(endpoint, 'pagerduty'))}\n"
    for text in setting, setting, "":
        reload(line.server, config, text)
        line.wait(1, 60)
        line.await_delivery()
    trigger, resolution = bodies(endpoint)
    assert (resolution["event_action"], resolution["dedup_key"]) == ("resolve", trigger["dedup_key"])
