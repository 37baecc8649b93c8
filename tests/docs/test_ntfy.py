"""The lines for ntfy in docs/guides/alerts.md#receivers, with a real ntfy server. Only the scheme and the address differ."""
import base64
import contextlib
import json
import re
import shlex
import subprocess
import urllib.parse

import pytest
import requests

from lib import guides
from lib.alerting import SMALL_DISK, Timeline
from lib.http_proxy import listening, reserved_port
from lib.observe import eventually
from lib.rabbitmq import CACHE
from lib.recommended import written_settings
from lib.server import NIXIE, environment, run

pytestmark = pytest.mark.heavy

NTFY = CACHE / "nixie/ntfy-2.21/bin/ntfy"
ORIGIN = "https://ntfy.example.com"
USER, PASSWORD = "nixie", "p@ss/w#rd"
DEFAULT_PRIORITY, HIGHEST_PRIORITY = 3, 5
ERROR = "KeyError: 'rate'"


def documented_receivers():
    [sample] = [text for text in guides.samples("alerts.md#receivers", "ini", "docs/guides") if ORIGIN in text]
    return dict(line.split(" = ") for line in sample.splitlines())


class Ntfy(contextlib.ExitStack):
    """Listens on loopback. Its configuration has no upstream server, so it makes no requests."""

    def __init__(self, folder, default_access="read-write"):
        if not NTFY.exists():
            pytest.skip("ntfy is missing: scripts/setup conformance installs it")
        super().__init__()
        port = self.enter_context(reserved_port())
        self.address, self.config = f"127.0.0.1:{port}", folder / "ntfy.yml"
        self.config.write_text(f"listen-http: {self.address}\nauth-file: {folder}/users.db\nauth-default-access: {default_access}\n")
        self.enter_context(listening(port, NTFY, "serve", "--config", self.config))

    def administer(self, command, *arguments):
        return subprocess.run([NTFY, command, "--config", self.config, *arguments], env={"NTFY_PASSWORD": PASSWORD}, check=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout

    def receivers(self, credentials=""):
        return {name: guides.replaced(text, ORIGIN, f"http://{credentials}{self.address}") for name, text in documented_receivers().items()}

    def notifications(self, setting):
        topic_url = self.receivers()[setting].partition(":")[2].partition("?")[0]
        with requests.Session() as session:
            session.trust_env = False
            reply = session.get(f"{topic_url}/json?poll=1", timeout=10)
        reply.raise_for_status()
        return [json.loads(line) for line in reply.content.splitlines()]

    def texts(self, setting):
        return [notification["message"] for notification in self.notifications(setting)]

    def priorities(self, setting):
        return [notification.get("priority", DEFAULT_PRIORITY) for notification in self.notifications(setting)]


@pytest.fixture
def ntfy(tmp_path):
    with Ntfy(tmp_path) as server:
        yield server


@pytest.fixture
def protected_ntfy(tmp_path):
    with Ntfy(tmp_path, default_access="read-only") as server:
        server.administer("user", "add", USER)
        server.administer("access", USER, "*", "write-only")
        yield server


@pytest.fixture
def serve(start, tmp_path):
    """Starts a server with the configuration that `nixie init` writes when a shell passes it the receivers in single quotes."""
    def begin(receivers, *flags):
        folder = tmp_path / "nixie"
        options = " ".join(f"--{name} '{text}'" for name, text in receivers.items())
        subprocess.run(f"{shlex.join([NIXIE, 'init', str(folder)])} {options}", shell=True, env=environment(), check=True)
        assert receivers.items() <= written_settings(folder / "nixie.conf").items()
        server = start("--config", folder / "nixie.conf", *flags, data=folder / "data")
        return Timeline(server, token=(folder / "token").read_text().strip())
    return begin


def send_test_alerts(line):
    server = line.server
    return run("alerts", "test", "--server", f"{server.host}:{server.port}", "--token-file", server.data.parent / "token", timeout=60)


def kill_messages(line, name, count=30, error_class="KeyError", error="'rate'"):
    queue = line.client.queue(name)
    for _ in range(count):
        queue.enqueue("x")
    queue.settle([{"id": message["id"], "action": "fail", "error_class": error_class, "error": error, "permanent": True}
                  for message in queue.claim_many(count)])


def await_alerts(line):
    line.wait(1, 60, 60)
    line.await_delivery()


def assert_test_alerts_arrive(line, ntfy):
    done = send_test_alerts(line)
    assert done.returncode == 0, done.stdout + done.stderr
    for setting in ("pager", "chat"):
        page, recovery = ntfy.texts(setting)
        assert "this is a test" in page and recovery.endswith("the test has ended")


def test_the_test_alerts_arrive_with_their_priorities(serve, ntfy):
    assert_test_alerts_arrive(serve(ntfy.receivers()), ntfy)
    assert (ntfy.priorities("pager"), ntfy.priorities("chat")) == ([HIGHEST_PRIORITY] * 2, [DEFAULT_PRIORITY] * 2)


def test_a_page_and_its_recovery(serve, ntfy):
    line = serve(ntfy.receivers())
    line.client.put("/queues/orders", {"objectives": {"dead_share": 0}})
    kill_messages(line, "orders")
    await_alerts(line)
    assert line.client.post("/queues/orders/purge", {"confirm": "orders"}).status == 202
    await_alerts(line)
    page, recovery = ntfy.texts("pager")
    assert page.startswith(f"{ERROR} - orders: 30 messages have died") and page.endswith("Cause (30 dead letters)")
    assert recovery.startswith(f"orders has recovered from {ERROR}")


def test_a_server_problem(serve, ntfy):
    line = serve(ntfy.receivers(), *SMALL_DISK)
    line.client.put("/queues/backlog", {"alerts": []})
    eventually(lambda: line.client.post("/queues/backlog/messages", [{"payload": "x" * 20000}]).status == 507)
    line.wait(1)
    line.await_delivery()
    for setting in ("pager", "chat"):
        [text] = ntfy.texts(setting)
        assert re.match(r"Nixie on \S+: the disk is ", text)


@pytest.mark.parametrize("error", ["'rate'", "größe < limit && limit > size", "no entity &lt;"])
def test_a_new_cause_is_named_in_the_chat(serve, ntfy, error):
    line = serve(ntfy.receivers())
    kill_messages(line, "orders", count=1, error=error)
    await_alerts(line)
    assert ntfy.texts("chat") == [f"orders: new failure causes: 1. KeyError: {error} (1 dead letter)"]
    assert ntfy.texts("pager") == []


def test_a_digest(serve, ntfy):
    line = serve(ntfy.receivers())
    for name in ("orders", "mail", "reports"):
        kill_messages(line, name, count=1)
    await_alerts(line)
    assert ntfy.texts("chat") == [f"3 new failure causes in orders, mail, reports. [orders and 2 more] {ERROR} (3 dead letters)"]


def test_a_page_with_ten_long_causes(serve, ntfy):
    line = serve(ntfy.receivers())
    name = "q" * 255
    line.client.put(f"/queues/{name}", {"objectives": {"triage_seconds": 60}})
    for letter in "ABCDEFGHIJ":
        kill_messages(line, name, count=1, error_class=f"Error{letter}", error="a very long explanation " * 100)
    await_alerts(line)
    [page] = ntfy.texts("pager")
    assert name in page and "a very long explanation" in page
    assert "this page has 9 more errors" in page


def test_the_longest_text_fits(serve, ntfy):
    """ntfy refuses a text of more than 4096 bytes. The names of these queues alone are longer."""
    line = serve(ntfy.receivers())
    for number in range(20):
        kill_messages(line, f"{number:q>255}", count=1)
    await_alerts(line)
    [digest] = ntfy.texts("chat")
    assert digest.startswith("20 new failure causes in qqq") and digest.endswith("…")


def test_a_protected_topic_with_a_password(serve, protected_ntfy):
    line = serve(protected_ntfy.receivers(f"{USER}:{urllib.parse.quote(PASSWORD, safe='')}@"))
    assert_test_alerts_arrive(line, protected_ntfy)


def test_a_protected_topic_with_a_token(serve, protected_ntfy):
    token = re.search(r"tk_\w+", protected_ntfy.administer("token", "add", USER))[0]
    auth = base64.b64encode(f"Bearer {token}".encode()).decode().rstrip("=")
    line = serve({name: f"{text}&auth={auth}" for name, text in protected_ntfy.receivers().items()})
    assert_test_alerts_arrive(line, protected_ntfy)
    assert auth not in line.server.stderr() + json.dumps(line.alerts())


def test_a_protected_topic_without_credentials_fails_the_test(serve, protected_ntfy):
    done = send_test_alerts(serve(protected_ntfy.receivers()))
    assert done.returncode == 1 and "403" in done.stdout
    assert protected_ntfy.texts("pager") == []
