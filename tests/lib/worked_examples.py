"""Reads the manual's worked examples, and simulates their traffic on the test clock."""
from collections.abc import Callable, Container
from typing import Any

from lib import guides
from lib.on_call import SUCCEED, OnCall
from lib.server import Server

# Not a defect, so `protect` can take it for an outage.
TIMEOUT = {"action": "fail", "error_class": "Timeout", "error": "no reply"}


def prose(page: str) -> str:
    """Returns the page without its line breaks."""
    return " ".join(guides.read(page, "docs").split())


def table(page: str, first_heading: str) -> list[list[str]]:
    """Returns the rows of the table whose first column has that heading."""
    [text] = [part for part in guides.read(page, "docs").split("\n\n") if part.startswith(f"| {first_heading} |")]
    return [[cell.strip().replace("`", "") for cell in row.strip("|").split("|")] for row in text.splitlines()[2:]]


class Traffic(OnCall):
    """One worker that empties the queue once a second."""

    def __init__(self, start: Callable[..., Server], **policy: Any) -> None:
        super().__init__(start, **policy)
        self.failed_at: list[int] = []

    def step(self, failing_payloads: Container[str]) -> None:
        # Advances the clock, so that the suspended retries are reviewed before the claim.
        self.post("settle", {"items": []})
        while messages := self.claim(100):
            outcomes = [TIMEOUT if message["payload"] in failing_payloads else SUCCEED for message in messages]
            self.settle(messages, outcomes)
            self.failed_at += [self.seconds] * outcomes.count(TIMEOUT)
        self.seconds += 1

    def counts(self) -> dict[str, int]:
        self.wait(0)
        return self.queue.counts()
