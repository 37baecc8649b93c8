"""Plans, totals and exports cover all messages, and a job never affects more than the confirmed count."""
import json
import urllib.parse

import pytest

from lib.client import Client, T0, at
from lib.guards import fill
from lib.jobs import bury
from lib.server import Server, run

ACME, OTHER, FILTER = '{"customer":"acme"}', '{"customer":"other"}', "payload.customer:acme"
PROGRESS = {"Nixie-Progress": "yes"}


@pytest.fixture(scope="module")
def large(tmp_path_factory):
    """A queue in which 203 of 6,203 dead letters match, and as many pending messages. Most matches come last."""
    server = Server(tmp_path_factory.mktemp("large") / "data", "--payload-max", "4M").start()
    client = Client(server, now=T0)
    queue = client.queue("large")
    for add in (bury, fill):
        for n, payload in ((3, ACME), (6000, OTHER), (200, ACME)):
            add(queue, n, payload=payload)
    yield queue
    client.get(f"/dead?q={FILTER}&total=yes", headers=PROGRESS)  # a suspended scan must not block the shutdown
    client.close()
    server.stop()


def follow(client, reply):
    looked_at = []
    while reply.status == 202:
        looked_at.append(reply.json["looked_at"])
        path = f"/scans/{reply.json['scan']}"
        reply = client.get(path)
    assert looked_at and reply.status == 200 and client.get(path).status == 404
    return reply.json


@pytest.mark.parametrize("path, body", [
    ("/redrives", {"queue": "large"}), ("/discards", {"queue": "large", "why": "test"}), ("/queues/large/cancel", {})])
def test_a_plan_counts_to_the_end_with_and_without_progress(large, path, body):
    client, body = large.client, {**body, "filter": FILTER, "dry_run": True}
    plan = client.post(path, body).json
    assert (plan["complete"], plan["selected"], plan["max_count"]) == (True, 203, 203)
    assert plan["sample"] == (10 if path == "/redrives" else 0)
    assert follow(client, client.post(path, body, headers=PROGRESS)) == plan


@pytest.mark.parametrize("order", ["newest", "oldest"])
def test_a_total_counts_to_the_end(large, order):
    page = follow(large.client, large.client.get(f"/dead?queue=large&q={FILTER}&total=yes&order={order}", headers=PROGRESS))
    assert (page["total"], page["total_complete"]) == (203, True)


def test_an_offset_is_skipped_beyond_the_work_limit_of_a_page(large):
    path = f"{large.path}/messages?status=pending&q={FILTER}&limit=1000"
    page = large.client.get(f"{path}&offset=5").json
    assert page["count"] + large.client.get(f"{path}&after={page['next']}").json["count"] == 198


def test_a_plan_is_not_limited_by_bytes_read(queue):
    for _ in range(4):
        bury(queue, 5, payload=json.dumps({"customer": "acme", "padding": "x" * 250_000}))
    assert queue.client.post("/redrives", {"queue": queue.name, "filter": FILTER, "dry_run": True}).json["selected"] == 20


def confirmed(plan):
    return {name: plan[name] for name in ("fence", "max_count")}


@pytest.mark.parametrize("kind", ["redrive", "discard", "purge"])
def test_a_job_that_would_exceed_the_confirmed_count_changes_nothing(client, queue, kind):
    path, body = {"redrive": ("/redrives", {"queue": queue.name, "all": True}),
                  "discard": ("/discards", {"queue": queue.name, "all": True, "why": "test"}),
                  "purge": (f"{queue.path}/purge", {"confirm": queue.name})}[kind]
    bury(queue, 2)
    other = client.post("/redrives", {"queue": queue.name, "all": True, "sample": 1}).json  # sends one letter and holds the other
    queue.claim()
    bury(queue, 2, payload="other")
    plan = client.post(path, {**body, "dry_run": True}).json
    client.call("PATCH", f"/redrives/{other['id']}", {"state": "cancelled"})
    job = client.post(path, {**body, **confirmed(plan)}).json
    assert (job["state"], job["stop_reason"]) == ("cancelled", "3 letters match now, but only 2 were confirmed")
    assert queue.counts()["dead"] == 3
    client.post(path, {**body, **confirmed(client.post(path, {**body, "dry_run": True}).json)})
    assert queue.counts()["dead"] == 0
    queue.delete(discard=True)


def test_a_confirmed_cancel_spares_a_message_that_was_in_flight(client, queue):
    fill(queue, 3)
    in_flight = queue.claim()
    plan = client.post(f"{queue.path}/cancel", {"all": True, "dry_run": True}).json
    client.now = at(1)
    queue.release(in_flight)
    job = client.post(f"{queue.path}/cancel", {"all": True, "ages_from_ms": plan["ages_from_ms"], **confirmed(plan)}).json
    assert plan["selected"] == job["discarded"] == 2 and queue.read(in_flight)["status"] == "pending"


def test_a_dry_run_of_undo_counts_the_letters_that_are_still_discarded(client, queue):
    ids = bury(queue, 3)
    job = client.post("/discards", {"queue": queue.name, "all": True, "why": "test"}).json
    client.post(f"{queue.path}/messages/{ids[0]}/undiscard", {})
    counts = [client.post(f"/discards/{job['id']}/undo", {"dry_run": dry_run}).json["undiscarded"] for dry_run in (True, False, True)]
    assert counts == [2, 2, 0]


def export(queue, file, q="", between_pages=lambda: None):
    """Writes the export file, verifies it with `nixie import`, and returns the manifest's count."""
    letters, trailer = [], {"next": ""}
    while "next" in trailer:
        reply = queue.client.get(f"{queue.path}/export?{urllib.parse.urlencode({'q': q, 'cursor': trailer['next']})}")
        *lines, last = reply.body.splitlines(keepends=True)
        letters += lines
        trailer = json.loads(last)
        between_pages()
    file.write_bytes(b"".join([last, *letters]))
    done = run("import", str(file), "--dry-run", "--server", f"http://127.0.0.1:{queue.client.server.port}")
    assert done.returncode == 0, done.stderr
    return trailer["count"]


def test_an_export_has_every_match(large, tmp_path):
    assert export(large, tmp_path / "letters", FILTER) == 203


def test_an_export_of_large_payloads_excludes_later_deaths(large, tmp_path):
    queue = large.client.queue("large-payloads")
    for size in (10, 3_000_000, 3_000_000, 10, 3_000_000):
        bury(queue, 1, payload="\n" + "x" * size)
    assert export(queue, tmp_path / "letters", between_pages=lambda: bury(queue, 1)) == 5


@pytest.mark.parametrize("query", ["cursor=x", "cursor=AAAA", "cursor=" + "%2F" * 85 + "w%3D%3D", "q=colour:red"])
def test_an_export_rejects_an_invalid_query(large, query):
    assert large.client.get(f"{large.path}/export?{query}").status == 422
