"""The server problems `certificate` and `certificate_names`. tests/cluster/test_standbys.py covers a standby's certificate."""
import itertools
import signal
import ssl

import pytest

from lib import certificates
from lib.alerting import Timeline, bodies, server_pager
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
        server = self.start("--config", self.config, *server_pager(self.endpoint, "json"))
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


FAILING, HEALTHY = ("certificate_names", "failing"), ("certificate_names", "healthy")


@pytest.mark.parametrize("ending", ["original", "confirmation", "restart"])
def test_other_names_page_until_the_next_reload_or_restart(site, ending):
    original, foreign = site.issue("DNS:nixie.example.com"), site.issue("DNS:www.example.com")
    site.serve(original)
    assert site.load(foreign)["severity"] == "critical"
    assert site.pages(1) == site.pages(3600) == [FAILING]
    [page] = bodies(site.endpoint)
    assert "is for www.example.com, " in page["summary"] and page["summary"].endswith(": nixie.example.com")
    assert page["code"] == "D185" and "reload again" in page["fix"]
    assert "is for www.example.com, " in site.line.server.stderr()
    if ending == "restart":
        site.line.restart()
    else:
        site.load(original if ending == "original" else foreign)
    assert site.finding() is None and site.pages() == [FAILING, HEALTHY]


def test_the_last_accepted_names_count_until_others_are_confirmed(site):
    a, b, c = (site.issue(f"DNS:{name}.example.com") for name in "abc")
    site.serve(a)
    assert site.load(b)
    fact = site.load(c)["fact"]
    assert "is for c.example.com, " in fact and fact.endswith(": a.example.com")
    assert site.load(b) and not site.load(a)
    assert site.load(b) and not site.load(b) and not site.load(b)
    assert site.load(a)["fact"].endswith(": b.example.com")


@pytest.mark.parametrize("first, second, is_kept", [
    ("DNS:a.example.com,DNS:b.example.com", "DNS:c.example.com,DNS:B.Example.COM", True),
    ("DNS:a.example.com", "DNS:*.EXAMPLE.com", True),
    ("DNS:*.example.com", "DNS:*.example.com", True),
    ("DNS:example.com", "DNS:*.example.com", False),
    ("DNS:a.b.example.com", "DNS:*.example.com", False),
    ("DNS:a.example.com", "DNS:a.example.com.au", False),
    ("DNS:a.example.com,IP:192.0.2.1", "IP:192.0.2.1", True),
    ("IP:2001:db8::1", "IP:2001:DB8:0::1", True),
    ("IP:2001:db8::1,IP:192.0.2.1", "IP:2001:db8::2,IP:192.0.2.10", False),
    ("DNS:a.example.com,email:x@example.com", "DNS:b.example.com,email:x@example.com", False),
    # The common name of each is "server".
    (None, "DNS:Server", True),
    ("email:x@example.com", "DNS:server", True),
    (None, "DNS:a.example.com", False)])
def test_which_names_count_as_kept(site, first, second, is_kept):
    first, second = site.issue(first), site.issue(second)
    site.serve(first)
    assert (site.load(second) is None) == is_kept
    site.load(second)
    assert (site.load(first) is None) == is_kept


def test_a_certificate_without_names(site):
    nameless, named = site.issue(None, subject="/O=Shop"), site.issue()
    site.serve(nameless)
    assert not site.load(nameless) and not site.load(named)
    assert "is for no name, " in site.load(nameless)["fact"] and not site.load(nameless)


def test_names_are_shown_as_short_text(site):
    def dns_names(*names):
        content = b"".join(b"\x82" + bytes([len(name)]) + name for name in names)
        return "DER:" + (b"\x30" + bytes([len(content)]) + content).hex()

    site.serve(site.issue(",".join(f"DNS:{n}.{'x' * 60}.{'y' * 60}.example.com" for n in range(100))))
    odd = site.issue(dns_names(b"a\0b\n\x1b[2J\xff%s", b""))
    fact = site.load(odd)["fact"]
    assert r"is for a\x00b\x0a\x1b[2j\xff%s, " in fact and fact.endswith("... and 97 more")
    assert site.pages() == [FAILING] and bodies(site.endpoint)[0]["summary"].endswith(fact)
    assert not site.load(odd) and site.load(site.issue("DNS:a"))


def test_a_refused_reload_and_its_periodic_check_change_nothing(site):
    original, foreign = site.issue("DNS:nixie.example.com"), site.issue("DNS:www.example.com")
    site.serve(original)

    def refuse_and_correct(certificate):
        site.config.write_text(certificate.settings + "no-such-setting = 1\n")
        site.line.server.process.send_signal(signal.SIGHUP)
        eventually(lambda: "D184" in findings(site.line.client))
        site.config.write_text(certificate.settings)
        eventually(lambda: "D184" not in findings(site.line.client))
        return site.finding()

    assert not refuse_and_correct(foreign)
    assert site.load(foreign) and refuse_and_correct(original)
