"""Searches, exports and confirmations in the web console cover all dead letters. The console can close a circuit breaker."""
import json

from lib.server import run


def test_counts_are_exact(desk, tmp_path):
    desk.bury("mails", 2, "Timeout", str)
    for customer, n in [("first", 1), ("acme", 3), *[("other", 1000)] * 6, ("acme", 60)]:
        desk.bury("orders", n, "Timeout", lambda _, customer=customer: json.dumps({"customer": customer}))
    desk.bury("again", 8, "Boom", str)
    job = desk.client.post("/redrives", {"queue": "again", "all": True}).json["id"]
    desk.work("again", 8, "fail", permanent=True)
    desk.bury("again", 4, "Boom", str)
    desk.client.put("/queues/audited", {})
    for _ in range(1000):
        desk.client.post("/queues/audited/pause", {})
    file, audit = tmp_path / "letters.ndjson", tmp_path / "audit.json"
    desk.play("exact_counts", file=str(file), audit=str(audit), job=job)
    assert len(json.loads(audit.read_text())["entries"]) == 1001
    assert len(file.read_text().splitlines()) == 1 + 63
    assert run("import", str(file), "--dry-run", "--server", desk.url).returncode == 0


def test_closing_the_breaker(desk):
    desk.client.put("/queues/orders", {"breaker": {"min_outcomes": 1, "open_seconds": 3600}})
    desk.bury("orders", 1, "Timeout", str)
    desk.play("close_breaker")
    assert desk.client.get("/queues/orders").json["breaker"]["state"] == "closed"
