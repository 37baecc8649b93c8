"""Runs the `sh` blocks of the guides to queue features, each on a server that has an empty queue named `orders`."""
import re

import pytest

from lib import runbook
from lib.server import ROOT, run

# A page, and a part of the output of its commands.
GUIDES = {
    "alerts": '"format":"pagerduty"',
    "causes": '"group_by":"header.task"',
    "circuit-breaker": '"error":"Timeout*"',
    "dead-letter-queues": '"dead_target":{"queue":"orders.dead"',
    "filters": "",
    "forwarding": '{\\"order\\": 17}',
    "ordering": '"fair":true',
    "protect": '"protected":true',
    "questions": '"queue":"sales","payload":"{\\"order\\": 1}"',
    "queue-policies": '"lease_seconds":60',
    "rate-limits": '"overflow":"dead"',
    "retries": '"max_deliveries":20',
    "routing-rules": '"review":true',
    "scheduling": '"ttl_seconds":86400',
    "seek": '{\\"order\\": 17}',
    "stack-traces": '"!com.shop.retry."',
}


@pytest.mark.parametrize("name", GUIDES)
def test_commands_of_a_guide_work(name, start):
    server = start("--outbound", "off", test_clock=False)
    address = f"127.0.0.1:{server.port}"
    env = {"NIXIE_SERVER": address}
    run("queues", "orders", "--put", "-", stdin=b"{}", env=env).check_returncode()
    blocks = re.findall(r"^```sh\n(.*?)^```$", (ROOT / f"docs/guides/{name}.md").read_text(), re.MULTILINE | re.DOTALL)
    assert blocks
    assert GUIDES[name] in runbook.run_commands("".join(blocks).replace("127.0.0.1:8072", address), env)
