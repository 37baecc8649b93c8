"""Healthy work completes after an operator has applied every setting that the doctor names, and the doctor leads to receivers."""
import pytest

from lib.advice import alternatives
from lib.client import T0, Client, at
from lib.observe import eventually
from lib.server import run
from lib.storage import server_env

RECEIVER = "json:http://127.0.0.1:9/"  # never called, because outbound is off
RECOMMENDED = ["--default.protect", "true", "--default.max_retries", "8", "--default.objectives.finish_seconds", "1h",
               "--default.objectives.dead_share", "5%", "--default.objectives.triage_seconds", "1d",
               "--pager", RECEIVER, "--chat", RECEIVER]
FIXED_SECOND = {"kind": "fixed", "base_seconds": 1, "jitter": "none"}


class Site:
    def __init__(self, server):
        self.server, self.client, self.seconds = server, Client(server, now=T0), 0
        self.queue = self.client.queue("q")

    def wait(self, seconds):
        self.seconds += seconds
        self.client.now = at(self.seconds)

    def follow_advice(self, code=None):
        """Applies the first alternative of each fix, and returns the fixes."""
        fixes = {finding["code"]: finding["fix"] for finding in self.client.get("/doctor?queue=q").json["findings"]}
        assert code is None or code in fixes
        for fix in fixes.values():
            for settings in alternatives(fix)[:1]:
                done = run("queues", "q", *settings, env=server_env(self.server))
                assert done.returncode == 0, (fix, done.stderr)
        return fixes


@pytest.fixture(params=[RECOMMENDED, []], ids=["recommended", "plain"])
def site(request, start):
    return Site(start("--outbound", "off", *request.param))


def check_tasks_of_one_kind_are_independent(site):
    site.queue.enqueue(key="mail", delay_seconds=86400)
    site.queue.batch([{"payload": "x", "key": "mail"}] * 5)
    assert len(site.queue.claim_many(5)) == 5


def test_a_key_that_names_a_task_gets_no_order(site):
    site.queue.enqueue(key="mail")
    site.queue.succeed(site.queue.claim())
    site.follow_advice()
    check_tasks_of_one_kind_are_independent(site)


def test_dead_letters_of_one_task_cause_no_order_and_no_purge(site):
    for _ in range(10):
        site.queue.enqueue(key="mail")
        site.queue.fail(site.queue.claim(), error_class="BadAddress", permanent=True)
        site.queue.enqueue(key="mail")
        site.queue.succeed(site.queue.claim())
    fix = site.follow_advice("D13")["D13"]
    assert "order" not in fix and "empty" not in fix
    check_tasks_of_one_kind_are_independent(site)


def test_a_rare_long_job_is_not_ended(site):
    for _ in range(5):
        site.queue.enqueue()
        site.queue.succeed(site.queue.claim())
    site.queue.enqueue()
    report = site.queue.claim(lease_seconds=3000)
    for _ in range(4):
        site.wait(2000)
        site.follow_advice("D130")
        site.queue.extend(report, lease_seconds=3000)
    site.queue.succeed(report)


@pytest.mark.parametrize("limits", [{"max_retries": 200}, {"max_retries": 250, "max_deliveries": 1000}])
def test_a_job_that_waits_by_failing_keeps_its_time(site, limits):
    site.queue.put(backoff=FIXED_SECOND, **limits)
    site.follow_advice("D03")
    site.queue.enqueue()
    while site.seconds < 195:
        if message := site.queue.claim():
            site.queue.fail(message, error_class="NotReady")
        site.wait(1)
    site.wait(3600)
    site.queue.succeed(site.queue.claim())


def test_a_rule_that_releases_during_an_outage_gets_no_limit(site):
    site.queue.put(rules=[{"action": "release"}])
    site.follow_advice("D23")
    site.queue.enqueue()
    for _ in range(120):
        site.queue.fail(site.queue.claim(), error_class="ConnectionError")
        site.wait(3600)
    site.queue.succeed(site.queue.claim())


@pytest.mark.parametrize(("flags", "policy", "is_reported"), [
    ([], {"owner": "ann"}, True),
    (["--chat", RECEIVER], {"owner": "ann"}, False),
    (["--alerts-private"], {"owner": "ann", "alerts": [{"kind": "unhealthy", "url": "http://127.0.0.1:9/"}]}, False),
    ([], {}, True),
])
def test_the_doctor_says_when_no_alert_has_a_receiver(start, flags, policy, is_reported):
    client = Client(start("--outbound", "off", *flags, test_clock=False))
    client.put("/queues/q", policy)
    fixes = [finding["fix"] for finding in client.get("/doctor").json["findings"] if finding["code"] in ("D11", "D32")]
    assert [all(word in fix for word in ("pager", "chat", "nixie init")) for fix in fixes] == [True] * is_reported


def test_an_empty_server_with_the_recommended_settings_has_no_finding(start):
    client = Client(start("--outbound", "off", "--backup-interval", "1h", *RECOMMENDED, test_clock=False))
    eventually(lambda: client.get("/queues/nixie.alerts").status == 200)
    assert client.get("/doctor").json["findings"] == []


@pytest.mark.parametrize(("is_advisory", "status"), [(True, 0), (False, 10)])
def test_a_warning_that_leaves_the_exit_status_is_marked(fake, is_advisory, status):
    finding = {"code": "D131", "severity": "warn", "queue": "q", "fact": "fact", "fix": "fix", "advisory": is_advisory}
    done = fake(lambda *_: (200, {"findings": [finding], "count": 1, "next": None})).cli.run("doctor", "-o", "table")
    assert (done.returncode, "(advisory)" in done.stdout) == (status, is_advisory)
    assert "advisory" in run("help", "doctor").stdout
