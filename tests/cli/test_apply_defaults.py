"""Policy files on a server with defaults: what a file states is exact, and what it omits follows the server."""
import pytest
import yaml
from clitools import Cli

from lib.webhooks import reload


class Site:
    def __init__(self, start, folder):
        self.conf, self.file = folder / "nixie.conf", folder / "queues.yaml"
        self.conf.write_text("")
        self.server = start("--config", str(self.conf), test_clock=False)
        self.cli = Cli(f"http://{self.server.host}:{self.server.port}", folder)

    def set_default(self, attempts):
        reload(self.server, self.conf, f"default.max_retries = {attempts}\n")

    def apply(self, policy, *options):
        """Returns the differences that the command shows."""
        self.file.write_text(yaml.safe_dump({"queues": {"jobs": policy}}))
        shown = self.cli.ok("apply", self.file, "--yes", *options)
        return {m["member"]: (m.get("old"), m["new"]) for item in shown for m in item["members"]}

    def attempts(self):
        return self.cli.ok("queues", "jobs")[0]["policy"]["max_retries"]


@pytest.fixture
def site(start, tmp_path):
    return Site(start, tmp_path)


def test_an_omitted_setting_follows_the_default(site):
    site.set_default(8)
    site.apply({"max_retries": 5})
    assert site.apply({"owner": "billing"}) == {"max_retries": (5, 8), "owner": (None, "billing")}
    assert site.apply({"owner": "billing"}) == {}
    site.apply({"owner": "shop"}, "--keep-omitted")
    site.set_default(9)
    assert site.attempts() == 9


def test_a_stated_value_is_stored_even_if_nothing_changes_now(site):
    site.apply({})
    assert site.apply({"max_retries": 3}, "--dry-run") == {}
    assert "declared" not in site.cli.ok("queues", "jobs")[0]
    assert site.apply({"max_retries": 3}) == {}
    site.set_default(8)
    assert site.attempts() == 3
    site.apply({"owner": "shop"}, "--keep-omitted")
    assert site.attempts() == 3


def test_a_dump_omits_what_the_queue_inherits(site):
    site.set_default(8)
    site.apply({"backoff": {"cap_seconds": 60}})
    dumped = yaml.safe_load(site.cli.run("dump").stdout)["queues"]["jobs"]
    assert (dumped["backoff"], "max_retries" in dumped) == ({"cap_seconds": 60}, False)
    assert site.apply(dumped) == {}
    site.set_default(9)
    assert site.attempts() == 9


def test_off_declines_an_objective_in_a_file_and_with_set(site):
    site.file.write_text("queues:\n  jobs:\n    objectives:\n      dead_share: off\n")
    site.cli.ok("apply", site.file, "--yes")
    assert site.cli.ok("queues", "jobs")[0]["objectives"]["inherited"] == ["finish_seconds", "triage_seconds"]
    changed = site.cli.ok("queues", "jobs", "--set", "objectives.finish_seconds=off", "--set", "objectives.dead_share=null")[0]
    assert changed["objectives"]["inherited"] == ["dead_share", "triage_seconds"]


def test_the_details_of_a_queue_say_whether_it_is_protected(site):
    for is_protected in False, True:
        site.apply({"protect": is_protected})
        rows = [line.split() for line in site.cli.run("queues", "jobs", "-o", "table").stdout.splitlines()]
        assert [row[1] for row in rows if row[:1] == ["protected"]] == [str(is_protected).lower()]
