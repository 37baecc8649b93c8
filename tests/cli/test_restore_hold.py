"""A restored or salvaged server runs no source or webhook until it is released, unless it has replaced a data directory."""
import pytest

from lib.alerting import Timeline
from lib.client import Client
from lib.observe import eventually
from lib.server import run
from lib.source_client import SourceClient
from lib.storage import backup, restore, server_env
from lib.webhooks import Endpoint

FLAGS = ("--alerts-private", "--push-allow", "127.0.0.1")


def copy_data(server, folder, method):
    """Stops the server. Returns the new data directory."""
    backup(server, folder / "backup")
    server.stop()
    done = run(*(("log", "salvage") if "salvage" in method else ("restore",)), *(["--replace"] if method == "replace" else []),
               folder / "backup", folder / "copy")
    assert done.returncode == 0 and ("no source or webhook" in done.stdout) == (method != "replace"), done
    if method != "salvage and replace":
        return folder / "copy"
    restore("--replace", folder / "copy", server.data)
    return server.data


def release(server):
    run("clock", "release", "--yes", env=server_env(server)).check_returncode()


@pytest.mark.parametrize("method", ["restore", "salvage"])
def test_webhooks_wait_for_the_release_but_alerts_do_not(start, tmp_path, method):
    with Endpoint(200) as webhook, Endpoint(200) as receiver:
        server = start(*FLAGS, test_clock=False)
        Client(server).queue("events").put(push={"url": webhook.url})
        Client(server).queue("orders").put(alerts=[{"kind": "dead_letter", "after_seconds": 0, "url": receiver.url}])
        server = start(*FLAGS, data=copy_data(server, tmp_path, method), test_clock=False)
        server.restart()
        client = Client(server)
        client.queue("events").enqueue("held")
        client.queue("orders").dead()
        assert b'"queue":"orders"' in receiver.take().body
        assert client.queue("events").counts()["pending"] == 1
        assert client.get("/clock").json["restore_hold"] and "no source or webhook runs" in server.stderr()
        assert any("no source or webhook runs" in str(finding) for finding in client.get("/doctor").json["findings"])

        release(server)
        assert webhook.take().body == b"held"
        server.restart()
        Client(server).queue("events").enqueue("later")
        eventually(lambda: Client(server).queue("events").counts()["succeeded"] == 2)


def test_a_rehearsal_does_not_call_the_heartbeat(start, tmp_path):
    with Endpoint(200) as heartbeat:
        timeline = Timeline(start("--heartbeat", heartbeat.url, data=copy_data(start(), tmp_path, "restore")))
        timeline.wait(*[60] * 5)
        assert heartbeat.received == []
        release(timeline.server)
        timeline.wait(60, 60)
        heartbeat.take()


@pytest.mark.parametrize("method", ["replace", "salvage and replace"])
def test_webhooks_run_at_once_after_replace(start, tmp_path, method):
    with Endpoint(200) as webhook:
        server = start(*FLAGS, test_clock=False)
        Client(server).queue("events").put(push={"url": webhook.url})
        Client(start(*FLAGS, data=copy_data(server, tmp_path, method), test_clock=False)).queue("events").enqueue("event")
        assert webhook.take().body == b"event"


def test_a_source_takes_no_letter_before_the_release(start, tmp_path):
    broker = start(data=tmp_path / "broker", amqp="127.0.0.1:0", test_clock=False)
    letters = Client(broker).queue("dlq")
    letters.put()
    source = SourceClient(start(test_clock=False), url=f"amqp://127.0.0.1:{broker.amqp_port}", dead=["dlq"], allow=["work"])
    source.add()
    eventually(lambda: source.status()["state"] == "running")
    data = copy_data(source.server, tmp_path, "restore")
    letters.enqueue("letter")
    source.server = start(data=data, test_clock=False)
    assert source.status()["state"] == "disabled" and letters.counts()["pending"] == 1
    release(source.server)
    assert source.letters(1)[0]["payload"] == "letter"
