"""Crashes, lost frames, credentials, TLS and invalid definitions."""
import re
import ssl
import types

from lib.client import Client
from lib.collector import certificate, numbered
from lib.observe import eventually
from lib.servicebus import create_queue, sas
from lib.servicebus_broker import KEY, ServiceBusCollector

DISPOSITION = b"\0\x53\x15"


def test_a_crash_before_the_completion_creates_no_second_letter(nixie, broker, relay):
    def kill(data):
        if DISPOSITION not in data:
            return data
        nixie.server.process.kill()
        return None

    broker.put(broker.dlq, ["a"])
    relay.to_broker = kill
    nixie.add()
    eventually(lambda: not nixie.server.is_running())
    assert broker.depth(broker.dlq) == 1
    relay.to_broker = lambda data: data
    nixie.server.restart(kill=True)
    assert len(nixie.letters()) == 1
    nixie.assert_collected(["a"])


def test_duplicate_detection_drops_the_repeat_after_a_lost_confirmation(nixie, broker, relay):
    def cut_once(data):
        if DISPOSITION not in data:
            return data
        relay.from_broker = lambda data: data
        return None

    broker.put(broker.dlq, ["a"])
    nixie.collect(1)
    nixie.add(dead=[broker.declare(broker.work + "-quiet")])
    target = broker.declare(broker.work + "-unique", {"duplicate_detection": True}, idempotency_window_seconds=3600)
    relay.from_broker = cut_once
    nixie.redrive(topic=target)
    nixie.wait(sent=1)
    assert broker.depth(target) == 1


def test_killing_the_broker_loses_nothing(nixie, broker):
    broker.put(broker.dlq, ["redriven"])
    letter, = nixie.collect(1)
    broker.put(broker.dlq, numbered(300))
    broker.server.kill()
    try:
        nixie.wait(state="failing")
        nixie.call("POST", "/redrives", {"queue": "orders", "filter": f"id:{letter['id']}"})
    finally:
        broker.restart()
    assert broker.take(broker.work, 1) == ["redriven"]
    nixie.assert_collected(numbered(300))


def test_a_peer_that_does_not_speak_amqp(nixie, broker, relay):
    relay.from_broker = lambda _: b"HTTP/1.1 400 Bad Request\r\n\r\n"
    assert "unexpected protocol header" in nixie.refusal()


def test_tokens_are_renewed_on_the_open_connection(nixie, broker, relay):
    # A probe would not try again if its token expired on the way.
    nixie.call("PUT", "/sources/orders?probe=false", nixie.definition({"token-lifetime": "2"}))
    eventually(lambda: any(len(set(re.findall(rb"&se=(\d+)", bytes(stream)))) > 1 for stream in relay.streams))
    broker.put(broker.dlq, ["a"])
    nixie.wait(collected=1)
    assert KEY.encode() not in b"".join(relay.streams)


def test_each_kind_of_credentials(nixie, broker):
    del broker.options["connection-string"]
    assert "unauthorized-access" in nixie.refusal()
    for option, secret, more in [
            ("connection-string", f'\ufeff"endpoint=sb://x/; sharedaccesskeyname=Root; sharedaccesskey={KEY};"\r\n', {}),
            ("connection-string", f"Endpoint=sb://x/;SharedAccessSignature={sas('Root', KEY)}", {}),
            ("key", KEY + "\n", {"key-name": "Root"}), ("token", sas("Root", KEY), {})]:
        nixie.set_secret("other", secret)
        assert "cannot" not in nixie.notes(options={option: "other", **more})
    nixie.set_secret("other", "key")
    assert f"cannot be sent to {broker.work}" in nixie.notes(options={"key": "other", "key-name": "Listen"})
    assert "token was refused (status 401)" in nixie.refusal(options={"key": "other", "key-name": "Root"})


def test_a_bearer_token_over_tls_is_read_again(start, tmp_path):
    cert, key = certificate(tmp_path, "namespace")
    server = start("--tls-cert", cert, "--tls-key", key, "--amqps", "127.0.0.1:0", "--token", "valid-token", test_clock=False,
                   amqp="127.0.0.1:0")
    eventually(lambda: b" amqps " in server.stdout)
    port = re.search(rb" amqps \S+:(\d+)", server.stdout)[1].decode()
    queue = create_queue(Client(server, tls=ssl.create_default_context(cafile=cert), token="valid-token"), "work")
    queue.enqueue("x" * 200000)
    queue.fail(queue.claim(), permanent=True)
    broker = types.SimpleNamespace(url=f"servicebus://127.0.0.1:{port}", dlq="work", options={"token": "token"},
                                   secrets={"token": "old", "ca": cert.read_text()})
    nixie = ServiceBusCollector(start, tmp_path, broker)
    assert "certificate" in nixie.refusal()
    broker.options["tls-ca"] = "ca"
    assert "localhost" in nixie.refusal(url=f"servicebus://localhost:{port}")
    nixie.call("PUT", "/sources/orders?probe=false", nixie.definition())
    eventually(lambda: "token was refused" in str(nixie.status()["error"]))
    nixie.set_secret("token", "valid-token\n")
    nixie.wait(collected=1)
    nixie.redrive()
    nixie.wait(sent=1)
    assert queue.claim()["payload"] == "x" * 200000
    nixie.server.stop()
    stored = b"".join(path.read_bytes() for path in nixie.server.data.rglob("*") if path.is_file()) + nixie.server.stderr().encode()
    assert b"valid-token" not in stored


def test_invalid_definitions_are_refused_without_connecting(nixie, broker, relay):
    nixie.set_secret("keyless", "Endpoint=sb://x/;SharedAccessKeyName=Root")
    for members, text in [({"url": broker.url + "/orders"}, "servicebus://HOST"), ({"url": "servicebus://127.0.0.1:0"}, "servicebus://HOST"),
                          ({"group": "g"}, "no consumer groups"), ({"dead": ["orders*"]}, "without *"),
                          ({"dead": ["orders/$management"]}, "neither a queue"), ({"live": [broker.dlq]}, "neither a queue"),
                          ({"dead": numbered(51)}, "at most 50"), ({"options": {"tls": "no"}}, "on or off"),
                          ({"options": {"tls-ca": "bus"}}, "does not use TLS"), ({"options": {"message-id": "old"}}, "new or keep"),
                          ({"options": {"token": "bus"}}, "only one of"), ({"options": {"key-name": "Root"}}, "set together"),
                          ({"options": {"token-lifetime": "1"}}, "2 to 86400"),
                          ({"options": {"connection-string": "keyless"}}, "must have SharedAccessKeyName"),
                          ({"options": {"connection-string": "absent"}}, "cannot read the secret")]:
        assert text in nixie.refusal(**members)
    assert relay.streams == []
