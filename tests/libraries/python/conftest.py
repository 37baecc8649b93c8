import contextlib
import http.client
import http.server
import importlib
import itertools
import os
import sys
import threading

import pytest

from lib import python_library


@pytest.fixture(scope="session")
def site(tmp_path_factory):
    return python_library.install(tmp_path_factory.mktemp("wheel"))


@pytest.fixture
def nixie(site, monkeypatch):
    """The installed library, in this process."""
    for name in [name for name in os.environ if name.startswith("NIXIE_")]:
        monkeypatch.delenv(name)
    monkeypatch.setattr(sys, "path", [str(site), *sys.path])
    module = importlib.import_module("nixie")
    assert module.__file__.startswith(str(site))
    return module


@pytest.fixture
def program(site, tmp_path):
    """Starts a program with the installed library: program(source, server, *packages, **variables)."""
    numbers = itertools.count()
    with contextlib.ExitStack() as stack:
        yield lambda source, server, *packages, **variables: stack.enter_context(
            python_library.running(source, tmp_path / f"app{next(numbers)}", [site, *packages], server, **variables))


class ProxyHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))

        def forward():
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.target, timeout=120)) as connection:
                connection.request(self.command, self.path, body)
                response = connection.getresponse()
                return response.status, response.read()

        self.server.requests.append((self.client_address, self.path, body))
        reply = self.server.intercept(self.path, forward)
        if reply is None:
            self.close_connection = True
            return
        self.send_response_only(reply[0])
        self.send_header("Content-Length", str(len(reply[1])))
        self.end_headers()
        self.wfile.write(reply[1])

    do_DELETE = do_POST


@pytest.fixture
def proxy(server):
    """A proxy to the shared server. `intercept(path, forward)` returns a status and body, or None to close the connection."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), ProxyHandler) as proxy:
        proxy.target, proxy.address, proxy.requests = server.port, f"127.0.0.1:{proxy.server_port}", []
        proxy.intercept = lambda _path, forward: forward()
        threading.Thread(target=proxy.serve_forever, args=(0.02,), daemon=True).start()
        yield proxy
        proxy.shutdown()
