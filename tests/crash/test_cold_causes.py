"""The event loop does not wait for the stack traces of a cause's letters."""
import json
from typing import Any

import pytest

from lib.cold import COUNT, ColdServer, restart_cold


@pytest.mark.parametrize("policy", [{}, {"mask": ["payload.secret"]}])
def test_the_lines_of_a_cause(start: Any, tmp_path: Any, policy: dict[str, Any]) -> None:
    cold = ColdServer(start, tmp_path)
    queue = cold.client.queue("q")
    queue.put(**policy)
    for n in range(COUNT):
        queue.dead(json.dumps({"secret": "hidden", "text": "x" * 9000}),
                   detail=f"{'y' * 5000}\nTypeError: null\n    at render (/app/bill.js:{n % 3 + 1}:9)")
    key = queue.groups()[0]["key"]
    warm = cold.client.group(key)["lines"]
    assert len(warm) == 3
    restart_cold(cold)
    assert cold.client.group(key)["lines"] == warm
    cold.assert_read_in_background()
