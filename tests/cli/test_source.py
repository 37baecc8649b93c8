"""The commands for the letters of a source, with a second Nixie as the broker."""
import json
import subprocess
import time

import pytest
from clitools import Cli

from lib.observe import eventually
from lib.server import NIXIE, run
from lib.sqs_source import SqsSource
from lib.storage import flip, locate, server_env


@pytest.fixture
def nixie(start, tmp_path, live):
    source = SqsSource(start, tmp_path, live)
    source.cli = Cli(f"http://127.0.0.1:{source.server.port}", tmp_path)
    return source


def test_a_dry_run_of_add_needs_replace_like_the_real_command(nixie):
    add = ["source", "add", "orders", nixie.broker.url, "--dead", nixie.broker.dlq, "--option", "credentials=aws"]
    nixie.cli.ok(*add)
    nixie.cli.ok(*add, "--dry-run")
    assert nixie.cli.fails(5, *add, "--max", "5", "--dry-run") == nixie.cli.fails(5, *add, "--max", "5")
    assert nixie.cli.ok(*add, "--max", "5", "--dry-run", "--replace")[0]["dry_run"]


def test_add_says_what_will_be_collected_and_dump_keeps_it(nixie, tmp_path):
    add = ["source", "add", "orders", nixie.broker.url, "--dead", nixie.broker.dlq, "--option", "credentials=aws"]
    assert "At most 5 dead letters are collected" in "\n".join(nixie.cli.table(*add, "--max", "5", "--dry-run"))
    assert "--since must be" in nixie.cli.fails(2, *add, "--since", "yesterday")
    definition = {"url": "kafka://127.0.0.1:1", "dead": ["dlt"], "copy": True, "max": 5, "since_ms": 1780272000000}
    nixie.call("PUT", "/sources/orders?probe=false", definition)
    (tmp_path / "dump.yaml").write_text(nixie.cli.run("dump").stdout)
    nixie.call("DELETE", "/sources/orders")
    assert nixie.cli.run("apply", tmp_path / "dump.yaml", "--yes").returncode == 0
    assert nixie.call("GET", "/sources/orders").items() >= definition.items()


def test_since_takes_times_and_ages(fake):
    server = fake(lambda *_: (200, {"url": "kafka://b", "since_ms": 1780272000000}))

    def since(text):
        lines = server.cli.table("source", "add", "orders", "kafka://b", "--copy", "--since", text)
        assert "Dead letters from before 2026-06-01 00:00:00 UTC are not collected." in lines
        return server.requests[-1][2]["since_ms"]

    assert (since("2026-06-01"), since("2026-06-01 00:01:00")) == (1780272000000, 1780272060000)
    before = time.time() * 1000 - 1
    assert before <= since("2h") + 7200_000 <= since("now") <= time.time() * 1000


def test_the_commands_show_the_check_before_they_send(nixie):
    ids = [str(id) for id in nixie.fill(4)]
    nixie.call("POST", "/sources/orders/pause")
    check, = nixie.cli.ok("replay", "orders", ids[0], "--dry-run")
    assert nixie.cli.ok("edit", "orders", ids[0], "--set", "payload.n=1", "--dry-run") == [check]
    assert nixie.status()["unsent"] == 0
    for command in (["replay", "orders", *ids[:2], "--timeout", "2"],
                    ["edit", "orders", ids[2], "--set", "payload.n=1", "--yes", "--timeout", "2"],
                    ["redrive", "orders", f"id:{ids[3]}", "--yes", "--no-wait"]):
        done = nixie.cli.run(*command)
        assert (done.returncode, "not sent yet" in done.stderr) == ((0, False) if "--no-wait" in command else (3, True)), done.stderr
        assert done.stderr.count(f"  topic    {nixie.broker.work}: 1 letter\n") == 1
        assert done.stderr.count("warning: the source orders is paused") == 1
    nixie.wait(unsent=4)
    rows = [line.strip() for line in nixie.cli.table("jobs", str(json.loads(done.stdout)["id"]))]
    assert rows[1:3] == ["1 selected", "1 unsent: not confirmed by the broker"]
    withdrawal = nixie.cli.run("source", "withdraw", "orders")
    assert json.loads(withdrawal.stdout) == {"withdrawn": 4} and "is now cancelled" in withdrawal.stderr
    assert "1 skipped: 1 withdrawn before they were sent" in "\n".join(nixie.cli.table("jobs", str(json.loads(done.stdout)["id"])))
    assert nixie.broker.depth(nixie.broker.work) == 0


def test_a_refusal_fails_the_command_and_gives_the_reason(nixie):
    id, = nixie.fill(1)
    done = nixie.cli.run("redrive", "orders", "--all", "--topic", "missing", "--yes", "-o", "table")
    reason = nixie.message(id)["refusal"]["error"]
    assert done.returncode == 3 and reason
    assert "1 refused" in done.stdout and f"The latest refusal: {reason}" in done.stdout
    assert any(line.startswith("refusal.error") for line in nixie.cli.table("show", "orders", str(id)))
    assert f"not sent, and still a dead letter: {reason}" in nixie.cli.fails(3, "redrive", "orders", str(id), "--topic", "missing", "-q")
    assert "will refuse its letters" in nixie.cli.run("redrive", "orders", "--all", "--topic", "missing", "--yes", "--no-wait").stderr
    nixie.job({"id": 2})
    nixie.cli.ok("redrive", "orders", "--all", "--yes", "--without-evidence")
    nixie.cli.ok("source", "recall", "orders", str(id))
    assert "refusal" not in nixie.message(id)


