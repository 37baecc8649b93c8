"""The server's processor time for a failure with a stack trace, on a queue with a mask and on one without."""
import functools
import json
import statistics
from typing import Any

from harness import Nixie, Table, Trouble, pairs, process_cpu_seconds, spread

MASK = ["payload.card", "payload.customer.email"]
ERRORS = {"a fixed text": "the card was declined", "a visible value": "order {order} was declined", "a masked value": "card {card} was declined"}
# The failures per request, the content of the error, and the failures in a run.
ROWS = [(1, "a masked value", 500), *((100, content, 3000) for content in ERRORS)]
RATIO_MAX = 2
FRAMES = "".join(f'  File "/srv/shop/{package}/{module}.py", line {17 * len(package + module)}, in {verb}_{package}\n'
                 f"    result = self.{module}.{verb}(order, timeout=settings.REQUEST_TIMEOUT)\n"
                 for package in ("orders", "checkout", "billing", "payments")
                 for module, verb in (("handlers", "dispatch"), ("service", "process"), ("repository", "load"), ("gateway", "submit")))


def order_of(number: int) -> str:
    return json.dumps({"order": number, "card": f"4929{number * 7919:012}", "items": [{"sku": "A-1042", "count": 2}],
                       "customer": {"email": f"buyer{number}@example.com", "country": "DE"}})


def failure_of(message: dict[str, Any], content: str) -> dict[str, Any]:
    error = ERRORS[content].format_map(json.loads(message["payload"]))
    return {"id": message["id"], "lease": message["lease"], "action": "fail", "permanent": True, "error_class": "PaymentError",
            "error": error, "detail": f"Traceback (most recent call last):\n{FRAMES}PaymentError: {error}\n"}


def measure(server: Nixie, batch: int, content: str, failures: int) -> float:
    """Microseconds for each claim and failure."""
    for start in range(0, failures, 500):
        server.request("POST", "/queues/orders/messages", [{"payload": order_of(n)} for n in range(start, min(start + 500, failures))])
    with server.connect() as connection:
        before = process_cpu_seconds(server.pid)
        for _ in range(0, failures, batch):
            messages = json.loads(server.request("POST", "/queues/orders/claim", {"count": batch}, connection=connection))["messages"]
            reply = server.request("POST", "/queues/orders/settle", {"items": [failure_of(m, content) for m in messages]}, connection=connection)
            if {result.get("status") for result in json.loads(reply)["results"]} != {"dead"}:
                raise Trouble(f"a failure was refused: {reply[:500]}")
        return (process_cpu_seconds(server.pid) - before) / failures * 1e6


def point_masks(settings: Any, table: Table) -> None:
    for batch, content, failures in ROWS:
        with Nixie(settings) as masked, Nixie(settings) as plain:  # new ones, because the causes of other rows change the cost
            masked.request("PUT", "/queues/orders", {"mask": MASK})
            for server in masked, plain:
                measure(server, 100, content, 500)
            ours, peers = pairs(settings, *(functools.partial(measure, server, batch, content, settings.scaled(failures))
                                            for server in (masked, plain)))
            ratios = [a / b for a, b in zip(ours, peers, strict=True)]
            table.add("masks", f"CPU per claim and failure, {batch} per request, error with {content}; peer: no mask",
                      f"{statistics.median(ours):.1f} us", f"{statistics.median(peers):.1f} us", spread(ratios), f"<= {RATIO_MAX}",
                      statistics.median(ratios) <= RATIO_MAX)
