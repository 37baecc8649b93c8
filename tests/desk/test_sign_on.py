"""The setup of docs/operations/security.md#single-sign-on, with real nginx and oauth2-proxy. Only paths, addresses and TLS differ."""
import contextlib
import hashlib
import re
import types

import pytest
import requests

from desk.identity_provider import IdentityProvider
from lib import runbook
from lib.access import SERVER_TOKEN
from lib.client import Client
from lib.http_proxy import listening, reserved_port
from lib.rabbitmq import CACHE
from lib.server import ROOT, Server

PAGE, SECTION = "docs/operations/security.md", "Single sign-on"
OAUTH2_PROXY = CACHE / "nixie/oauth2-proxy-7.15.1/bin/oauth2-proxy"
NGINX = """daemon off; master_process off; pid pid; events {}
http { access_log off; client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path f; uwsgi_temp_path u; scgi_temp_path s;
%s }"""


def sample(language, replacements):
    text = re.search(f"```{language}\n(.*?)```", (ROOT / PAGE).read_text().partition(f"\n## {SECTION}\n")[2], re.DOTALL)[1]
    for old, new in replacements.items():
        assert old in text
        text = text.replace(old, str(new))
    return text


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    if not OAUTH2_PROXY.exists():
        pytest.skip("oauth2-proxy is missing: scripts/setup conformance installs it")
    folder = tmp_path_factory.mktemp("sso")
    (folder / "token").write_text(SERVER_TOKEN)
    runbook.run(SECTION, page=PAGE, replace={"/etc/nixie": folder, "/etc/nginx": folder})
    (folder / "nixie.conf").write_text(sample("ini", {"/etc/nixie": folder}))
    with contextlib.ExitStack() as stack:
        port, auth_port = stack.enter_context(reserved_port()), stack.enter_context(reserved_port())
        url = f"http://127.0.0.1:{port}"
        provider = stack.enter_context(IdentityProvider(folder))
        server = stack.enter_context(Server(folder / "data", "--config", folder / "nixie.conf", test_clock=False))
        (folder / "oauth2.cfg").write_text(sample("toml", {"https://login.example.com": provider.url, "https://nixie.example.com": url,
                                                           "COOKIE_SECRET": "0f" * 16, ":4180": f":{auth_port}"}))
        stack.enter_context(listening(auth_port, OAUTH2_PROXY, "--config", folder / "oauth2.cfg", "--cookie-secure=false"))
        (folder / "nginx.conf").write_text(NGINX % sample("nginx", {
            "443 ssl": f"127.0.0.1:{port}", "ssl_certificate": "#", ":8072": f":{server.port}", ":4180": f":{auth_port}",
            "/etc/nginx": folder}))
        stack.enter_context(listening(port, "/usr/sbin/nginx", "-p", folder, "-e", "stderr", "-c", "nginx.conf"))
        yield types.SimpleNamespace(url=url, provider=provider, admin=Client(server, token=SERVER_TOKEN))


@pytest.fixture
def http():
    with requests.Session() as session:
        session.trust_env = False
        yield session


def test_a_client_cannot_choose_its_identity(site, http):
    forged = {"X-Forwarded-Email": "boss@example.com", "X-Forwarded-Groups": "platform"}
    assert http.get(f"{site.url}/session", headers=forged, allow_redirects=False).status_code == 302
    for bearer in "Bearer wrong", "Bearer  ":
        reply = http.get(f"{site.url}/session", headers={**forged, "Authorization": bearer}, allow_redirects=False)
        assert reply.status_code in (302, 401)
    site.provider.user = {"email": "eve@example.com"}
    http.get(site.url)
    assert "eve@example.com has no access" in http.get(f"{site.url}/session", headers=forged).json()["detail"]


def test_tokens_pass_through_the_proxy(site, http):
    assert http.get(f"{site.url}/tokens", headers={"Authorization": f"Bearer {SERVER_TOKEN}"}, allow_redirects=False).status_code == 200


def test_many_groups(site, http):
    ids = [hashlib.sha256(b"%d" % i).hexdigest()[:36] for i in range(800)]  # the cookie is compressed
    site.provider.user = {"email": "ada@example.com", "groups": [*ids, "platform"]}
    http.get(site.url)
    assert "admin" in http.get(f"{site.url}/session").json()["roles"]


def test_the_console(site, browser):
    def sign_in_as(email, *groups):
        site.provider.user = {"email": email, "groups": groups}

    browser.run("sign_on.session", site.admin, site.url, signInAs=sign_in_as, otherSite=site.provider.url)
