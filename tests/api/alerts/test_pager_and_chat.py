"""The settings pager and chat. A server that is given `pagerduty:KEY` would call PagerDuty, so those tests use only --check."""
import json
import shutil

import pytest

from lib.alerting import ROUTING_KEY, SMALL_DISK, Timeline, bodies, receiver
from lib.client import Client
from lib.server import run
from lib.storage import backup, restore, server_env
from lib.webhooks import Endpoint, reload

OBJECTIVES = {"objectives": {"dead_share": 0}}
CHAT_KINDS = ["new_group", "regressed_group", "unhealthy"]


@pytest.fixture
def pager():
    with Endpoint(200) as mock:
        yield mock


@pytest.fixture
def chat():
    with Endpoint(200) as mock:
        yield mock


@pytest.fixture
def other():
    with Endpoint(200) as mock:
        yield mock


@pytest.fixture
def config(tmp_path):
    return tmp_path / "conf"


@pytest.fixture
def serve(start, config, pager, chat):
    def begin(*flags, text=None):
        config.write_text(text or f"pager = json:{pager.url}\nchat = json:{chat.url}\n")
        return Timeline(start("--config", config, *flags))
    return begin


def put(line, name, **policy):
    return line.client.put(f"/queues/{name}", {**OBJECTIVES, **policy})


def kill_messages(line, *names):
    for name in names:
        queue = line.client.queue(name)
        for _ in range(30):
            queue.enqueue("x")
        queue.settle([{"id": m["id"], "action": "fail", "error_class": "KeyError", "error": "sku", "permanent": True}
                      for m in queue.claim_many(30)])
    line.wait(1, 60, 60)
    line.await_delivery()


def fill_disk(line):
    line.client.put("/queues/backlog", {"alerts": []})
    line.fill(20000, 1)
    line.wait(1)
    line.await_delivery()


def kinds(endpoint):
    return sorted({body["kind"] for body in bodies(endpoint)})


def events(endpoint):
    return [(body["event_action"], body["dedup_key"]) for body in bodies(endpoint)]


def pagerduty(endpoint, **members):
    return json.dumps(receiver(endpoint, "pagerduty", **members))


def check(*flags):
    return run("serve", "--check", *flags)


def test_objectives_go_to_the_pager_and_causes_to_the_chat(serve, pager, chat):
    line = serve()
    put(line, "orders")
    kill_messages(line, "orders")
    assert (kinds(pager), kinds(chat)) == (["objective"], ["new_group", "unhealthy"])
    cause = line.client.get("/groups").json["groups"][0]["key"]
    assert line.client.patch(f"/groups/{cause}", {"state": "resolved"}).status == 200
    line.wait(60)
    kill_messages(line, "orders")
    assert kinds(chat) == CHAT_KINDS


def test_the_problems_of_the_server_go_to_both(serve, pager, chat):
    line = serve(*SMALL_DISK)
    fill_disk(line)
    assert [[body["problem"] for body in bodies(endpoint)] for endpoint in (pager, chat)] == [["disk"], ["disk"]]


@pytest.mark.parametrize(("members", "incidents"), [({}, 1), ({"share_incidents": False}, 2)])
def test_queues_share_an_incident_at_the_pager(serve, pager, members, incidents):
    line = serve(text=f"pager = {pagerduty(pager, **members)}\n")
    put(line, "orders")
    put(line, "mail")
    kill_messages(line, "orders", "mail")
    assert len(events(pager)) == len(set(events(pager))) == incidents


def test_own_alerts_add_to_the_inherited_ones_and_replace_their_kind(serve, pager, chat, other):
    line = serve("--alerts-private")
    own = [{"kind": "rate", "per_minute": 1, "url": other.url}, {"kind": "unhealthy", "url": other.url}]
    reply = put(line, "orders", alerts=own).json
    assert "warnings" not in reply
    assert reply["server_receivers"] == [{"setting": "pager", "kinds": ["objective"]}, {"setting": "chat", "kinds": CHAT_KINDS[:2]}]
    kill_messages(line, "orders")
    assert (kinds(pager), kinds(chat), kinds(other)) == (["objective"], ["new_group"], ["rate", "unhealthy"])


def test_a_queue_with_the_maximum_of_alerts_still_inherits(serve, pager, chat):
    line = serve()
    assert put(line, "orders", alerts=[{"kind": "source_lost", "url": f"{pager.url}/{i}"} for i in range(16)]).status == 201
    kill_messages(line, "orders")
    line.restart()
    line.wait(60)
    line.await_delivery()
    assert sorted(body["kind"] for body in bodies(pager) + bodies(chat)) == ["new_group", "objective", "unhealthy"]


def test_an_empty_list_exempts_a_queue(serve):
    line = serve()
    assert "server_receivers" not in put(line, "orders", alerts=[]).json
    kill_messages(line, "orders")
    assert line.alerts() == []


