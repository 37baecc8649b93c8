"""nixie apply --keep-omitted leaves the settings that other commands have made."""
import re

import pytest
import yaml
from clitools import Cli

from lib.client import Client

URL = "https://hooks.invalid/orders"


def test_omitted_settings_and_their_secrets_are_kept(own_server, tmp_path):
    cli, path = own_server.cli, tmp_path / "queues.yaml"

    def changes(*flags, **policy):
        path.write_text(yaml.safe_dump({"queues": {"a": policy}}))
        return [member["member"] for item in cli.ok("apply", str(path), "--yes", *flags) for member in item["members"]]

    changes("--keep-omitted", owner="ann", mask=["payload.card"], alerts=[{"kind": "dead_letter", "url": URL, "secret": "s"}])
    secret = yaml.safe_load(cli.run("push", "a", URL).stdout)["secret"]
    assert changes("--keep-omitted", owner="ann") == []
    assert changes("--keep-omitted", owner="bob", push={"url": URL}) == ["owner"]
    assert changes("--keep-omitted", push={"url": URL, "secrets": [secret]}) == []
    assert changes("--dry-run", owner="bob") == ["alerts"]
    assert changes("--keep-omitted", push=None) == ["push"]


def deploy(cli, document, *flags):
    """Returns the members that the dry run and the real run both show."""
    command, text = ("apply", "-", "--keep-omitted", *flags), yaml.safe_dump(document, sort_keys=False).encode()
    shown = cli.ok(*command, "--dry-run", stdin=text)
    assert cli.ok(*command, "--yes", stdin=text) == shown and cli.ok(*command, "--dry-run", stdin=text) == []
    return [member["member"] for item in shown for member in item["members"]]


def test_a_schedule_stays_paused_unless_the_file_says_otherwise(cli):
    def paused_after(*schedules):
        shown = deploy(cli, {"queues": {cli.queue: {"schedules": list(schedules)}}})
        return shown, [s["name"] for s in cli.api("GET", "/schedules").json()["schedules"] if s["paused"]]

    charge, report = {"name": "charge", "cron": "@yearly", "payload": "all"}, {"name": "report", "cron": "@yearly"}
    paused_after(charge, report)
    cli.ok("schedules", cli.queue, "charge", "--pause")
    assert paused_after(charge, report) == ([], ["charge"])
    assert paused_after(report, {"name": "charge", "cron": "0 0 2 1 *"}) == (["schedules"], ["charge"])
    assert "payload" not in cli.api("GET").json()["policy"]["schedules"][1]
    assert paused_after({**charge, "paused": False}) == (["schedules"], [])
    assert paused_after() == (["schedules"], [])


# A policy in the file, and a setting beside it that an operator makes.
@pytest.mark.parametrize("policy, setting", [
    ({"retention": {"succeeded_seconds": 60}}, "retention.dead_seconds=14d"),
    ({"backoff": {"base_seconds": 5}}, "backoff.kind=fixed"),
    ({"backoff": {"kind": "fixed"}}, "backoff.jitter=full"),
    ({"breaker": {}}, "breaker.share=20%"),
    ({"dead_target": {"queue": "elsewhere"}}, "dead_target.reasons=[expired]"),
    ({"objectives": {"finish_seconds": 60}}, "objectives.dead_share=5%"),
    ({"error_queue": True, "error_mapping": {"queues": {"A": "a"}}}, "error_mapping.queues.B=b"),
    ({"protocols": {"sqs": {"tags": {"team": "a"}}}}, "protocols.sqs.tags.cost=b"),
])
def test_an_omitted_nested_setting_is_kept(cli, policy, setting):
    deploy(cli, {"queues": {cli.queue: policy}})
    cli.ok("queues", cli.queue, "--set", setting)
    before = cli.api("GET").json()["etag"]
    assert deploy(cli, {"queues": {cli.queue: policy}}) == [] and cli.api("GET").json()["etag"] == before
    assert deploy(cli, {"queues": {cli.queue: {**policy, "owner": "ann"}}}) == ["owner"]


