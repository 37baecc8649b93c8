"""Writes the archives in stored/special/ that are missing. Each has data that only one or two releases wrote in this way.

An archive is named after its function here. Most have one data directory, and in their answers `now`, the test clock's last time.

usage, in tests/: /usr/bin/python3 -m release.generate_special_data     needs root, the Git history and Java
"""
import contextlib
import functools
import json
import pathlib
import shutil
import subprocess
import tempfile

from lib.alerting import bodies
from lib.client import at
from lib.clocked_cluster import ClockedCluster
from lib.crashes import CRASHES, NODE, python
from lib.full_disk import TRACE, Backlog
from lib.kafka_client import single_broker
from lib.masked_copies import redrive_out_of_a_masked_queue
from lib.observe import eventually
from lib.schedules import HOURLY
from lib.server import environment
from lib.storage import SMALL, fill, server_env

from .archives import archive, pack
from .causes import causes
from .conftest import VERSIONS, Released, build
from .special_data import FLAGS, FULL_DISK, fail, key_after_limit, keys_of, pager_flags, review
from .storage import Plain, kill
from .topics import save_topic

COMMITS = {version: commit for commit, version in VERSIONS.items()}
WRITERS = {}
STANDARD_TRACES = [*{crash["bug"]: crash["output"] for crash in CRASHES}.values()]


def written_by(*versions):
    """Registers a function that gets a release's program and a folder, and returns the answers."""
    def register(write):
        for version in versions:
            WRITERS[f"special/{write.__name__}" + (f"-{version}" if len(versions) > 1 else "")] = COMMITS[version], write
        return write
    return register


def with_server(write):
    """Passes a client of a running server instead."""
    @functools.wraps(write)
    def run(program, folder):
        flags = FLAGS if b"--outbound " in subprocess.check_output([program, "serve", "--help"]) else SMALL
        with Released(program, folder / "data", *flags) as server, contextlib.closing(Plain(server, now=at(0))) as client:
            return {**(write(client) or {}), "now": client.now}
    return run


def command(program, *arguments, server):
    subprocess.run([program, *arguments], env=environment(server_env(server)), check=True)


@written_by("0.1")
@with_server
def first_cause_keys(client):
    client.kill("mail", "x", error="No such customer: cus_NffrFeUfNV2Hib", detail="")
    key = client.ask("GET", "/groups")["groups"][0]["key"]
    client.ask("PATCH", "/groups/" + key, {"note": "ticket 812"})
    return {"key": key}


@written_by("0.2")
@with_server
def moved_letters(client):
    client.ask("PUT", "/queues/dlq", {"max_retries": 9})
    for queue in ("orders", "mails"):
        client.ask("PUT", f"/queues/{queue}", {"max_retries": 2, "dead_target": {"queue": "dlq"}})
    first = kill(client, "orders", "one source")
    key = client.ask("GET", "/groups")["groups"][0]["key"]
    client.ask("PATCH", f"/groups/{key}", {"note": "known"})
    kill(client, "orders", "shared")
    client.ask("POST", f"/queues/dlq/messages/{kill(client, 'mails', 'shared')}/edit", {"payload": "y"})
    return {"first": first, "key": key}


@written_by("0.2")
@with_server
def held_redrive(client):
    for _ in range(3):
        client.kill("orders", "x")
    job = client.ask("POST", "/redrives", {"queue": "orders", "all": True, "sample": 1, "hold": True})
    client.settle(client.claim("orders"), "succeed")
    client.now = at(1)
    eventually(lambda: client.ask("GET", f"/redrives/{job['id']}")["state"] == "stopped")
    return {"job": job["id"]}


@written_by("0.2")
def log_without_identity(program, folder):
    with Released(program, folder / "data", *SMALL, test_clock=False) as server:
        for backup in "older", "backup":
            fill(server, "orders", 10)
            command(program, "backup", folder / backup, server=server)
    return {}


def exhaust_reserve(program, data, bound):
    with Released(program, data, *FULL_DISK[bound], test_clock=False, log=data.parents[1] / "log") as server:
        backlog = Backlog(server)
        accepted = backlog.fill()
        while backlog.work("fail", count=20, lease_seconds=1, detail=TRACE, retry_after_seconds=2):
            pass
        while backlog.call("POST", "/claim", {"count": 20, "lease_seconds": 1}):
            pass
    return accepted


@written_by("0.2")
def exhausted_reserve(program, folder):
    """The answers are the numbers of accepted messages."""
    answers = {}
    for bound in FULL_DISK:
        with tempfile.TemporaryDirectory() as name:
            (disk := pathlib.Path(name, "disk")).mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8m" if bound == "file system" else "size=64m", "tmpfs", disk], check=True)
            try:
                answers[bound] = exhaust_reserve(program, disk / "data", bound)
                shutil.copytree(disk / "data", folder / bound)
            finally:
                subprocess.run(["umount", disk], check=True)
    return answers


