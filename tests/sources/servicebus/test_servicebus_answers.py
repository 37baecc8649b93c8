"""The text, the wait and the certainty of the rejections of Service Bus."""
import struct

import pytest
from proton import Data, Described, symbol, ulong

from lib.token_servers import TokenServer

DISPOSITION, REJECTED, ERROR = b"\0\x53\x15", ulong(0x25), ulong(0x1d)


def reject(data, condition, text):
    """Replaces the outcome in the first disposition frame."""
    start = data.index(DISPOSITION)
    old, new = Data(), Data()
    end = start + old.decode(data[start:])
    frame = old.get_object()
    if not frame.value[0]:  # the broker confirms the reader's settlement
        return data
    frame.value[4] = Described(REJECTED, [Described(ERROR, [symbol(condition), text])])
    new.put_object(frame)
    body = bytes(new.encode())
    return data[:start - 8] + struct.pack(">I", 8 + len(body)) + data[start - 4:start] + body + data[end:]


@pytest.fixture
def redrive(nixie, broker, relay):
    """Starts a job whose first transfer is rejected."""
    def start(condition, text):
        def reject_once(data):
            changed = reject(data, condition, text) if DISPOSITION in data else data
            if changed != data:
                relay.from_broker = lambda data: data
            return changed

        broker.put(broker.dlq, ["a"])
        nixie.collect(1)
        relay.from_broker = reject_once
        return nixie.redrive()
    return start


@pytest.mark.parametrize(("condition", "is_uncertain"), [
    ("com.microsoft:server-busy", False), ("amqp:resource-limit-exceeded", False), ("com.microsoft:timeout", True)])
def test_only_an_uncertain_send_may_be_a_duplicate(nixie, redrive, condition, is_uncertain):
    job = redrive(condition, "Please wait 1 seconds and try again.")
    nixie.wait(sent=1)
    assert nixie.status()["errors"] > 0 and nixie.reports_duplicates(job) == is_uncertain


def test_the_plan_quotes_the_admin_api(nixie, broker):
    with TokenServer() as admin:
        admin.override = 429, b"<Error><Code>429</Code><Detail>Too many requests</Detail></Error>"
        broker.put(broker.dlq, ["a"])
        nixie.collect(1, options={"admin-url": admin.url})
        plan = str(nixie.redrive(dry_run=True))
        assert "cannot be read" in plan and "Too many requests" in plan


def test_the_wait_in_the_text_is_obeyed(nixie, redrive):
    redrive("com.microsoft:server-busy", "Throttled. Please wait 600 seconds and try again.")
    assert "server-busy: Throttled." in nixie.await_retries() and nixie.status()["sent"] == 0