@pytest.mark.parametrize("name, stored, given, result", [
    ("objectives", {"dead_share": 0.5}, {}, {}),
    ("backoff", {"factor": 3, "jitter": "full"}, {"kind": "list", "list_seconds": [1]}, {"kind": "list", "list_seconds": [1], "jitter": "full"}),
    ("backoff", {"kind": "fixed", "base_seconds": 9}, {"factor": 3},
     {"kind": "exponential", "base_seconds": 9, "factor": 3, "cap_seconds": 3600, "jitter": "none"}),
    ("allow_from", ["a", "b"], ["c"], ["c"]),
])
def test_the_file_decides_what_it_declares(cli, name, stored, given, result):
    cli.policy(**{name: stored})
    deploy(cli, {"queues": {cli.queue: {name: given}}})
    assert cli.api("GET").json()["policy"][name] == result


def test_pauses_and_parked_keys_outlast_a_change(cli):
    cli.policy()
    cli.ok("pause", cli.queue)
    cli.ok("park", cli.queue, "tenant")
    before = cli.api("GET").json()["paused"], cli.api("GET", "/parked").json()
    assert deploy(cli, {"queues": {cli.queue: {"owner": "ann"}}}) == ["owner"]
    assert before[0] and (cli.api("GET").json()["paused"], cli.api("GET", "/parked").json()) == before


def test_a_source_keeps_its_pause_and_its_omitted_members(start, tmp_path):
    server = start("--outbound", "off")
    cli, client = Cli(f"http://{server.host}:{server.port}", tmp_path), Client(server)
    given = {"url": "kafka://127.0.0.1:1", "dead": ["dlt"]}
    assert client.put("/sources/s?probe=false", {**given, "allow": ["orders"], "observe_seconds": 5}).status == 201
    assert client.post("/sources/s/pause", {}).status == 200
    assert deploy(cli, {"sources": {"s": given}}) == []
    assert deploy(cli, {"sources": {"s": {**given, "dead": ["other"]}}}) == ["dead"]
    assert client.get("/sources/s").json["paused"]
    assert set(deploy(cli, {"sources": {"s": {**given, "url": "kafka://127.0.0.1:2"}}})) == {"url", "dead", "allow", "observe_seconds"}


def test_members_that_are_kept_inside_a_mapping_are_named(start, tmp_path):
    server = start("--outbound", "off")
    cli = Cli(f"http://{server.host}:{server.port}", tmp_path)

    def kept(source, **policy):
        document = {"queues": {"a": policy}, "sources": {"s": {"url": "kafka://127.0.0.1:1", "dead": ["dlt"], **source}}}
        done = cli.run("apply", "-", "--keep-omitted", "--yes", stdin=yaml.safe_dump(document).encode())
        assert done.returncode == 0, done.stderr
        return re.findall(r"(\w+): --keep-omitted keeps (.*), which", done.stderr)

    tags = {"sqs": {"tags": {"team": "a", "cost": "b"}}}
    assert kept({"max": 100}, owner="ann", retention={"dead_seconds": 60, "succeeded_seconds": 60}, protocols=tags) == []
    assert kept({}, backoff={"base_seconds": 5}, retention={"succeeded_seconds": 60}, protocols={"sqs": {"tags": {"team": "a"}}}) == [
        ("a", "protocols.sqs.tags.cost, retention.dead_seconds"), ("s", "max")]
    assert Client(server).get("/sources/s").json["max"] == 100
    assert kept({"max": None}) == kept({}) == [] and "max" not in Client(server).get("/sources/s").json


def test_stored_headers_do_not_move_to_another_host(cli):
    def apply(**push):
        return cli.run("apply", "-", "--keep-omitted", "--yes", stdin=yaml.safe_dump({"queues": {cli.queue: {"push": push}}}).encode())

    assert apply(url=URL, headers={"X-A": "a", "X-B": "b"}).returncode == 0
    refused = apply(url="https://other.invalid/")
    assert refused.returncode == 1 and refused.stderr.count("push.headers must be given again") == 1
    assert apply(url="https://other.invalid/", headers={"X-A": "new"}).returncode == 0
    assert list(cli.api("GET").json()["policy"]["push"]["headers"]) == ["X-A"]
    assert apply(url="https://third.invalid/", headers={}).returncode == 0
    assert not cli.api("GET").json()["policy"]["push"].get("headers")