def test_a_sample_without_evidence_stops_and_says_what_to_do(nixie):
    nixie.fill(4, max=4)
    blind = nixie.broker.declare(nixie.broker.work + "-blind")
    redrive = ["redrive", "orders", "--all", "--sample", "1", "--topic", blind, "--yes", "-o", "table"]
    done = nixie.cli.run(*redrive)
    job, = nixie.cli.ok("jobs")
    assert done.returncode == 3 and job["stop_reason"] in done.stdout and "3 not reached" in done.stdout
    assert "the job will stop after the sample" in done.stderr and "check the consumer first" in done.stderr
    assert nixie.cli.ok("redrive", "orders", "redrives:0", "--dry-run")[0]["remaining"] == 3
    nixie.cli.ok("jobs", str(job["id"]), "--cancel")
    nixie.add(observe_seconds=1)
    assert nixie.cli.run(*redrive, "--without-evidence").returncode == 0
    assert nixie.broker.depth(blind) == 4


def test_a_way_back_that_seems_to_be_missing_leaves_the_letters_unverified(nixie):
    nixie.fill(4)
    plain = nixie.broker.declare(nixie.broker.work + "-plain")
    started = nixie.cli.run("redrive", "orders", "--all", "--sample", "1", "--adaptive", "--topic", plain, "--observe", "2s", "--yes",
                            "--no-wait")
    assert "has no redrive policy" in started.stderr and "will stop" not in started.stderr, started
    nixie.broker.consume(plain, 1)
    held = nixie.cli.run("jobs", "1", "--watch", "-o", "table")
    assert held.returncode == 3 and "has no redrive policy" in held.stdout and "nixie jobs 1 --resume" in held.stderr
    nixie.cli.ok("jobs", "1", "--resume")
    for _ in range(3):
        nixie.broker.consume(plain, 1)
    assert nixie.cli.table("jobs", "1", "--watch", code=3)[-1].startswith(f"No proof for 4 letters: The queue {plain} has no redrive policy")
    job, = nixie.cli.ok("jobs")
    assert (job["state"], job["unverified"], job["observe_seconds"]) == ("done", 4, 2)


def test_the_progress_shows_what_was_taken_and_the_wait(nixie):
    nixie.fill(2)
    assert "based on the job's setting" in nixie.redrive(observe_seconds=3600, dry_run=True)["observe_note"]
    path = f"/redrives/{nixie.redrive(observe_seconds=3600)['id']}"
    nixie.broker.consume(nixie.broker.work, 2)
    eventually(lambda: nixie.call("GET", path).get("taken") == 2, 120)
    job = nixie.call("GET", path)
    assert 3400 < job["wait_seconds"] <= 3600 and f"waiting {job['wait_seconds']} s more" in job["waiting_for"]
    command = [NIXIE, "--server", f"http://127.0.0.1:{nixie.server.port}", "jobs", str(job["id"]), "--watch"]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as watching:
        try:
            line = next(line for line in watching.stderr if "selected" in line)
        finally:
            watching.kill()
    assert "2 sent | 0 not returned | 0 died | 2 open | 2 taken | waiting " in line and "/s" not in line
    nixie.server.restart()
    assert nixie.call("GET", path)["observe_seconds"] == 3600


def test_observe_is_refused_without_a_source(nixie):
    nixie.call("PUT", "/queues/local", {})
    assert "only to letters that a source sends" in nixie.cli.run("redrive", "local", "--all", "--observe", "1m", "--yes").stderr


def test_remap_applies_changed_options(nixie):
    nixie.broker.put(nixie.broker.dlq, ["x"], MessageAttributes={"why": {"DataType": "String", "StringValue": "Timeout"}})
    nixie.collect(1)
    nixie.add(options={"header-error-class": "why"})
    counts = {"examined": 1, "changed": 1, "skipped": 0}
    assert nixie.cli.ok("source", "remap", "orders", "--dry-run") == [{"dry_run": True, **counts}]
    assert nixie.cli.ok("source", "remap", "orders") == [{"dry_run": False, **counts}]
    assert nixie.letters()[0]["error_class"] == "Timeout"


def test_an_export_of_sent_letters_reports_a_damaged_one(nixie):
    nixie.broker.put(nixie.broker.work, ["NEEDLE", "intact"])
    nixie.broker.fail(2)
    nixie.collect(2, observe_seconds=1)
    nixie.cli.ok("redrive", "orders", "--all", "--yes", "--without-evidence")
    nixie.server.stop()
    flip(*locate(nixie.server.data, "NEEDLE"))
    nixie.server.start()
    done = run("export", "orders", "--sent", env=server_env(nixie.server))
    assert done.returncode == 3 and "not exported: 1" in done.stderr and json.loads(done.stdout.splitlines()[0])["count"] == 1, done


