"""A refused duration, share, size or rate shows an example, and the same place accepts that example."""
import re

import pytest
from clitools import Cli
from deadtools import bury

from lib.server import run


def example_in(message):
    return re.findall(r"such as (\S+?)(?:,? or .*| \(from .*|;.*)?$", message, re.MULTILINE)[0]


def serve_check(tmp_path, *args, env=None):
    return run("serve", "--check", "--amqp", "off", "--data", tmp_path / "data", *args, env=env)


def check_setting(tmp_path, way, name, value):
    if way == "flag":
        return serve_check(tmp_path, f"--{name}", value)
    if way == "variable":
        return serve_check(tmp_path, env={"NIXIE_" + re.sub("[-.]", "_", name).upper(): value})
    (tmp_path / "nixie.conf").write_text(f"{name} = {value}\n")
    return serve_check(tmp_path, "--config", tmp_path / "nixie.conf")


def refused_then_accepted(attempt, typed):
    """Returns the example."""
    refusal = attempt(typed)
    assert refusal.returncode in (1, 2), refusal.stderr
    example = example_in(refusal.stderr)
    again = attempt(example)
    assert again.returncode == 0, (refusal.stderr, again.stderr)
    return example


@pytest.mark.parametrize("way", ["file", "flag", "variable"])
@pytest.mark.parametrize("name, typed, example", [
    ("default.objectives.finish_seconds", "1 hour", "1h"),
    ("default.objectives.dead_share", "5", "5%"),
    ("default.objectives.dead_per_hour", "48 per day", "2"),
    ("default.outage_seconds", "2 days", "2d"),
    ("default.lease_seconds", "1w", "12h"),
    ("backup-interval", "1 Hour 30 Minutes", "1h30m"),
    ("request-timeout", "2 hours", "1h"),
    ("election-timeout", "1", "2s"),
    ("memory-max", "1.5 gigabytes", "1536M"),
    ("memory-max", "1 megabyte", "4M"),
    ("scrub-rate", "8MB/s", "8M"),
    ("succeeded-max-percent", "20%", "20"),
])
def test_a_setting_of_the_server(tmp_path, way, name, typed, example):
    assert refused_then_accepted(lambda value: check_setting(tmp_path, way, name, value), typed) == example


def test_every_typed_setting_of_the_server(tmp_path):
    names = re.findall(r"^ +--(\S+) (?:SECONDS|BYTES|SHARE|PERCENT)\s", run("serve", "--help").stdout, re.MULTILINE)
    assert len(names) > 20
    for name in names:
        refused_then_accepted(lambda value, name=name: check_setting(tmp_path, "file", name, value), "plenty")


@pytest.mark.parametrize("typed", ["1 minute", "[1 min, 5 min]"])
def test_a_list_of_waits_in_a_setting(tmp_path, typed):
    refused_then_accepted(lambda value: serve_check(tmp_path, "--default.backoff.kind", "list", "--default.backoff.list_seconds", value), typed)


POLICY_VALUES = [
    ("ttl_seconds", "2 days", "2d"),
    ("ttl_seconds", "1.5 hrs", "1h30m"),
    ("ttl_seconds", "PT5M", "5m"),
    ("ttl_seconds", "1,5h", "1h30m"),
    ("retention.dead_seconds", "3 months", "90d"),
    ("retention.dead_seconds", "1y", "365d"),
    ("objectives.dead_share", "2,5%", "2.5%"),
    ("max_bytes", "1,5G", "1536M"),
    # Without a plain intent, the example is the built-in value, or one that removes no message soon.
    ("ttl_seconds", "1h30", "30d"),
    ("ttl_seconds", "1,500s", "30d"),
    ("retention.dead_seconds", "6M", "30d"),
    ("protocols.servicebus.auto_delete_idle_seconds", "never", "30d"),
    ("keep_sent_seconds", "forever", "7d"),
    ("lease_seconds", "0", "5m"),
    ("max_attempt_seconds", "0", "1h"),
    ("ttl_seconds", "500ms", "1s"),
    ("ttl_seconds", "'90'", "1m30s"),
    ("breaker.window_seconds", "1d", "1h"),
    ("retention.dead_seconds", "2 weeks", "14d"),
    ("objectives.finish_seconds", "1 hour", "1h"),
    ("objectives.dead_share", "5", "5%"),
    ("objectives.dead_share", "0.5 percent", "0.5%"),
    ("retry_budget", "1/5", "20%"),
    ("outage_share", "0", "50%"),
    ("max_bytes", "2 gigs", "2G"),
    ("max_rate", "100/s", "100"),
    ("max_rate", "30 per minute", "0.5"),
    ("protocols.sqs.receive_wait_seconds", "10 seconds", "10s"),
]


