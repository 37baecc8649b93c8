"""Hung handlers. The server's clock stands still, so only the worker can end an attempt."""
import json

import pytest


@pytest.mark.parametrize("policy", [{"max_attempt_seconds": 2}, {"lease_seconds": 3}], ids=["set before", "set during the attempt"])
def test_the_time_limit_frees_the_slot(orders, node, tmp_path, policy):
    q = orders(test_clock=True)
    q.put(max_retries=1, **policy)
    hung, good = q.enqueue(json.dumps({"gate": str(tmp_path / "never")})), q.enqueue("{}")
    w = node("ledger.mjs", json.dumps({"server": q.url}))
    w.wait_for(lambda: w.lines("start"))
    q.put(max_attempt_seconds=2)
    w.wait_for(lambda: q.read(good)["status"] == "succeeded")
    assert q.read(hung)["error_class"] == "attempt_timeout"
    w.process.terminate()
    assert f"aborted {hung['id']}" in w.finish()
