"""What a released program stored opens whole: the same replies over HTTP, and work goes on."""
import pika
import pytest

from lib.client import at
from lib.server import Server

from .conftest import FORMATS, Released
from .storage import Plain, differences, fill_over_amqp, fill_over_http, picture


@pytest.fixture(scope="module", params=["stopped", "killed"])
def stored(request, release, tmp_path_factory):
    """A directory that the release filled, what it told of it, and the time then."""
    data = tmp_path_factory.mktemp("release") / "data"
    server = Released(release / "build/nixie", data, amqp="127.0.0.1:0").start()
    c = Plain(server, now=at(0))
    fill_over_http(c)
    fill_over_amqp(server.amqp_port)
    told = picture(c)
    c.close()
    server.stop() if request.param == "stopped" else server.kill()
    return data, told, c.now


def test_a_release_is_named():
    assert FORMATS, "src/log/FORMAT.md names no release"


def test_what_a_release_stored_opens_whole(stored):
    data, told, now = stored
    assert len(told["/dead?limit=1000&attempts=yes"]["letters"]) >= 10 and told["/redrives"]["redrives"], "the release was asked to store little"
    with Server(data, amqp="127.0.0.1:0") as server:
        c = Plain(server, now=now)
        assert list(differences(told, picture(c))) == []

        # Work goes on: the lease holds, the key is known, the job ends, what waited comes over either protocol.
        leased = next(m for m in c.ask("GET", "/queues/jobs/messages?status=processing")["messages"])
        c.ask("POST", f"/queues/jobs/messages/{leased['id']}/succeed", {})
        assert c.ask("POST", "/queues/mail/messages", {"payload": "again", "idempotency_key": "once"}, expect=(200,))["payload"] == "waits"
        assert c.ask("POST", "/queues/mail/resume")["paused"] is None
        assert c.claim("mail") is not None
        connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", server.amqp_port))
        method, properties, body = connection.channel().basic_get("shop.dead", auto_ack=True)
        assert body == b"1" and properties.headers["x-death"][0]["queue"] == "shop.orders"
        connection.close()

        before = picture(c)
        c.close()
        server.restart(kill=True)
        assert list(differences(before, picture(c))) == []
        c.close()


def test_a_log_of_a_release_passes_the_check(stored):
    from lib.server import run

    done = run("log", "check", stored[0])
    assert done.returncode == 0, done
