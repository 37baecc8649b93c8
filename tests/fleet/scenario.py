"""Draws a fleet, its traffic and an incident from a seed. A scenario does not depend on the server's replies."""
import dataclasses
import random

OK, FAILURE, CRASH, SKIPPED = "ok", "failure", "crash", "skipped"
START = 30  # of the incident, in seconds
BAD_KEY = "tenant-0"

INCIDENTS = ["bug", "flood", "burst", "outage", "release", "flaky", "host", "canary", "tenant", "crash"]


@dataclasses.dataclass
class Message:
    number: int
    sent_at: int
    key: str | None
    seconds: int  # of a successful attempt; any other takes one
    is_bad: bool  # every attempt fails
    trips_canary: bool
    failures: int  # its first attempts fail by chance


class Scenario:
    def __init__(self, incident, seed):
        self.incident, self.random = incident, random.Random(f"{incident}/{seed}")
        draw = self.random
        # A flood in a smaller fleet can have no healthy message for 12 s, and is then indistinguishable from an outage.
        self.workers = draw.randint(3 if incident in ("host", "canary", "flood") else 1, 6)
        self.slots = draw.randint(3 if incident == "flood" else 2, 4)  # of each worker
        self.rate = draw.uniform(0.2, 0.35) * self.workers * self.slots  # messages per second
        self.share = draw.uniform(0.1, 0.4)
        self.end = START + draw.randint(120, 240)
        self.has_keys = incident == "tenant" or draw.random() < 0.3
        self.has_fixed_pids = draw.random() < 0.5  # as in containers
        self.faulty_workers = range({"host": 1, "canary": self.workers // 3}.get(incident, 0))
        self.bad_arrivals = {}  # by second, in addition to the traffic
        if incident == "burst":
            self.bad_arrivals = {START: draw.randint(50, 200)}
        elif incident == "crash":
            self.bad_arrivals = dict.fromkeys(draw.sample(range(START, self.end), draw.randint(1, 3)), 1)
        self.messages = []

    def __str__(self):
        return (f"{self.incident} from {START} to {self.end} s, {self.workers} workers with {self.slots} slots, "
                f"{self.rate:.1f} messages/s, share {self.share:.2f}{', keys' if self.has_keys else ''}")

    def is_active(self, now):
        return START <= now < self.end

    def is_total(self, now):
        """No attempt can succeed."""
        return self.incident in ("outage", "release") and self.is_active(now)

    def is_faulty(self, worker, now):
        return worker in self.faulty_workers and self.is_active(now)

    def version(self, worker):
        return "2" if self.incident == "canary" and worker in self.faulty_workers else "1"

    def arrivals(self, now):
        """Draws the messages of one second. Call it once for each."""
        bad_share = {"bug": self.share, "flood": 1 - self.share}.get(self.incident, 0) if self.is_active(now) else 0
        count = int(self.rate * (now + 1)) - int(self.rate * now)
        are_bad = [True] * self.bad_arrivals.get(now, 0) + [self.random.random() < bad_share for _ in range(count)]
        return [self._add_message(now, is_bad) for is_bad in are_bad]

    def _draw_key(self):
        return BAD_KEY if self.random.random() < 2 * self.share else f"tenant-{self.random.randint(1, 10)}"

    def _add_message(self, now, is_bad):
        draw = self.random
        key = self._draw_key()
        failures = int(draw.random() < 0.005)
        while self.incident == "flaky" and self.is_active(now) and draw.random() < self.share:
            failures += 1
        self.messages.append(Message(len(self.messages), now, key if self.has_keys else None, draw.choice([1, 1, 1, 2]), is_bad,
                                     draw.random() < self.share, failures))
        return self.messages[-1]

    def fails_everywhere(self, message, now):
        is_of_bad_tenant = self.incident == "tenant" and message.key == BAD_KEY and self.is_active(now)
        return message.is_bad or is_of_bad_tenant or self.is_total(now)

    def outcome(self, message, earlier_attempts, worker, now):
        if self.fails_everywhere(message, now):
            return CRASH if self.incident in ("crash", "release") else FAILURE
        fails_here = self.is_faulty(worker, now) and (self.incident == "host" or message.trips_canary)
        return FAILURE if fails_here or earlier_attempts < message.failures else OK
