"""One worker for several kinds of job. It needs the packages nixie-queue and opentelemetry-sdk."""
from collections.abc import Callable
from typing import Any

import nixie
from opentelemetry import trace  # type: ignore[import]
from opentelemetry.sdk.trace import TracerProvider, export  # type: ignore[import]
from tracing import trace_headers, traced

client = nixie.Client()


def place_order(job: dict[str, Any], message: nixie.Message) -> None:
    # With the kind as the key, `protect` recognizes an outage of one kind of job.
    # With the idempotency key, a repeated attempt enqueues no second receipt.
    client.enqueue("shop", job | {"kind": "receipt"}, key="receipt", headers=trace_headers(), idempotency_key=f"receipt-{message.id}")


def send_receipt(job: dict[str, Any], _message: nixie.Message) -> None:
    if "email" not in job:
        raise nixie.PermanentError("the order has no email address")
    print("receipt to", job["email"], flush=True)


def restock(_job: dict[str, Any], _message: nixie.Message) -> None:
    raise nixie.Postpone(3600)  # the supplier is closed


JOBS: dict[str, Callable[[dict[str, Any], nixie.Message], None]] = {"order": place_order, "receipt": send_receipt, "restock": restock}


def handle(message: nixie.Message) -> None:
    job = message.json()
    if job["kind"] not in JOBS:  # not permanent, because a newer worker may know it
        raise LookupError(f"unknown kind of job: {job['kind']}")
    JOBS[job["kind"]](job, message)


provider = TracerProvider()
provider.add_span_processor(export.SimpleSpanProcessor(export.ConsoleSpanExporter()))
trace.set_tracer_provider(provider)
nixie.Worker("shop", handle, client=client, concurrency=4, middleware=traced).run()
