"""Runs the shards page's commands for moving a queue."""
import json

from lib import runbook


def test_a_masked_queue_moves_with_its_values_and_its_mask(start):
    old, new = (f"http://127.0.0.1:{start(test_clock=False).port}" for _ in range(2))
    runbook.run_commands(f"""nixie enqueue orders '{{"card": "4111-1111"}}'
                             nixie queues orders --set 'mask=["payload.card"]'
                             nixie claim orders | nixie fail orders - --permanent
                             nixie dump orders | nixie --server {new} apply - --yes""", {"NIXIE_SERVER": old})

    runbook.run("Move a queue", page="docs/operations/shards.md", replace={"http://127.0.0.1:8081": old, "http://127.0.0.1:8082": new})

    env = {"NIXIE_SERVER": new}
    assert json.loads(runbook.run_commands("nixie show orders 1 --payload", env)) == {"card": "[masked]"}
    assert "4111-1111" in runbook.run_commands("nixie redrive orders --all --yes --no-wait; nixie claim orders --wait 20", env)
