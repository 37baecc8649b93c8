"""Servers, proxies, broken addresses and a Git clone for the tests of every library."""
import contextlib
import http.client
import http.server
import shutil
import socket
import subprocess
import threading

import pytest

from lib import runbook
from lib.client import Client
from lib.files import copy_input
from lib.server import ROOT

LANGUAGES = ["python", "typescript", "go", "java"]


def library_of(item):
    """A test names its library by its folder, by the parameter `language` or `build`, or as in `test_python`. Others may use all."""
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    language = "python" if parameters.get("language") == "django" else parameters.get("language")
    names = [item.path.parent.name, language, getattr(parameters.get("build"), "__name__", None), item.originalname.removeprefix("test_")]
    return next((name for name in names if name in LANGUAGES), "all")


def pytest_itemcollected(item):
    """Marks each test with the library of its folder or its parameters."""
    if item.path.parent.name != "opentelemetry":  # those workers use no library
        item.add_marker(pytest.mark.library(library_of(item)))


class ProxyHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))

        def forward():
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.server.target, timeout=120)) as connection:
                connection.request(self.command, self.path, body)
                response = connection.getresponse()
                return response.status, response.read()

        self.server.requests.append((self.client_address, self.path, body))
        self.server.processes.append(self.headers["Nixie-Process"])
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
        proxy.processes = []
        proxy.intercept = lambda _path, forward: forward()
        threading.Thread(target=proxy.serve_forever, args=(0.02,), daemon=True).start()
        yield proxy
        proxy.shutdown()


@pytest.fixture
def orders(start):
    """orders(*flags) starts a server that keeps its port in a restart, and returns its queue `orders`, with the server's `url`."""
    clients = []

    def make(*flags, token=None, tls=None, test_clock=False, amqp="off"):
        server = start(*flags, *(["--token", token] if token else []), test_clock=test_clock, amqp=amqp)
        server.http = f"127.0.0.1:{server.port}"
        clients.append(Client(server, token=token, tls=tls))
        queue = clients[-1].queue("orders")
        queue.server, queue.url = server, f"{'https' if tls else 'http'}://{server.http}"
        return queue

    yield make
    for client in clients:
        client.close()


@pytest.fixture
def refusing():
    """An address that refuses connections."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


@pytest.fixture
def hanging():
    """An address that accepts connections and never responds."""
    with socket.create_server(("127.0.0.1", 0), backlog=1000) as listener:
        yield f"127.0.0.1:{listener.getsockname()[1]}"


@pytest.fixture(scope="module")
def clone(tmp_path_factory):
    """In the release check, it has only the libraries that are inputs of the step."""
    folder = tmp_path_factory.mktemp("clone")
    shutil.copytree(ROOT / "clients", folder / "clients", ignore=shutil.ignore_patterns("node_modules", "build", "target", "*.egg-info"),
                    copy_function=copy_input)
    for name in ".gitignore", "package.json", "meson.build":
        shutil.copy(ROOT / name, folder)
    runbook.run_commands("git init -b main && git add . && git -c user.name=Test -c user.email=test@example.com commit -m Test", cwd=folder)
    return folder


class GitHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        path, _, query = self.path.removeprefix("/shop/nixie").removeprefix(".git").partition("?")
        variables = {"GIT_PROJECT_ROOT": self.server.root, "GIT_HTTP_EXPORT_ALL": "1", "PATH_INFO": f"/.git{path}", "QUERY_STRING": query,
                     "REQUEST_METHOD": self.command, "CONTENT_TYPE": self.headers.get("Content-Type", ""),
                     "HTTP_CONTENT_ENCODING": self.headers.get("Content-Encoding", ""), "GIT_PROTOCOL": self.headers.get("Git-Protocol", "")}
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        reply = subprocess.run([shutil.which("git"), "http-backend"], env=variables, input=body, stdout=subprocess.PIPE, check=True).stdout
        self.wfile.write(b"HTTP/1.0 200 OK\r\n" + reply)

    do_POST = do_GET


@pytest.fixture(scope="module")
def git_url(clone):
    """The URL of `clone` on a Git server."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), GitHandler) as git:
        git.root = str(clone)
        threading.Thread(target=git.serve_forever, args=(0.02,), daemon=True).start()
        yield f"http://127.0.0.1:{git.server_port}/shop/nixie.git"
        git.shutdown()


@pytest.fixture
def version():
    return runbook.run_commands("nixie --version").split()[1]