@written_by("0.3")
@with_server
def second_cause_keys(client):
    message = client.kill("mail", "x")
    return {"message": message, "key": client.ask("GET", f"/messages/{message}")["death"]["group"]}


@written_by("0.4")
@with_server
def misread_traces(client):
    details = [
        "Job failed: " + NODE,
        json.dumps({"stack": NODE.replace("pay", "ship")}),
        "KeyError (no):\napp/job.rb:4:in `pay'",
        "TypeError: e is not iterable\n    at t (/app/main.js:1:5123)",
        python("ValidationError: 1 validation error for Order\nflavor\n  Field required"),
        # These two share a learned pattern.
        *(python(f'  File "/var/task/urllib3/util.py", line 9, in connect\nOSError: the mailbox for {user} is full') for user in ("ann", "bob")),
    ]
    keys = keys_of(client, details)
    client.ask("PATCH", f"/groups/{keys[0]}", {"note": "ticket 812"})
    return {"details": details, "keys": keys}


@written_by("0.4")
@with_server
def standard_traces(client):
    return {"details": STANDARD_TRACES, "keys": keys_of(client, STANDARD_TRACES)}


@written_by("0.4")
@with_server
def dlq_retention(client):
    client.ask("PUT", "/queues/dlq", {"retention": {"dead_seconds": 100}})
    client.ask("PUT", "/queues/orders", {"dead_target": {"queue": "dlq"}})
    return {"letter": kill(client, "orders", "boom")}


@written_by("0.4")
@with_server
def expired_letter(client):
    client.ask("PUT", "/queues/orders", {"ttl_seconds": 60})
    number = client.enqueue("orders", "x")
    client.settle(client.claim("orders", worker_version="1.4"), "fail", error="boom")
    client.now = at(90)
    assert client.ask("GET", "/dead")["count"] == 1
    return {"letter": number}


@written_by("0.6")
@with_server
def redriven_masked_letter(client):
    redrive_out_of_a_masked_queue(client)


@written_by("0.8")
@with_server
def excess_of_deaths(client):
    queue = client.queue("payments")
    earlier = queue.dead()
    client.now = at(10)
    queue.put(objectives={"dead_share": 0})
    excess = queue.dead()
    assert review(queue, 60)["state"] == "failing"
    return {"earlier": earlier["id"], "excess": excess["id"]}


@written_by("0.8")
@with_server
def reported_error(client):
    queue = client.queue("payments")
    queue.put(objectives={"dead_share": 0}, alerts=[{"kind": "unhealthy", "url": "https://chat.example/"}])
    queue.dead()
    for seconds in 60, 120:
        review(queue, seconds)


@written_by("0.8", "0.9")
@with_server
def paused_schedule(client):
    """These releases store no origin of a pause."""
    client.ask("PUT", "/queues/jobs", {"schedules": [HOURLY]})
    command(client.server.program, "schedules", "jobs", "hourly", "--pause", server=client.server)


@written_by("0.9")
@with_server
def causes_by_limit(client):
    deaths = [("Split", "max_retries"), ("Split", "delivery_limit"), ("Whole", "delivery_limit")]
    return {"deaths": deaths, "keys": [key_after_limit(client, *death) for death in deaths]}


@written_by("0.10")
@with_server
def unchanged_causes(client):
    details = [
        *STANDARD_TRACES,
        python("TimeoutError: timed out") + "\nThe above exception was the direct cause of the following exception:\n\n"
        + python("ReadTimeout: Pool(host='tax.partner.example', port=443): no answer"),
        python("HTTPError: 503 Server Error: Service Unavailable for url: https://tax.partner.example/rates/7"),
        python('IntegrityError: duplicate key value violates unique constraint "users_email_key"'),
        python("KeyError: 'cus_1a2b3c'"),
        python('ValueError: the reply was [{"code": "E1", "message": "no"}]'),
        python("ValueError: found 2 validation errors in the file"),
    ]
    return {"details": details, "keys": keys_of(client, details)}


@written_by("0.10")
@with_server
def changed_causes(client):
    details = [
        python("ValidationError: 1 validation error for Order\nflavor\n  Field required [type=missing, input_value={}, input_type=dict]"),
        python('IntegrityError: duplicate key value violates unique constraint "UQ_1a2b3c4d5e6f708192a3b4c5d6e"'),
        python("SMTPRecipientsRefused: {'ann@example.com': (550, b'5.1.1 no such user')}"),
        "QueryError: \nthe address is taken\n    at save (/app/save.js:10:3)",
    ]
    groups = [client.ask("PATCH", f"/groups/{key}", {"muted": True, "state": "acknowledged"}) for key in keys_of(client, details)]
    return {"details": details, "groups": groups}


