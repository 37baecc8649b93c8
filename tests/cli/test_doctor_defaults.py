"""Findings about default settings, which an import produces for every queue."""
import json

from clitools import Cli

from lib.client import Client


def table(cli, *args):
    """The first line of each entry."""
    return cli.run("doctor", "-o", "table", *args).stdout.splitlines()[::2]


def test_the_table_has_one_entry_for_a_shared_finding(start, tmp_path):
    server = start()
    cli = Cli(f"http://{server.host}:{server.port}", tmp_path)
    queues = [{"name": f"q{i}", "vhost": "/", "durable": True} for i in range(1000)]
    assert Client(server).post("/definitions", {"queues": queues}).status == 200
    retries, owner = table(cli)
    assert retries.startswith("info      D04  1,000 queues (q0, q1, q2, ...): ")
    assert owner == "info      D11  1,000 queues (q0, q1, q2, ...): the queue has no alert and no owner"
    assert "--all" in cli.run("doctor", "-o", "table").stderr
    assert len(table(cli, "--all")) == len(json.loads(cli.run("doctor", "--json").stdout)) == 2000


def test_entries_keep_severities_and_details_apart(fake):
    rows = [("D03", "info", "a", "x"), ("D03", "warn", "b", "y"), ("D03", "info", "c", "x"),
            *(("D06", "critical", queue, f"fact of {queue}") for queue in "abcd"),
            *(("D29", "info", queue, fact) for queue in "ab" for fact in "xy"),
            *(("D25", "warn", None, f"node {node}") for node in "abcd")]
    findings = [dict(zip(("code", "severity", "queue", "fact"), row, strict=True), fix="fix") for row in rows]
    assert table(fake(lambda *_: (200, {"findings": findings, "count": len(findings), "next": None})).cli) == [
        "critical  D06  4 queues (a, b, c, ...), for example a: fact of a",
        "warn      D03  b: y",
        *(f"warn      D25  (server): node {node}" for node in "abcd"),
        "info      D03  2 queues (a, c): x",
        *(f"info      D29  {queue}: {fact}" for queue in "ab" for fact in "xy")]


def test_default_alerts_resolve_the_findings_of_a_webhook(start, tmp_path):
    for flags, expected in ([], {"D11", "D71"}), (["--chat", "json:http://127.0.0.1:1/alerts"], {"D21"}):
        server = start("--push-allow", "127.0.0.1", *flags)
        cli = Cli(f"http://{server.host}:{server.port}", tmp_path)
        cli.policy(push={"url": "http://127.0.0.1:1/hook"})
        assert {json.loads(line)["code"] for line in cli.run("doctor", cli.queue).stdout.splitlines()} == expected


def test_advisory_findings_do_not_fail_a_strict_check(cli):
    cli.policy(owner="ann", breaker={})
    cli.ok("enqueue", cli.queue, "x", "--key", "a")
    assert [(f["code"], f["advisory"]) for f in cli.ok("doctor", cli.queue, "--strict")] == [("D135", True)]
