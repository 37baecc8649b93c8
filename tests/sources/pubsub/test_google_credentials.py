"""auth=google against a local server for each of Google's exchanges."""
import functools
import json
import subprocess

import pytest

from lib.credentials import environment
from lib.observe import eventually
from lib.pubsub_broker import PubSubCollector, error, first
from lib.token_servers import CLIENT_SECRET, GoogleServer, assert_not_revealed, rewrite

AMBIENT = ("--ambient-credentials", "google", "--ambient-credentials-hosts", "127.0.0.1")


@pytest.fixture(scope="module")
def private_key(tmp_path_factory):
    path = tmp_path_factory.mktemp("account") / "key.pem"
    subprocess.run(["openssl", "genpkey", "-algorithm", "RSA", "-out", path], check=True, capture_output=True)
    return path


@pytest.fixture
def google(private_key):
    with GoogleServer(private_key) as server:
        yield server


@pytest.fixture
def collector(start, tmp_path, broker, proxy, google):
    # After a failed permission test, a probe abandons the concurrent ones, which the proxy could then record during the next probe.
    proxy.hooks["testIamPermissions"] = lambda body, _: (200, body)

    def make(file=None, flags=AMBIENT, **variables):
        broker.options["auth"] = "google"
        env = environment(**google.environment(tmp_path, file), **variables)
        return PubSubCollector(functools.partial(start, env=env), tmp_path, broker, *flags)
    return make


def probe(nixie, proxy):
    """Returns the token and the quota project that Pub/Sub received."""
    proxy.requests.clear()
    nixie.probe()
    (token, project), = {(r.headers["Authorization"], r.headers["X-Goog-User-Project"]) for r in proxy.requests}
    return token.removeprefix("Bearer "), project


def test_each_kind_of_file(collector, google, proxy, tmp_path):
    nixie = collector({})
    text = google.external_account(file=str(rewrite(tmp_path / "text", f"\ufeff{google.subject}\r\n")))
    member = {"type": "json", "subject_token_field_name": "access_token"}
    in_json = google.external_account(file=str(rewrite(tmp_path / "json", json.dumps({"access_token": google.subject}))), format=member)
    at_url = google.external_account(url=google.url + "/subject", headers={"Metadata": "True"}, format=member)
    for file in google.service_account(), google.authorized_user(), text, in_json, at_url:
        google.environment(tmp_path, file)
        assert probe(nixie, proxy) == (google.issued[-1], None)
        google.environment(tmp_path, {**google.impersonating(file), "quota_project_id": "billing"})
        assert probe(nixie, proxy) == (google.issued[-1], "billing") and "impersonated" in google.issued[-1]
    google.delegates, google.user_project = ["projects/-/serviceAccounts/middle@shop.example"], "people"
    google.environment(tmp_path, {**google.impersonating(text), "delegates": google.delegates, "workforce_pool_user_project": "people"})
    assert probe(nixie, proxy)[0] == google.issued[-1]


def test_impersonation_requests_the_files_lifetime(collector, google, tmp_path):
    file = google.impersonating(google.external_account(file=str(rewrite(tmp_path / "subject", google.subject))))
    nixie = collector({**file, "service_account_impersonation": {"token_lifetime_seconds": 900}})
    nixie.probe()
    assert json.loads(google.requests[-1].body)["lifetime"] == "900s"
    for seconds in 599, 43201, "900":
        google.environment(tmp_path, {**file, "service_account_impersonation": {"token_lifetime_seconds": seconds}})
        assert "token_lifetime_seconds" in nixie.refusal()


def test_the_file_of_gcloud_precedes_the_metadata_server(collector, google, proxy, tmp_path):
    nixie = collector(GOOGLE_CLOUD_QUOTA_PROJECT="override")
    assert probe(nixie, proxy) == (google.issued[-1], "override") and "computeMetadata" in google.requests[-1].route
    (tmp_path / "gcloud").mkdir()
    rewrite(tmp_path / "gcloud/application_default_credentials.json", json.dumps({**google.authorized_user(), "quota_project_id": "own"}))
    assert probe(nixie, proxy) == (google.issued[-1], "override") and google.requests[-1].form["grant_type"] == "refresh_token"