@written_by("0.10")
@with_server
def acknowledgement(client):
    queue = client.queue("payments")
    queue.put(objectives={"dead_share": 0})
    queue.dead()
    review(queue, 60)
    client.change_group(queue.groups()[0]["key"], state="acknowledged")


@written_by("0.10")
def missing_node(program, folder):
    """A cluster that stores no members, with an open page for its node c."""
    with tempfile.TemporaryDirectory() as home, single_broker(home) as broker, ClockedCluster(broker, folder) as site:
        site.start("a", "b", "c", flags=pager_flags(site.pager), program=str(program))
        site.nodes["c"].kill()
        site.await_members(a="up", b="up", c="away")
        site.wait(1, 30)
        site.stop_all()
        save_topic(broker, site.topic, folder / "topic")
        shutil.rmtree(folder / "c")
        [page] = bodies(site.pager)
        return {"seconds": site.seconds, "page": page}


def decide_about_old_keys(client, failures, letters):
    def change(name, **members):
        client.ask("PATCH", f"/groups/{letters[name][1]}", members)

    def await_moves():
        eventually(lambda: not any("regrouping" in group for group in client.ask("GET", "/groups?all=yes")["groups"]))

    for name in "current", "current target":
        failures[name] = {"queue": "mail", "error_class": name}
    failures["fingerprint"] = {"queue": "mail", "error_class": "Own", "fingerprint": "own"}
    letters |= {name: fail(client, **failures[name]) for name in failures.keys() - letters.keys()}
    for name in "muted", "404", "no letters", "target":
        change(name, muted=True, owner="ann", note=f"about {name}")
    change("acknowledged", state="acknowledged", note="known")
    change("customer 1", note="ticket 1")
    change("customer 3", note="ticket 3")
    client.ask("POST", f"/queues/mail/messages/{letters.pop('no letters')[0]}/discard", {"why": "fixed"})
    for name, target in ("merged", "target"), ("into current", "current target"), ("current", "old target"), ("retired", "retired target"):
        change(name, merged_into=letters[target][1])
    change("split fr", split_by="payload.country")
    await_moves()
    part = client.ask("GET", f"/messages/{letters['split de'][0]}")["death"]["group"]
    client.ask("PATCH", f"/groups/{part}", {"merged_into": letters["target"][1]})
    client.ask("POST", "/queues/regrouped/regroup", {})
    await_moves()

    alerts = [{"kind": kind, "url": "https://alerts.example/"} for kind in ("new_group", "regressed_group", "objective")]
    payments = client.queue("payments")
    payments.put(objectives={"dead_share": 0}, alerts=alerts)
    review(payments, 60)
    fail(client, **failures["paged"])
    for seconds in 120, 180:
        review(payments, seconds)
    return client.ask("POST", "/redrives", {"queue": "jobs", "filter": f"group:{letters['job 0'][1]}", "sample": 1, "hold": True})["id"]


@written_by("0.11")
def decisions_about_old_keys(program, folder):
    """Release 0.1 has made the causes, and people have dealt with them in 0.11. The answers have each letter and cause after that."""
    trace = python("HTTPError: failed")
    failures = {
        **{name: {"queue": "mail", "error_class": name}
           for name in ("muted", "acknowledged", "no letters", "merged", "target", "into current", "old target")},
        **{f"customer {n}": {"queue": "mail", "error_class": "Missing", "error": f"No such customer: cus_{customer}"}
           for n, customer in enumerate(["thSdddxHxjMTFa", "NffrFeUfNV2Hib", "hYbXqLmZxTpWvc"], 1)},
        **{status: {"queue": "mail", "error_class": "HTTPError", "error": f"HTTP {status}", "detail": trace} for status in ("404", "503")},
        **{f"split {country}": {"queue": "mail", "error_class": "Split", "country": country} for country in ("de", "fr", "it")},
        **{name: {"queue": "regrouped", "error_class": name} for name in ("retired", "retired target")},
        **{f"job {n}": {"queue": "jobs", "error_class": "Job"} for n in range(3)},
        "paged": {"queue": "payments", "error_class": "Paged"},
    }
    first = build(COMMITS["0.1"]) / "build/nixie"
    letters = with_server(lambda client: {name: fail(client, **failure) for name, failure in failures.items()})(first, folder)
    del letters["now"]

    def decide(client):
        job = decide_about_old_keys(client, failures, letters)
        return {"failures": failures, "job": job, "ids": {name: number for name, (number, _) in letters.items()},
                "keys": {name: key for name, (_, key) in letters.items()}, **causes(client)}
    return with_server(decide)(program, folder)


def main():
    for name, (commit, write) in WRITERS.items():
        if not archive(name).exists():
            with tempfile.TemporaryDirectory() as folder:
                pack(name, pathlib.Path(folder), write(build(commit) / "build/nixie", pathlib.Path(folder)))
            print(archive(name))


if __name__ == "__main__":
    main()
