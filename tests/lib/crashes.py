"""Stack traces, and dead letters that have them."""
import json

from lib.server import ROOT

CRASHES = [json.loads(line) for line in (ROOT / "tests/api/bugs/errors.jsonl").read_text().splitlines()]


def die(queue, error, **fields):
    """Returns the key of the cause."""
    queue.enqueue("x")
    return queue.fail(queue.claim(), permanent=True, error=error, **fields)["death"]["group"]


NODE = "TypeError: bad\n    at get (/app/node_modules/got/index.js:1:1)\n    at retry (/app/retry.js:3:1)\n    at pay (/app/a.js:7:9)\n"


def python(exception):
    return f'Traceback (most recent call last):\n  File "/app/a.py", line 3, in run\n    parse(order)\n{exception}\n'
