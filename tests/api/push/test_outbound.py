"""Concurrent alert delivery, and the settings that all outbound work shares."""
from lib.client import T0, Client
from lib.server import refused
from lib.webhooks import Endpoint, eventually, reload


def raise_alert(client, name, url):
    q = client.queue(name)
    q.put(alerts=[{"kind": "dead_letter", "after_seconds": 0, "url": url}])
    q.dead()


def test_a_hanging_receiver_does_not_delay_other_alerts(start):
    client = Client(start("--alerts-private"), now=T0)
    with Endpoint() as hanging, Endpoint(200) as healthy:
        for i in range(12):  # in series, these would take longer than take() waits
            raise_alert(client, f"hanging{i}", hanging.url)
        raise_alert(client, "healthy", healthy.url.replace("127.0.0.1", "localhost"))
        assert b'"queue":"healthy"' in healthy.take().body
        ids = [int(hanging.take().respond().headers["Nixie-Message"]) for _ in range(12)]
        assert ids == sorted(ids)


def test_the_credentials_in_an_alert_url_are_sent(start):
    with Endpoint(200) as endpoint:
        raise_alert(Client(start("--alerts-private"), now=T0), "orders", endpoint.url.replace("//", "//a:%40@"))
        request = endpoint.take()
    assert (request.path, request.headers["Authorization"]) == ("/hook", "Basic YTpA")


def test_alerts_wait_while_outbound_is_off(start, tmp_path):
    config = tmp_path / "conf"
    config.write_text("outbound = off\n")
    server = start("--alerts-private", "--config", config)
    client = Client(server, now=T0)
    with Endpoint(200) as endpoint:
        raise_alert(client, "orders", endpoint.url)
        eventually(client.queue("nixie.alerts").list)
        assert [m["status"] for m in client.queue("nixie.alerts").list()] == ["pending"]
        assert "outbound is off" in server.stderr()
        reload(server, config, "outbound = on\n")
        endpoint.take()


def test_a_missing_secrets_directory_is_refused(tmp_path):
    code, _, error = refused(tmp_path / "data", "--secrets-dir", tmp_path / "missing")
    assert code == 2 and "secrets-dir" in error
