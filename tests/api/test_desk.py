"""What a browser gets: the files of the desk, and a session in place of the token."""
import gzip
import pathlib
import re

import pytest

from lib.raw import Raw

TOKEN = "correct-horse-battery"
BROWSER = "Accept: text/html,application/xhtml+xml,*/*;q=0.8"


def ask(server, *headers, method="GET", path="/", body=b"", host=None):
    lines = [f"{method} {path} HTTP/1.1", f"Host: {host or f'127.0.0.1:{server.port}'}", *headers, f"Content-Length: {len(body)}"]
    with Raw(server) as raw:
        return raw.send("\r\n".join(lines).encode() + b"\r\n\r\n" + body).reply()


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    from lib.server import Server
    s = Server(tmp_path_factory.mktemp("desk") / "data", "--token", TOKEN).start()
    yield s
    s.stop()


# -- files ----------------------------------------------------------------------------------------------------------------


def test_the_page_is_for_browsers(server):
    page = ask(server, BROWSER)
    assert page.status == 200 and page.headers["content-type"] == "text/html; charset=utf-8"
    policy = page.headers["content-security-policy"]
    assert "default-src 'none'" in policy and "frame-ancestors 'none'" in policy and "unsafe" not in policy
    assert ask(server, "Accept: */*").json["name"] == "nixie"
    assert ask(server).json["name"] == "nixie"


def test_what_the_page_names_is_there(server):
    page = ask(server, BROWSER).body.decode()
    names = re.findall(r'(?:src|href)="([^"]+)"', page)
    assert names and all(name.startswith("desk/") for name in names)
    weight, seen = 0, set()
    plain_weight = 0
    while names:
        name = names.pop()
        if name in seen:
            continue
        seen.add(name)
        plain, zipped = ask(server, path=f"/{name}"), ask(server, "Accept-Encoding: gzip, br", path=f"/{name}")
        assert plain.status == zipped.status == 200, name
        assert zipped.headers["content-encoding"] == "gzip" and gzip.decompress(zipped.body) == plain.body
        assert "immutable" in plain.headers["cache-control"]
        weight += len(zipped.body)
        plain_weight += len(plain.body)
    assert len(seen) == 3 and weight < 150_000
    assert plain_weight < 350_000  # half of it is React


@pytest.mark.parametrize("path", ["/desk/", "/desk/main.js", "/desk/0000000000000000/main.js", "/desk/../main.js", "/desk/%00"])
def test_other_files_are_not(server, path):
    assert ask(server, BROWSER, path=path).status == 404


def test_they_are_only_read(server):
    reply = ask(server, BROWSER, method="POST", path="/desk/x", body=b"{}")
    assert reply.status == 405 and reply.headers["allow"] == "GET, HEAD"
    assert ask(server, BROWSER, host="evil.example").status == 403


# -- sessions -------------------------------------------------------------------------------------------------------------


def sign_in(server, *headers, token=TOKEN):
    return ask(server, *headers, method="POST", path="/session", body=b'{"token": "%s"}' % token.encode())


def cookie_of(reply):
    return "Cookie: theme=dark; " + reply.headers["set-cookie"].split(";")[0]


def test_a_session_is_as_good_as_the_token(guarded):
    assert ask(guarded, BROWSER).status == 200  # the page asks for the token
    assert ask(guarded, path="/queues").status == 401
    reply = sign_in(guarded)
    assert reply.status == 204 and TOKEN not in reply.headers["set-cookie"]
    for word in ("HttpOnly", "SameSite=Strict", "Max-Age="):
        assert word in reply.headers["set-cookie"]
    assert "Secure" not in reply.headers["set-cookie"]
    assert ask(guarded, cookie_of(reply), path="/queues").status == 200
    assert "; Secure" in sign_in(guarded, f"Origin: https://127.0.0.1:{guarded.port}").headers["set-cookie"]


def test_nobody_gets_one_without(guarded):
    for token in ("", "wrong", TOKEN + "x"):
        reply = sign_in(guarded, token=token)
        assert reply.status == 401 and reply.headers.get("set-cookie") is None
    assert ask(guarded, method="POST", path="/session", body=b'{"token": 7}').status == 422


def test_a_forged_one(guarded):
    good = cookie_of(sign_in(guarded))
    name, value = good.rsplit("=", 1)
    end, signature = value.split(".")
    for forged in (f"{name}=", f"{name}=over", f"{name}={int(end) + 1}.{signature}", f"{name}={end}.{signature[:-1]}", f"{name}={end}.{signature}0",
                   f"{name}={end}.", f"{name}={end}", f"{name}=.{signature}", "Cookie: ;;=;", "Cookie: " + "x" * 3000):
        assert ask(guarded, forged, path="/queues").status == 401, forged


def test_it_ends(start):
    guarded = start("--token", TOKEN)
    good = cookie_of(sign_in(guarded, "X-Now: 2026-06-01 00:00:00"))
    assert ask(guarded, good, "X-Now: 2026-06-01 11:59:59", path="/queues").status == 200
    assert ask(guarded, "X-Now: 2026-06-01 12:00:00", path="/healthz").status == 200
    assert ask(guarded, good, path="/queues").status == 401
    over = ask(guarded, good, method="DELETE", path="/session")
    assert over.status == 204 and "Max-Age=0" in over.headers["set-cookie"]


def test_pages_of_others_have_no_use_of_it(guarded):
    """A page on another port of the same machine is of the same site: its requests bring the cookie."""
    good = cookie_of(sign_in(guarded))
    for headers in ([f"Origin: http://127.0.0.1:{guarded.port + 1}"], ["Sec-Fetch-Site: same-site"], ["Origin: null"]):
        assert ask(guarded, good, *headers, method="POST", path="/queues/q/messages", body=b'{"payload": "x"}').status == 401
        assert ask(guarded, good, *headers, path="/queues").status == 401
    own = [f"Origin: http://127.0.0.1:{guarded.port}", "Sec-Fetch-Site: same-origin"]
    assert ask(guarded, good, *own, method="POST", path="/queues/q/messages", body=b'{"payload": "x"}').status == 201


def test_a_server_without_a_token_needs_none(server):
    reply = ask(server, method="POST", path="/session", body=b"{}")
    assert reply.status == 204 and reply.headers.get("set-cookie") is None


def test_every_check_of_the_doctor_has_a_title():
    root = pathlib.Path(__file__).parents[2]
    documented = re.findall(r"^\| (D\d+) ", (root / "docs/reference/doctor.md").read_text(), re.MULTILINE)
    titled = re.findall(r"^  (D\d+): ", (root / "src/desk/page/screens/doctor.tsx").read_text(), re.MULTILINE)
    assert documented and set(titled) == set(documented)