def test_sent_letters_are_exported_and_recalled(nixie, cli, tmp_path):
    ids = nixie.fill(3)
    originals = nixie.letters()
    job, = nixie.cli.ok("redrive", "orders", "--all", "--yes", "--without-evidence")
    assert any(line.startswith("kept_until") for line in nixie.cli.table("show", "orders", str(ids[0])))
    nixie.cli.ok("export", "orders", "--sent", "--to", tmp_path / "sent.ndjson")
    cli.ok("import", "--yes", "--queue", cli.queue, tmp_path / "sent.ndjson")
    copies = [cli.message(letter["id"]) for letter in cli.ok("dead", cli.queue)]
    assert sorted((m["payload"], m["reason"]) for m in copies) == sorted((m["payload"], m["reason"]) for m in originals)

    nixie.cli.ok("source", "remove", "orders")
    assert "either ids, --job N or --all" in nixie.cli.fails(2, "source", "recall", "orders")
    nixie.cli.fails(3, "source", "recall", "orders", str(ids[0]), "999999")
    assert nixie.cli.ok("source", "recall", "orders", "--job", str(job["id"])) == [{"dry_run": False, "recalled": 2}]
    nixie.cli.fails(4, "source", "recall", "orders", "--all")
    assert "3 of the job's letters were left out" in nixie.cli.fails(4, "source", "recall", "orders", "--job", str(job["id"]))
    nixie.cli.ok("export", "orders", "--to", tmp_path / "recalled.ndjson")
    cli.ok("import", "--yes", "--dry-run", "--queue", cli.queue, tmp_path / "recalled.ndjson")


def test_return_asks_first(nixie):
    nixie.fill(2)
    done = nixie.cli.run("source", "return", "orders")
    assert done.returncode == 2 and f"{nixie.broker.dlq}" in done.stderr and "--yes" in done.stderr
    assert not nixie.call("GET", "/sources/orders")["paused"]
    assert nixie.cli.table("source", "return", "orders", "--yes")[-1].split() == ["2", "put", "back"]
    assert nixie.broker.depth(nixie.broker.dlq) == 2


def test_no_wait_does_not_report_a_partial_selection(own_server):
    cli = own_server.cli
    for _ in range(3):
        assert cli.api("POST", "/messages", [{"payload": "x", "max_retries": 1}] * 1000).status_code == 201
        claimed = cli.api("POST", "/claim", {"count": 1000}).json()["messages"]
        cli.api("POST", "/settle", {"items": [{"id": m["id"], "action": "fail", "error": "bug"} for m in claimed]})
    lines = [line.strip() for line in cli.table("redrive", cli.queue, "--all", "--yes", "--no-wait")]
    assert lines[1:] == ["1,000 found so far; the job is still selecting", "3,000 in the plan"]


def test_a_sent_letter_is_shown_whole_and_needs_force(nixie):
    name = "CloudPubSubDeadLetterSourceSubscriptionProject"
    nixie.broker.put(nixie.broker.dlq, ["{}"], MessageAttributes={name: {"DataType": "String", "StringValue": "p"}})
    id = str(nixie.collect(1, observe_seconds=3600)[0]["id"])
    assert any(line.startswith(f"headers.{name} ") for line in nixie.cli.table("show", "orders", id))
    nixie.cli.ok("replay", "orders", id, "--topic", nixie.broker.work)
    assert nixie.status()["sent"] == 1
    edit = ["edit", "orders", id, "--set", "payload.a=1", "--topic", nixie.broker.work, "--yes"]
    assert "use force" in nixie.cli.fails(5, "replay", "orders", id) and "use --force" in nixie.cli.fails(5, *edit)
    assert "remains as a kept copy" in nixie.cli.run(*edit, "--force").stderr


def test_a_letter_that_is_sent_again_during_its_observation_has_no_proof(nixie):
    id, = nixie.fill(1, observe_seconds=3600)
    job = nixie.redrive()
    nixie.wait(sent=1)
    nixie.cli.ok("replay", "orders", str(id), "--force")
    assert nixie.job(job)["unverified"] == 1


def test_unknown_attempts_and_the_effect_of_a_removal_are_shown(nixie):
    nixie.fill(1)
    header, row = (line.split() for line in nixie.cli.table("dead", "orders"))
    assert row[header.index("ATTEMPTS")] == "-"
    assert "nixie source return" in nixie.cli.run("source", "remove", "orders").stderr


def test_a_list_of_names_in_one_option_is_noticed(start):
    server = start("--outbound", "off")

    def add(url, *options):
        return run("source", "add", "s", url, *options, "--dry-run", env=server_env(server))

    refused = add("kafka://127.0.0.1:1", "--dead", "a-dlt,b-dlt")
    assert refused.returncode == 2 and "repeat --dead" in refused.stderr
    outbox = add("postgres://nixie@127.0.0.1:1/shop", "--outbox", "outbox", "--allow", "default,mail")
    assert outbox.returncode != 2 and "default,mail is one name" in outbox.stderr
