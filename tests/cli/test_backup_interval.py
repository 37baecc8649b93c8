"""The setting backup-interval, and nixie backup --then."""
import pytest

from lib.alerting import Timeline, bodies
from lib.observe import findings
from lib.server import run
from lib.storage import server_env
from lib.webhooks import Endpoint, reload

HOUR = 3600


@pytest.fixture
def pager():
    with Endpoint(200) as mock:
        yield mock


@pytest.fixture
def config(tmp_path):
    (tmp_path / "conf").write_text("backup-interval = 1h\n")
    return tmp_path / "conf"


@pytest.fixture
def line(start, config, pager):
    return Timeline(start("--config", config, "--pager", f"json:{pager.url}"))


@pytest.fixture
def states(line, pager):
    def after(*steps):
        line.wait(*steps)
        line.await_delivery()
        return [body["state"] for body in bodies(pager)]
    return after


def backup(line, *args):
    return run("backup", *args, env=server_env(line.server))


def test_three_intervals_after_a_success_page_and_the_next_one_recovers(line, states, pager, tmp_path):
    assert states(2 * HOUR) == []
    assert backup(line, tmp_path / "copy").returncode == 0
    assert states(3 * HOUR - 1) == [] and "D153" not in findings(line.client)
    assert states(1) == ["failing"] and findings(line.client)["D153"] == "warn"
    assert [(body["problem"], body["code"]) for body in bodies(pager)] == [("backup_overdue", "D153")]
    line.restart()
    assert states(HOUR, HOUR) == ["failing"]
    assert backup(line, tmp_path / "copy").returncode == 0
    assert states(0) == ["failing", "healthy"]


def test_restarts_do_not_postpone_the_page_about_the_first_backup(line, states, pager):
    for _ in range(2):
        assert states(HOUR) == []
        line.restart()
    assert states(HOUR) == ["failing"] and "no backup has ever succeeded" in bodies(pager)[0]["summary"]


def test_the_intervals_count_from_the_reload_that_sets_them(line, states, config):
    assert states(3 * HOUR) == ["failing"]
    reload(line.server, config, "backup-interval = off\n")
    assert states(0, 9 * HOUR) == ["failing", "healthy"]
    reload(line.server, config, "backup-interval = 10m\n")
    assert states(0, 1799) == ["failing", "healthy"]
    assert states(1) == ["failing", "healthy", "failing"]


def test_the_reports_of_a_follower_count(line, states, pager):
    def report():
        log = line.client.get("/backup").json
        assert line.client.post("/backup", {"log_id": log["log_id"], "at_ms": log["at_ms"], "follow": True, "follower": "vault"}).status < 300
    for _ in range(4):
        report()
        assert states(HOUR) == []
    line.restart()
    report()
    assert states(30, 30) == [] and "D153" not in findings(line.client)
    states(3 * HOUR, 60)
    assert "backup_overdue" in [body["problem"] for body in bodies(pager)]


def test_a_follower_does_not_hide_a_failing_upload(line, states, tmp_path):
    assert backup(line, tmp_path / "copy", "--then", "true").returncode == 0
    for expected in [], [], ["failing"]:
        log = line.client.get("/backup").json
        line.client.post("/backup", {"log_id": log["log_id"], "at_ms": log["at_ms"], "follow": True, "follower": "vault"})
        assert backup(line, tmp_path / "copy", "--then", "false").returncode == 1
        assert states(HOUR) == expected


def test_the_command_sees_the_finished_copy_and_precedes_the_report(line, states, tmp_path):
    line.client.queue("orders").enqueue("x", delay_seconds=24 * HOUR)
    assert states(3 * HOUR) == ["failing"]
    upload = f'cd / && cp -r "$BACKUP_DIR" {tmp_path}/uploaded'
    done = backup(line, tmp_path / "the copy", "--then", upload + " && exit 7")
    assert done.returncode == 1 and "--then exited with status 7" in done.stderr and states(0) == ["failing"]
    assert "queue orders: 1 accepted" in run("restore", tmp_path / "uploaded").stdout
    done = backup(line, tmp_path / "the copy", "--then", "kill -PIPE $$")
    assert done.returncode == 1 and "killed by signal 13" in done.stderr and states(0) == ["failing"]
    assert backup(line, tmp_path / "the copy", "--then", upload).returncode == 0
    assert states(0) == ["failing", "healthy"]


def test_a_failed_copy_runs_no_command(line, tmp_path):
    (tmp_path / "file").touch()
    assert backup(line, tmp_path / "file", "--then", f"touch {tmp_path}/ran").returncode == 1
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize("args", [["-", "--then", "true"], ["d", "--follow", "--then", "true"], ["d", "--list", "--then", "true"],
                                  ["--followers", "--then", "true"], ["d", "--then", " "], ["d", "--then", "true", "--then", "true"]])
def test_a_command_that_would_not_run_is_refused(line, args):
    assert backup(line, *args).returncode == 2