def test_only_the_named_origins_may_be_private(serve, config, pager, other):
    line = serve()
    assert put(line, "refused", alerts=[{"kind": "rate", "url": other.url}]).status == 422
    assert line.client.put("/queues/pushed", {"push": {"url": pager.url}}).status >= 400
    by_name = other.url.replace("127.0.0.1", "localhost")
    assert put(line, "orders", alerts=[{"kind": "rate", "url": url} for url in (pager.url + "/own", by_name)]).status == 201

    def send_test(index):
        return line.client.post("/queues/orders/alerts/test", {"index": index}).json["error_class"]
    assert [send_test(0), send_test(1)] == [None, "AddressRefused"]
    reload(line.server, config, "")
    assert send_test(0) == "AddressRefused"
    assert [request.path for request in pager.received + other.received] == ["/hook/own"]


def test_no_secret_is_stored_or_shown(serve, config, pager, chat):
    line = serve(text=f"pager = {pagerduty(pager)}\nchat = json:{chat.url}/SECRETPATH\n")
    put(line, "orders")
    put(line, "mail", alerts=[{"kind": "source_lost", "url": pager.url}])
    kill_messages(line, "orders", "mail")
    assert pager.received and chat.received
    printed = check("--config", config)
    shown = [line.client.get(path).body for path in ("/queues", "/queues/orders", "/queues/mail/effective", "/config", "/doctor", "/audit")]
    shown += [(printed.stdout + printed.stderr + line.server.stderr()).encode()]
    shown += [path.read_bytes() for path in line.server.data.rglob("*") if path.is_file()]
    assert not any(secret.encode() in text for text in shown for secret in (ROUTING_KEY, "SECRETPATH"))


def test_a_reload_keeps_an_incident_or_resolves_it_at_the_former_pager(serve, config, pager, chat, other):
    line = serve(text=f"pager = {pagerduty(pager)}\n")
    put(line, "orders", alerts=[{"kind": "source_lost", "url": pager.url}])
    kill_messages(line, "orders")
    reload(line.server, config, f"pager = {pagerduty(pager)}\nchat = json:{chat.url}\n")
    line.wait(60)
    line.await_delivery()
    [(_, key)] = events(pager)
    reload(line.server, config, f"pager = {pagerduty(other)}\n")
    line.wait(1, 1)
    line.await_delivery()
    assert events(pager) == [("trigger", key), ("resolve", key)]
    assert [action for action, _ in events(other)] == ["trigger"]


@pytest.mark.parametrize("source", ["backup", "directory"])
def test_a_restored_server_pages_once_more_for_an_incident_that_was_resolved_after_its_backup(serve, start, config, pager, tmp_path,
                                                                                              source):
    line = serve(text=f"pager = {pagerduty(pager)}\n")
    put(line, "orders")
    kill_messages(line, "orders")
    if source == "backup":
        backup(line.server, tmp_path / "copy")
    else:
        line.await_delivery()
        line.server.stop()
        shutil.copytree(line.server.data, tmp_path / "copy")
        line.client = Client(line.server.start(), line.client.now)
    assert line.client.post("/queues/orders/purge", {"confirm": "orders"}).status == 202
    line.wait(1, 60, 60)
    line.await_delivery()
    trigger, resolution = events(pager)
    assert resolution == ("resolve", trigger[1])
    line.server.stop()

    restore("--replace", tmp_path / "copy", tmp_path / "restored")
    line.server = start("--config", config, data=tmp_path / "restored")
    line.client = Client(line.server)
    line.wait(1, 10)
    line.await_delivery()
    line.restart()
    line.wait(10)
    line.await_delivery()
    assert events(pager) == [trigger, resolution, trigger]


def test_the_command_shows_the_receivers_of_a_queue(serve):
    line = serve()
    put(line, "orders")
    rows = [" ".join(row.split()) for row in run("queues", "orders", "-o", "table", env=server_env(line.server)).stdout.splitlines()]
    assert {"server receiver pager: objective", "server receiver chat: " + ", ".join(CHAT_KINDS)} <= set(rows)


@pytest.mark.parametrize("text", [f"pagerduty:{ROUTING_KEY}", "slack:https://chat.invalid/a", "teams:https://chat.invalid/a",
                                  "json:http://127.0.0.1:1/a", '{"url": "https://chat.invalid/a", "secret": "s", "values": true}'])
def test_every_format_is_accepted(text):
    assert check("--pager", text, "--chat", text).returncode == 0


@pytest.mark.parametrize(("setting", "text", "error"), [
    ("pager", "SECRET", "must be pagerduty:KEY, slack:URL"),
    ("pager", "https://SECRET", "must be pagerduty:KEY, slack:URL"),
    ("pager", "pagerduty:SECRET", "routing_key must be the integration key"),
    ("chat", "slack:SECRET", "url must be a URL"),
    ("chat", '{"url": "https://chat.invalid/SECRET", "kind": "rate"}', "kind must be unhealthy"),
    ("chat", '{"url": "https://chat.invalid/SECRET",}', "invalid JSON at line 1, column 39"),
])
def test_an_invalid_receiver_is_refused_without_its_secret(setting, text, error):
    done = check(f"--{setting}", text)
    assert done.returncode != 0 and f"--{setting}: {error}" in done.stderr and "SECRET" not in done.stderr
