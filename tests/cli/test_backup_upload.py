"""A backup without an upload never hides a failing one that has it."""
import subprocess

import pytest

from lib.alerting import Timeline, bodies
from lib.follower import Follower
from lib.observe import eventually, findings, metric
from lib.server import NIXIE, Server, environment, run
from lib.storage import SMALL, compact_past, restore, server_env
from lib.webhooks import Endpoint

HOUR = 3600
WORKING, FAILING = "exit 0", "exit 1"
TIMESTAMP, UPLOAD_AGE = "nixie_backup_timestamp_seconds", "nixie_backup_upload_age_seconds"


class Site(Timeline):
    """A server that expects hourly backups, its pager, and the folders of its backups."""

    def __init__(self, server, pager, directory):
        super().__init__(server)
        self.pager, self.directory = pager, directory

    def command(self, *args):
        return run("backup", *args, env=server_env(self.server)).returncode

    def upload(self, command, folder="uploaded"):
        return self.command(self.directory / folder, "--then", command)

    def back_up_locally(self):
        assert self.command(self.directory / "manual") == 0
        assert self.command(self.directory / "timer", "--then", "true") == 0

    def report(self, **members):
        log = self.client.get("/backup").json
        return self.client.post("/backup", {"log_id": log["log_id"], "at_ms": log["at_ms"], **members}).status

    def states(self, *steps):
        """Returns the states of the pager's alerts about overdue backups. Each step ends with backups that have no upload."""
        for seconds in steps:
            self.wait(seconds)
            self.back_up_locally()
        self.wait(0)
        self.await_delivery()
        return [body["state"] for body in bodies(self.pager) if body["problem"] == "backup_overdue"]


@pytest.fixture
def site(start, tmp_path):
    with Endpoint(200) as pager:
        yield Site(start(*SMALL, "--backup-interval", "1h", "--pager", f"json:{pager.url}"), pager, tmp_path)


@pytest.mark.parametrize("first", [WORKING, FAILING])
def test_a_failing_upload_pages_once_until_it_succeeds(site, first):
    site.upload(first)
    for seconds in HOUR, HOUR, HOUR - 1:
        assert site.states(seconds) == [] and site.upload(FAILING) == 1
    assert site.states(1) == ["failing"] and findings(site.client)["D153"] == "warn"
    [page] = bodies(site.pager)
    assert "with an upload" in page["summary"] and "/uploaded" in page["summary"]
    assert "nixie backup --retire upload" in page["fix"]
    site.restart()
    assert site.upload(FAILING) == 1 and site.states(HOUR, HOUR) == ["failing"]
    assert site.upload(WORKING) == 0 and site.states() == ["failing", "healthy"]


def test_an_upload_that_no_longer_runs_pages_despite_compaction_and_restarts(site):
    assert site.upload(WORKING) == 0
    compact_past(site.server, 2)
    for expected in [], [], ["failing"]:
        site.restart()
        assert site.states(HOUR) == expected


def test_a_first_upload_that_hangs_pages(site, tmp_path):
    command = [NIXIE, "backup", tmp_path / "uploaded", "--then", f"touch {tmp_path}/started; cat"]
    with subprocess.Popen(command, env=environment(server_env(site.server)), stdin=subprocess.PIPE):
        eventually((tmp_path / "started").exists)
        assert site.states(HOUR, HOUR, HOUR) == ["failing"]


def test_an_upload_whose_folder_is_refused_pages(site, tmp_path):
    (tmp_path / "uploaded").mkdir()
    (tmp_path / "uploaded/unrelated").touch()
    assert site.upload(WORKING) == 5
    assert site.states(HOUR, HOUR, HOUR) == ["failing"]


def test_a_follower_does_not_hide_it(site, tmp_path):
    assert site.upload(WORKING) == 0
    site.wait(2 * HOUR)
    with Follower(f"http://127.0.0.1:{site.server.port}", tmp_path / "followed") as follower:
        follower.wait(lambda: (follower.manifest() or {}).get("audit_entry"))
    site.wait(HOUR)
    assert site.states() == ["failing"]


def test_a_first_attempt_does_not_end_the_page_about_all_backups(site):
    site.wait(3 * HOUR)
    assert site.upload(FAILING) == 1 and site.states() == ["failing"]


def test_any_successful_upload_counts(site):
    assert site.upload(WORKING, "old") == 0
    for _ in range(4):
        assert site.upload(WORKING, "new") == 0 and site.upload(FAILING, "old") == 1
        assert site.states(HOUR) == []


def test_backups_without_an_upload_need_none(site):
    assert site.states(0, 2 * HOUR, 2 * HOUR, 2 * HOUR) == []
    assert metric(site.client, "nixie_backup_age_seconds") == metric(site.client, UPLOAD_AGE) == 0
    assert site.command("--retire", "upload") == 4


def test_a_retired_upload_is_not_expected_until_it_runs_again(site):
    assert site.upload(WORKING) == 0
    assert site.states(HOUR, HOUR, HOUR) == ["failing"]
    assert site.command("--retire", "upload") == 0 and site.states() == ["failing", "healthy"]
    assert "/uploaded" in next(e["result"] for e in site.client.get("/audit?action=backup").json["entries"] if e["reason"] == "retire")
    site.restart()
    assert site.states(2 * HOUR, 2 * HOUR) == ["failing", "healthy"]
    assert site.upload(FAILING) == 1 and site.states(2 * HOUR) == ["failing", "healthy"]
    assert site.states(HOUR) == ["failing", "healthy", "failing"]


def test_an_upload_that_is_retired_while_it_runs_stays_retired(site):
    assert site.upload(f"{NIXIE} backup --retire upload --server 127.0.0.1:{site.server.port}") == 0
    assert site.states(2 * HOUR, 2 * HOUR) == []


def test_only_uploads_advance_the_metrics(site):
    site.back_up_locally()
    before = metric(site.client, TIMESTAMP)
    site.wait(60)
    assert site.upload(FAILING) == 1
    site.states(HOUR)
    assert [metric(site.client, name) for name in (TIMESTAMP, "nixie_backup_age_seconds", UPLOAD_AGE)] == [before, HOUR + 60, HOUR]
    assert site.upload(WORKING) == 0
    site.states(10)
    assert [metric(site.client, name) for name in (TIMESTAMP, UPLOAD_AGE)] == [before + HOUR + 60, 10]


def test_a_restored_or_salvaged_server_still_expects_the_upload(site, tmp_path):
    assert site.upload(WORKING) == 0
    site.server.stop()
    restore(tmp_path / "uploaded", tmp_path / "restored")
    assert run("log", "salvage", site.server.data, tmp_path / "salvaged").returncode == 0
    for data in "restored", "salvaged":
        with Server(tmp_path / data, *SMALL) as server:
            assert run("backup", "--retire", "upload", env=server_env(server)).returncode == 0


def test_the_longest_names_are_stored_beside_each_other(site):
    names = [str(i) * 72 for i in range(8)]
    assert [site.report(follow=True, follower=name) for name in names] == [200] * 8
    assert site.report(upload="u" * 72) == 200
    site.restart()
    site.wait(3 * HOUR)
    assert [follower["name"] for follower in site.client.get("/backup").json["followers"]] == names
    assert ["u" * 72 in f["fact"] for f in site.client.get("/doctor").json["findings"] if f["code"] == "D153"] == [True]


@pytest.mark.parametrize("members", [{"upload": ""}, {"upload": "a\nb"}, {"upload": "x" * 73}, {"upload": "x", "follow": True}])
def test_an_invalid_report_is_refused(site, members):
    assert site.report(backup_id="1" * 16, **members) == 422
