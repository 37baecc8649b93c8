"""Findings about default settings, which an import produces for every queue."""
import json

from clitools import Cli


def test_the_table_counts_repeated_findings(own_server):
    cli = own_server.cli
    for i in range(10):
        cli.queue = f"q{i}"
        cli.policy()
    done = cli.run("doctor", "-o", "table")
    assert done.returncode == 10
    for code in "D04", "D11":
        lines = [line for line in done.stdout.splitlines() if code in line]
        assert len(lines) == 4 and "7 more queues" in lines[-1]
    assert cli.run("doctor", "-o", "ndjson").stdout.count('"D11"') == 10


def test_default_alerts_resolve_the_findings_of_a_webhook(start, tmp_path):
    alerts = [{"kind": "breaker_opened", "url": "http://127.0.0.1:1/alerts"}]
    for flags, expected in ([], {"D11", "D71"}), (["--alerts-default", json.dumps(alerts)], {"D21"}):
        server = start("--push-allow", "127.0.0.1", "--alerts-private", *flags)
        cli = Cli(f"http://{server.host}:{server.port}", tmp_path)
        cli.policy(push={"url": "http://127.0.0.1:1/hook"})
        assert {json.loads(line)["code"] for line in cli.run("doctor", cli.queue).stdout.splitlines()} == expected
