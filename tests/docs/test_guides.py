"""Runs the `sh` blocks of the guides to queue features, each on a server that has an empty queue named `orders`."""
import pytest

from lib import guides, runbook
from lib.server import run

# A page or one of its sections, and a part of the output of its commands.
GUIDES = {
    "alerts": '"format":"pagerduty"',
    "causes#stack-traces": '"!com.shop.retry."',
    "causes#workers-that-cannot-report-an-error": '"group_by":"header.task"',
    "error-queues#dead-letter-queues": '"dead_target":{"queue":"orders.dead"',
    "filters": "",
    "message-options": '"ttl_seconds":86400',
    "ordering": '"fair":true',
    "protect": '"protected":true',
    "protect#circuit-breaker": '"error":"Timeout*"',
    "questions": '"queue":"sales","payload":"{\\"order\\": 1}"',
    "queue-policies": '"lease_seconds":60',
    "queue-policies#queue-size-limits": '"overflow":"dead"',
    "retries": '"max_deliveries":20',
    "topics#forwarding": '{\\"order\\": 17}',
    "topics#routing-rules": '"review":true',
    "topics#seek": '{\\"order\\": 17}',
}


@pytest.mark.parametrize("name", GUIDES)
def test_commands_of_a_guide_work(name, start):
    server = start("--outbound", "off", test_clock=False)
    address = f"127.0.0.1:{server.port}"
    env = {"NIXIE_SERVER": address}
    run("queues", "orders", "--put", "-", stdin=b"{}", env=env).check_returncode()
    page, _, anchor = name.partition("#")
    blocks = guides.samples(f"{page}.md#{anchor}", "sh", "docs/guides")
    assert blocks
    assert GUIDES[name] in runbook.run_commands("".join(blocks).replace("127.0.0.1:8072", address), env)
