"""No web page can use a server without a token: by what browsers tell of a request. The rules are in tests/unit/test_origin.c."""
import pytest

from lib.raw import Raw
from lib.server import run


def ask(server, *headers, method="POST", path="/queues/origin/messages", version="1.1"):
    """The reply to a small request with exactly these headers."""
    body = b'{"payload":"x"}' if method == "POST" else b""
    lines = [f"{method} {path} HTTP/{version}", *headers, f"Content-Length: {len(body)}"]
    with Raw(server) as raw:
        return raw.send("\r\n".join(lines).encode() + b"\r\n\r\n" + body).reply()


@pytest.mark.parametrize("headers", [[], ["Host: localhost", "Host: localhost"], ["Host: a", "host: b"], ["Host:"], ["Host: a b"],
                                     ["Host: http://localhost/"], ["Host: localhost:x"]])
def test_host_is_given_once_and_valid(server, headers):
    reply = ask(server, *headers)
    assert (reply.status, reply.json["title"]) == (400, "malformed request")


def test_http_1_0_needs_none(server):
    assert ask(server, version="1.0").status == 201


def test_pages_of_others_are_refused(server):
    here = f"Host: 127.0.0.1:{server.port}"
    for headers in (["Origin: https://evil.example"], ["Origin: null"], ["Sec-Fetch-Site: cross-site"],
                    [f"Origin: http://127.0.0.1:{server.port + 1}", "Sec-Fetch-Site: same-site"]):
        for method, path in (("POST", "/queues/origin/messages"), ("GET", "/queues"), ("GET", "/healthz")):
            reply = ask(server, here, *headers, method=method, path=path)
            assert (reply.status, reply.json["title"]) == (403, "forbidden") and "cross-origin" in reply.json["detail"]
    assert ask(server, here, f"Origin: http://127.0.0.1:{server.port}", "Sec-Fetch-Site: same-origin").status == 201
    assert ask(server, here, "Sec-Fetch-Site: cross-site", "Sec-Fetch-Mode: navigate", method="GET", path="/queues").status == 200


def test_who_has_the_token_may_ask_from_anywhere(start):
    s = start("--token", "secret")
    foreign = ["Host: queues.example.org", "Origin: https://desk.example.org", "Sec-Fetch-Site: cross-site"]
    assert ask(s, *foreign, "Authorization: Bearer secret").status == 201
    assert ask(s, *foreign).status == 401


def test_names_of_a_server_on_loopback(start):
    s = start()
    for host in ("evil.example", "127.0.0.1.evil.example:8072", "10.0.0.1"):
        reply = ask(s, f"Host: {host}")
        assert (reply.status, reply.json["title"]) == (403, "forbidden") and "--http-names" in reply.json["detail"]
    assert ask(s, f"Host: localhost:{s.port}").status == 201
    s = start("--http-names", "queues.example.org,desk.example.org")
    assert ask(s, "Host: queues.example.org:80", "Origin: https://desk.example.org").status == 201
    assert ask(s, "Host: evil.example").status == 403


@pytest.mark.parametrize("flags", [["--token", "secret"], ["--insecure"]])
def test_any_name_will_do_with_a_token_or_when_it_is_asked_for(start, flags):
    assert ask(start(*flags), "Host: queues.example.org", "Authorization: Bearer secret").status == 201


def test_names_have_no_port():
    for value in ("", "a:80", "a,,b", "http://a/"):
        done = run("serve", "--http-names", value)
        assert done.returncode == 2 and "names separated by commas, without a port" in done.stderr
