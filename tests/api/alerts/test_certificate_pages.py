"""The server problems `certificate` and `certificate_names`. tests/cluster/test_standbys.py covers a standby's certificate."""
import itertools
import json
import ssl

import pytest

from lib import certificates
from lib.alerting import Timeline, bodies, receiver
from lib.observe import eventually, findings, metric, reload
from lib.server import run
from lib.webhooks import Endpoint


class Site:
    """A server with a pager, whose certificate can be replaced."""

    def __init__(self, start, folder, endpoint):
        self.start, self.config, self.endpoint = start, folder / "conf", endpoint
        self.folders = (folder / f"certificate{n}" for n in itertools.count())

    def issue(self, *names, **options):
        return certificates.issue(next(self.folders), *names, **options)

    def serve(self, certificate):
        self.config.write_text(certificate.settings)
        server = self.start("--config", self.config, "--alerts-private", "--alerts-server", json.dumps([receiver(self.endpoint, "json")]))
        self.line = Timeline(server, tls=ssl._create_unverified_context())

    def load(self, certificate):
        """Returns the finding D185, if there is one after the reload."""
        self.config.write_text(certificate.settings)
        assert "SIGHUP: reloaded" in reload(self.line.server)
        return self.finding()

    def finding(self):
        return next((f for f in self.line.client.get("/doctor").json["findings"] if f["code"] == "D185"), None)

    def pages(self, seconds=120):
        self.line.wait(0, seconds)
        self.line.await_delivery()
        return [(body["problem"], body["state"]) for body in bodies(self.endpoint)]


@pytest.fixture
def site(start, tmp_path):
    with Endpoint(200) as endpoint:
        yield Site(start, tmp_path, endpoint)


@pytest.mark.parametrize("days, left, warns", [(6, 6, False), (6, 1.6, False), (6, 1.4, True), (45, 11.5, False), (45, 11, True),
                                               (90, 14.1, False), (90, 13.9, True), (3650, 15, False)])
def test_the_warning_comes_at_14_days_or_a_quarter_of_the_lifetime(site, days, left, warns):
    site.serve(site.issue(days=days, age_days=days - left))
    assert ("D42" in findings(site.line.client)) == warns
    assert site.pages() == [("certificate", "failing")] * warns
    assert ("certificate expires at" in run("serve", "--check", "--config", site.config).stderr) == warns
    eventually(lambda: ("certificate expires at" in site.line.server.stderr()) == warns)
    start, expiry = (metric(site.line.client, f"nixie_tls_certificate_{end}_timestamp_seconds") for end in ("start", "expiry"))
    assert expiry - start == days * certificates.DAY


def test_the_log_warns_as_soon_as_the_last_quarter_begins(site):
    site.serve(site.issue(days=6, age_days=4.5 - 4 / certificates.DAY))
    eventually(lambda: "certificate expires at" in site.line.server.stderr())
