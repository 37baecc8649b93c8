"""Commands that change a policy say how many stored messages it removes, and ask on a terminal."""
import json
import shlex

import pytest
from deadtools import Terminal, bury, counts


@pytest.fixture(params=["set", "put", "apply", "apply --keep-omitted"])
def mistake(request, cli) -> list[str]:
    bury(cli, 3)
    policy, file = {"retention": {"dead_seconds": 1400}}, cli.tmp / "policy"
    if request.param == "set":
        return ["queues", cli.queue, "--set", "retention.dead_seconds=1400"]
    file.write_text(json.dumps(policy) if request.param == "put" else f"queues:\n  {cli.queue}: {json.dumps(policy)}\n")
    return ["queues", cli.queue, "--put", str(file)] if request.param == "put" else [*request.param.split(), str(file)]


def retention(cli) -> int | None:
    return cli.api("GET").json()["policy"]["retention"]["dead_seconds"]


def test_a_script_is_warned_and_needs_yes(cli, mistake):
    if mistake[0] == "apply":
        assert "discards 3 dead letters" in cli.run(*mistake, "--dry-run").stderr and retention(cli) is None
    assert "--yes" in cli.fails(2, *mistake) and retention(cli) is None
    done = cli.run(*mistake, "--yes")
    assert done.returncode == 0 and "discards 3 dead letters" in done.stderr and json.loads(done.stdout)["queue"] == cli.queue
    assert retention(cli) == 1400 and "warning" not in cli.run(*mistake).stderr


def test_a_terminal_is_asked(cli, mistake):
    for answer, code, seconds in ("n", 1, None), ("y", 0, 1400):
        terminal = Terminal(cli, *mistake)
        terminal.until(r"discards 3 dead letters[\s\S]*\[y/N\] ")
        terminal.type(answer + "\n")
        assert terminal.end()[0] == code and retention(cli) == seconds


@pytest.mark.parametrize("by_deletion", [False, True])
def test_the_printed_command_undoes_a_pattern_policy(cli, by_deletion):
    cli.queue += " o'clock"
    cli.policy(protocols={"amqp": {"arguments": {}}})
    cli.put("a", "b", "c")
    pattern = f"^{cli.queue}$"
    if by_deletion:
        cli.ok("policy", "put", "generous", pattern, '{"max-length": 100}', "--priority", "1")
    done = cli.run("policy", "put", "strict", pattern, '{"max-length": 1}', "--yes")
    if by_deletion:
        assert done.stderr == ""
        cli.fails(2, "policy", "delete", "generous")
        done = cli.run("policy", "delete", "generous", "--yes")
    assert done.returncode == 0 and "discards 2 pending messages" in done.stderr
    cli.ok("policy", "delete", "strict")
    undo = shlex.split(done.stderr.split("run: nixie ")[1])
    assert cli.ok(*undo) == [{"undiscarded": 2}] and counts(cli)["dead"] == 2
    cli.fails(4, *undo)


def test_apply_counts_the_removals_of_its_topology(cli):
    cli.policy(protocols={"amqp": {"arguments": {}}})
    cli.put("a", "b", "c")
    policies = [{"name": "strict", "pattern": f"^{cli.queue}$", "definition": {"max-length": 1}}]
    done = cli.run("apply", "-", "--dry-run", stdin=f"queues: {{}}\ntopology:\n  policies: {json.dumps(policies)}\n".encode())
    assert "discards 2 pending messages" in done.stderr and counts(cli)["pending"] == 3


def test_an_import_counts_the_removals_of_its_policies(cli):
    cli.policy(protocols={"amqp": {"arguments": {}}})
    cli.put("a", "b", "c")
    definitions = json.dumps({"policies": [{"name": "imported", "pattern": f"^{cli.queue}$", "definition": {"max-length": 1}}]}).encode()
    for flags, pending in (["--dry-run"], 3), (["--yes"], 1):
        done = cli.run("import-rabbitmq", "-", *flags, stdin=definitions)
        assert done.returncode == 0 and done.stderr.count("discards 2 pending messages") == 1 and counts(cli)["pending"] == pending
    cli.ok("policy", "delete", "imported")


def test_a_change_without_a_preview_needs_yes(fake):
    refusal = {"title": "invalid fields", "status": 422, "errors": [{"field": "removals", "message": "is not recognized"}]}
    server = fake(lambda _, path, __: (422, refusal) if "removals" in path else (200, {}))
    assert "does not say which messages" in server.cli.fails(2, "queues", "orders", "--set", "retention.dead_seconds=14")
    assert len(server.requests) == 1
