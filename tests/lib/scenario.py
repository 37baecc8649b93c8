"""The scenario that every broker and framework must pass, judged by a ledger outside Nixie.

A consumer with a bug fails every message, and Nixie collects them. A redrive while the bug remains stops by itself after its
sample, and loses nothing. After the fix, a redrive passes its sample by itself, and the consumer processes every message.

For each attempt, the application appends one line to the ledger: `failed N` or `done N`, where N is the message's number.
"""
import time

from lib.client import encode

TIMEOUT_SECONDS = 180


class Scenario:
    def __init__(self, nixie, ledger):
        """`nixie` is a SourceClient or a Collector with the source `orders`."""
        self.nixie, self.ledger, self.job_id = nixie, ledger, None

    def entries(self, outcome):
        """The numbers in the ledger with this outcome, in order. A line that is still being written is left out."""
        lines = self.ledger.read_text().split("\n")[:-1] if self.ledger.exists() else []
        return [int(number) for word, number in map(str.split, lines) if word == outcome]

    def letters(self):
        return self.nixie.call("GET", f"/dead?limit=1000&q={encode('queue:orders')}")["letters"]

    def job(self):
        return self.job_id and self.nixie.call("GET", f"/redrives/{self.job_id}")

    def wait(self, description, condition):
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not condition():
            assert time.monotonic() < deadline, (
                f"timed out waiting until {description}\nfailed: {self.entries('failed')}\ndone: {self.entries('done')}\n"
                f"dead letters: {len(self.letters())}\njob: {self.job()}\nsource: {self.nixie.status()}")
            time.sleep(0.1)

    def redrive(self, **members):
        """Starts a job, and returns it once it has stopped or ended."""
        self.job_id = self.nixie.call("POST", "/redrives", {"queue": "orders", "all": True, **members})["id"]
        self.wait("the job stops or ends", lambda: self.job()["state"] in ("stopped", "done", "cancelled"))
        return self.job()

    def redrive_with_the_bug(self, letters, sample, **members):
        failures = len(self.entries("failed"))
        job = self.redrive(sample=sample, **members)
        assert job["state"] == "stopped", job
        self.wait("the sample is dead again", lambda: self.job()["died_again"] == sample)
        self.wait("every letter is dead", lambda: len(self.letters()) == len(letters))
        assert {letter["id"] for letter in self.letters()} == {letter["id"] for letter in letters}
        assert len(set(self.entries("failed")[failures:])) == sample, self.entries("failed")
        assert self.job()["remaining"] == len(letters) - sample and not self.entries("done")
        self.nixie.call("PATCH", f"/redrives/{self.job_id}", {"state": "cancelled"})

    def redrive_after_the_fix(self, count, sample, has_proof=True, **members):
        """Without a proof, the operator has to resume the job after its sample."""
        job = self.redrive(sample=sample, **members)
        if not has_proof:
            assert (job["state"], job["unverified"]) == ("stopped", sample) and "no evidence" in job["stop_reason"], job
            self.nixie.call("PATCH", f"/redrives/{self.job_id}", {"state": "running"})
            self.wait("the job stops or ends", lambda: self.job()["state"] in ("stopped", "done"))
            job = self.job()
        assert job["unverified"] == (0 if has_proof else count), job
        assert (job["state"], job["selected"], job["died_again"], job["skipped"]) == ("done", count, 0, 0), job
        self.wait("every message is processed", lambda: set(self.entries("done")) == set(range(count)))
        assert self.letters() == []


def run_scenario(nixie, produce, fix, ledger, count=12, sample=2, has_proof=True, **members):
    """`produce(count)` publishes the messages 0 to count - 1, and `fix()` switches the consumer's bug off. `members` are added to
    both redrive requests. Returns the letters as they were first collected, for assertions about their origin and error.

    The last redrive waits for the observation period. A slow machine is safest with a long period that `fix` shortens."""
    scenario = Scenario(nixie, ledger)
    produce(count)
    scenario.wait("every message is collected", lambda: len(scenario.letters()) >= count)
    letters = scenario.letters()
    assert len(letters) == count and set(scenario.entries("failed")) == set(range(count)), (letters, scenario.entries("failed"))
    scenario.redrive_with_the_bug(letters, sample, **members)
    fix()
    scenario.redrive_after_the_fix(count, sample, has_proof, **members)
    return letters
