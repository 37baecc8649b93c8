"""A command that stores a table of queues warns of a name that does not exist, and succeeds."""
import json

import yaml


def test_the_table_of_an_error_queue(cli):
    billing, typo = cli.queue + "-billing", cli.queue + "-mial"
    policy = {"error_queue": True, "error_mapping": {"queues": {"billing": billing, "mail": typo}}}
    file = yaml.safe_dump({"queues": {cli.queue: policy, billing: {}}}, sort_keys=False).encode()
    for done in (cli.run("apply", "-", "--yes", stdin=file),
                 cli.run("queues", cli.queue, "--set", "error_mapping=" + json.dumps(policy["error_mapping"])),
                 cli.run("queues", cli.queue, "--put", "-", stdin=json.dumps(policy).encode())):
        [warning] = [line for line in done.stderr.splitlines() if "warning" in line]
        assert done.returncode == 0 and f"names {typo}, which does not exist" in warning
    assert "warning" not in cli.run("queues", cli.queue, "--set", f"error_mapping.queues.mail={billing}").stderr