@pytest.mark.parametrize("kind", ["metadata", "federation"])
def test_collecting_and_redriving_outlast_renewals_and_an_outage(collector, google, broker, proxy, tmp_path, kind):
    google.lifetime = 2
    subject = rewrite(tmp_path / "subject", google.subject)
    nixie = collector(google.impersonating(google.external_account(file=str(subject))) if kind == "federation" else None)
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    google.override = 503, {}
    eventually(lambda: "503" in str(nixie.status()["credentials"]["error"]))
    old = {"Bearer " + token for token in google.issued}
    google.subject = rewrite(subject, "second.subject.token").read_text()
    google.override = None
    google.await_renewal()
    eventually(lambda: not nixie.status()["credentials"]["error"])
    broker.put(broker.dlq, ["b"])
    nixie.wait(collected=2)
    nixie.redrive(topic=broker.work)
    assert sorted(broker.take(broker.work, 2)) == ["a", "b"]
    sent = {request.headers["Authorization"] for request in proxy.requests if request.action == "publish"}
    assert sent and sent <= {"Bearer " + token for token in google.issued} - old
    assert_not_revealed(nixie, "first.subject.token", google.subject, *google.issued)


def test_a_refused_token_is_replaced(collector, google, broker, proxy):
    nixie = collector()
    proxy.hooks["pull"] = first(error(401, "UNAUTHENTICATED"))
    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    assert len({request.headers["Authorization"] for request in proxy.requests if request.action == "pull"}) == 2


def test_invalid_files_name_the_cause(collector, google, proxy, tmp_path):
    nixie = collector({})
    subject = str(rewrite(tmp_path / "subject", "stale.subject.token"))
    external, user = google.external_account, google.authorized_user()
    for file, text in [([], "must be a JSON object"), ({"type": "gdch_service_account"}, "the type in GOOGLE_APPLICATION_CREDENTIALS"),
                       ({**user, "refresh_token": 1}, "lacks the string refresh_token"),
                       ({**user, "refresh_token": "1//old"}, "expired or revoked"),
                       ({**user, "token_uri": f"http://127.1:{google.server_port}/token"}, "must use HTTPS"),
                       ({**google.service_account(), "private_key": "x"}, "RSA key"),
                       ({"type": "impersonated_service_account"}, "source_credentials"),
                       (external(executable={"command": "true"}), "credential_source.executable"),
                       (external(environment_id="aws1", url=google.url), "credential_source.environment_id"),
                       (external(), "either file or url"), (external(file=subject + "-absent"), "credential_source.file"),
                       (external(file=subject, format={"type": "json"}), "subject_token_field_name"),
                       (external(file=subject, format={"type": "json", "subject_token_field_name": "id"}), "not JSON with the string id"),
                       (external(url=google.url, headers={"A": "b\r\nC: d"}), "credential_source.headers"),
                       (external(file=subject), "The subject token is invalid")]:
        google.environment(tmp_path, file)
        refusal = nixie.refusal()
        assert text in refusal and CLIENT_SECRET not in refusal and "stale.subject" not in refusal
    (tmp_path / "google.json").unlink()
    assert "GOOGLE_APPLICATION_CREDENTIALS" in nixie.refusal()
    assert google.issued == [] and proxy.requests == []


def test_the_identity_needs_the_permission_of_the_server(collector, google, proxy, tmp_path):
    assert "ambient-credentials" in collector(flags=()).refusal()
    assert "ambient-credentials-hosts" in collector(flags=AMBIENT[:2]).refusal()
    nixie = collector()
    elsewhere = proxy.url.replace("127.0.0.1", "127.1")
    for option in "endpoint", "monitoring-endpoint":
        assert "ambient-credentials-hosts" in nixie.refusal(options={option: elsewhere})
    for option in "credentials", "token":
        assert "only one of" in nixie.refusal(options={option: "gcp"})

    # A secret may go to any endpoint, so it must not be a way to the machine's token file.
    del nixie.broker.options["auth"]
    nixie.set_secret("gcp", json.dumps(google.external_account(file=str(rewrite(tmp_path / "subject", google.subject)))))
    assert "service account's key file" in nixie.refusal(options={"credentials": "gcp"})
    assert google.requests == [] and proxy.requests == []
