"""Token endpoints are reached through the HTTP proxy, and metadata services directly. The proxy refuses every request."""
import functools
import types
import urllib.parse

import pytest

from lib.aws_identity import OTHER_ROLE, AwsIdentity
from lib.collector import Collector, certificate
from lib.credentials import CLOSED, environment
from lib.http_proxy import RecordingProxy
from lib.token_servers import CLIENT_SECRET, AzureServer, GoogleServer, OAuth2Server


@pytest.fixture
def proxy():
    with RecordingProxy() as server:
        server.refuse(407)
        yield server


@pytest.fixture
def probe(start, tmp_path, proxy):
    """Tests a source's connection, and returns the error."""
    def run(env, url, options):
        broker = types.SimpleNamespace(url=url, dlq="dlq", options=options, secrets={"client": CLIENT_SECRET})
        return Collector(functools.partial(start, env=env), tmp_path, broker, "--proxy", proxy.address, "--no-proxy", CLOSED,
                         "--ambient-credentials", "aws,google,azure", "--ambient-credentials-hosts", CLOSED).refusal()
    return run


def proxied_paths(proxy):
    return {urllib.parse.urlsplit(head.split()[1]).path for head in proxy.heads}


@pytest.mark.parametrize("origin", ["container", "instance metadata"])
def test_of_aws_only_sts_is_proxied(probe, proxy, tmp_path, origin):
    with AwsIdentity(tmp_path) as aws:
        probe(aws.environment(origin), f"sqs+http://{CLOSED}", {"auth": "aws", "aws-role": OTHER_ROLE})
        assert aws.keys and proxied_paths(proxy) == {"/"}


@pytest.mark.parametrize("is_federated", [False, True])
def test_of_google_only_the_token_service_is_proxied(probe, proxy, tmp_path, is_federated):
    with GoogleServer(tmp_path / "unused") as google:
        subject = {"url": google.url + "/subject", "headers": {"Metadata": "True"},
                   "format": {"type": "json", "subject_token_field_name": "access_token"}}
        file = google.external_account(**subject) if is_federated else None
        probe(environment(**google.environment(tmp_path, file)), "pubsub://shop", {"auth": "google", "endpoint": f"http://{CLOSED}"})
        assert google.requests
        assert proxied_paths(proxy) == ({"/v1/token"} if is_federated else set())


@pytest.mark.parametrize("kind", ["workload", "vm", "app"])
def test_of_azure_only_entra_id_is_proxied(probe, proxy, tmp_path, kind):
    with AzureServer() as azure:
        azure.override = 503, {}  # ends the connection test at once
        probe(environment(**azure.environment(kind, tmp_path)), f"kafka://{CLOSED}", {"auth": "azure"})
        assert bool(azure.requests) == (kind != "workload")
        assert proxied_paths(proxy) == ({f"/{azure.TENANT}/oauth2/v2.0/token"} if kind == "workload" else set())


def test_a_refused_tunnel_to_the_token_endpoint_names_the_proxy(probe, proxy, tmp_path):
    cert, key = certificate(tmp_path, "issuer")
    with OAuth2Server((cert, key)) as issuer:
        error = probe(environment(), f"kafka://{CLOSED}", {"auth": "oauth2", **issuer.options()})
        assert f"the proxy {proxy.address} answered 407" in error
        assert proxy.heads[0].startswith(f"CONNECT {issuer.address} ") and issuer.requests == []
