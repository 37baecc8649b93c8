"""A queue's Service Bus settings apply to every protocol, and survive dump and apply."""
from lib.client import Client
from lib.server import Server, run

SETTINGS = {"requires_session": True, "duplicate_detection": True, "max_message_kib": 512, "max_delivery_count": 2**31 - 1,
            "status": "SendDisabled", "user_metadata": 'a "note"'}


def test_dump_and_apply(tmp_path):
    with Server(tmp_path / "old") as old, Server(tmp_path / "new") as new:
        Client(old).queue("q").put(order="batch", ttl_seconds=60, protocols={"servicebus": SETTINGS})
        dump = run("dump", "--server", f"http://127.0.0.1:{old.port}").stdout.encode()
        applied = run("apply", "-", "--yes", "--server", f"http://127.0.0.1:{new.port}", stdin=dump)
        assert applied.returncode == 0, applied.stderr
        http = Client(new)
        assert http.queue("q").info()["protocols"] == {"servicebus": SETTINGS}
        effective = {s["name"]: (s["value"], s["source"]) for s in http.get("/queues/q/effective").json["settings"]}
        assert effective["max_ttl_seconds"] == (60, "protocols.servicebus")
        assert effective["discard_evicted"] == (True, "protocols.servicebus")
        http.queue("q").put(protocols={"servicebus": {"status": "Asleep"}}, expect=422)