@pytest.mark.parametrize("path, typed, example", POLICY_VALUES)
def test_set(cli, path, typed, example):
    cli.policy()
    assert refused_then_accepted(lambda value: cli.run("queues", cli.queue, "--set", f"{path}={value}"), typed) == example


@pytest.mark.parametrize("typed", ["0", "-1", "forever", "none"])
@pytest.mark.parametrize("path, no_limit", [("retention.dead_seconds", None), ("ttl_seconds", None), ("max_bytes", None), ("max_rate", None),
                                            ("objectives.finish_seconds", "off")])
def test_the_value_for_no_limit_comes_first(cli, path, typed, no_limit):
    cli.policy()
    cli.ok("queues", cli.queue, "--set", f"{path}=1000")
    advised = re.search(r"; write (\S+) for no limit, or a ", cli.run("queues", cli.queue, "--set", f"{path}={typed}").stderr)[1]
    cli.ok("queues", cli.queue, "--set", f"{path}={advised}")
    value = cli.api("GET").json()["policy"]
    for name in path.split("."):
        value = value[name]
    assert value == no_limit


def apply(cli, document):
    return cli.run("apply", "-", "--dry-run", stdin=document.encode())


@pytest.mark.parametrize("path, typed, example", POLICY_VALUES)
def test_a_policy_file(cli, path, typed, example):
    names = ["queues", cli.queue, *path.split(".")]
    start = "\n".join(f"{' ' * depth}{name}:" for depth, name in enumerate(names))
    assert refused_then_accepted(lambda value: apply(cli, f"{start} {value}\n"), typed) == example


@pytest.mark.parametrize("document", [
    "queues: {q: {backoff: {kind: list, list_seconds: [1, VALUE]}}}",
    "queues: {q: {alerts: [{kind: unhealthy, url: 'https://hooks.invalid/', repeat_seconds: VALUE}]}}",
    "sources: {s: {url: 'kafka://127.0.0.1:1', dead: [d], observe_seconds: VALUE}}",
])
def test_lists_and_sources_in_a_policy_file(cli, document):
    assert refused_then_accepted(lambda value: apply(cli, document.replace("VALUE", value)), "10 minutes") == "10m"


def test_json_gets_a_number_and_the_api_no_advice(cli):
    def put(value):
        return cli.run("queues", cli.queue, "--put", "-", stdin=f'{{"lease_seconds": {value}}}'.encode())
    assert refused_then_accepted(put, '"1h"') == "3600"
    reply = cli.api("PUT", "", {"lease_seconds": "1 hour"})
    assert (reply.status_code, reply.json()["errors"]) == (
        422, [{"field": "lease_seconds", "code": "wrong_type", "message": "must be a whole number from 1 to 43200"}])


@pytest.mark.parametrize("command, typed, example", [
    ("enqueue QUEUE x --delay", "2 days", "2d"),
    ("claim QUEUE --wait", "1m", "20s"),
    ("queues --timeout", "1 minute", "1m"),
    ("redrive QUEUE --all --dry-run --rate", "120/min", "2"),
    ("redrive QUEUE --all --dry-run --stop-if", "20", "20%"),
    ("bench QUEUE/bench --messages 1 --size", "1K", "1024"),
    ("PLAN --outage", "10 minutes", "10m"),
    ("PLAN --handler", "200 ms", "200ms"),
    ("PLAN --poison", "2", "2%"),
    ("PLAN --outage-share", "30 %", "30%"),
    ("PLAN --rate", "3600 per hour", "1"),
    ("PLAN --backoff", "exponential", "exp:1s,2,1h"),
])
def test_an_option(cli, command, typed, example):
    bury(cli, 1)
    cli.put("x")
    words = command.replace("PLAN", "plan --attempts 3 --backoff fixed:1s --rate 10 --outage 1m").replace("QUEUE", cli.queue).split()
    assert refused_then_accepted(lambda value: cli.run(*words, value), typed) == example


@pytest.mark.parametrize("typed, example", [("2 hours", "2h"), ("60 days", "30d"), ("60d", "30d")])
def test_the_length_of_a_snooze(start, tmp_path, typed, example):
    server = start("--outbound", "off")
    cli = Cli(f"http://{server.host}:{server.port}", tmp_path)
    cli.policy(alerts=[{"kind": "unhealthy", "url": "https://hooks.invalid/"}])
    assert refused_then_accepted(lambda value: cli.run("snooze", cli.queue, value), typed) == example


def test_the_age_of_a_source(cli):
    assert "an age such as 2d," in cli.fails(2, "source", "add", "aged", "kafka://127.0.0.1:1", "--dead", "d", "--since", "2 days")


def test_the_delay_of_a_worker(cli):
    cli.put("x")
    assert refused_then_accepted(lambda value: cli.run("work", cli.queue, "--until-empty", "--retry-now-delay", value, "--", "true"), "2 secs") == "2s"
