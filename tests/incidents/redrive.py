"""A running `nixie redrive`, and the comparison of its job with the ledger."""
import time

from lib import sdk
from lib.server import NIXIE

SUCCESS, REFUSED, PARTLY_DONE = 0, (1, 5), 3


class Redrive:
    def __init__(self, drill, letters, *options, queue=None):
        self.drill, self.letters, self.since = drill, letters, len(drill.ledger.attempts)
        self.started_at = time.monotonic()
        folder = drill.folder / "redrive"
        folder.mkdir()
        command = [NIXIE, "--server", drill.url, "redrive", queue or drill.adapter.redrive_queue(), "--all", "--yes", *options]
        self.command = drill.stack.enter_context(sdk.running(command, folder, drill.credentials))
        drill.require("the redrive starts", lambda: self.exit_status() is not None or self._jobs())
        jobs, output = self._jobs(), self.command.output.read_text()
        assert jobs or self.exit_status() in REFUSED, f"exit status {self.exit_status()}\n{output}"
        drill.expect("redrive-accepted", jobs, output)
        self.id = jobs[0]["id"]

    def _jobs(self):
        return self.drill.get("/redrives")["redrives"]

    def exit_status(self):
        return self.command.process.poll()

    def job(self):
        return self.drill.get(f"/redrives/{self.id}")

    def has_ended(self):
        return self.job()["state"] in ("stopped", "cancelled", "done")

    def is_settled(self):
        return self.has_ended() and self.job()["open"] == 0

    def wait(self, condition):
        """A slow consumer's failures return late to a source. The job then announces a wait that is a little longer than that delay."""
        if self.drill.wait(condition):
            return True
        announced = min(self.job().get("wait_seconds", 0), 2 * (time.monotonic() - self.started_at))
        return self.drill.wait(condition, announced + self.drill.adapter.patience_seconds) if announced else False

    def delivered(self):
        return self.letters & self.drill.ledger.attempted(self.since)

    def processed(self):
        return self.letters & self.drill.ledger.applied()

    def failed(self):
        return self.delivered() - self.processed()

    def expect(self, expectation, is_met):
        job = self.job()
        shown = ("state", "selected", "sent", "succeeded", "not_returned", "died_again", "open", "skipped", "stop_reason", "waiting_for")
        summary = ", ".join(f"{name} {job[name]}" for name in shown if job.get(name))
        self.drill.expect(expectation, is_met, f"ledger: {len(self.processed())} processed, {len(self.failed())} failed; "
                                               f"job: {summary}; exit status {self.exit_status()}")

    def expect_unattended(self, ids):
        """The job gets these letters processed. One that stops with unsent letters needs an operator, so the wait ends there."""
        self.wait(lambda: ids <= self.processed() or self.has_ended() and self.job()["remaining"] > 0)
        self.expect("unattended", ids <= self.processed())

    def audit(self, *, pages):
        """Compares the job's counts and the command's exit status with the ledger, and then audits the drill."""
        def agrees(job):
            return ((job["selected"], job["succeeded"] + job.get("not_returned", 0), job["died_again"], job["open"])
                    == (len(self.letters), len(self.processed()), len(self.failed()), 0))

        self.expect("job-ends", self.wait(self.is_settled))
        if self.drill.adapter.is_attached:  # a failure can return after the job has ended
            self.drill.wait(lambda: agrees(self.job()))
        self.expect("true-counts", agrees(self.drill.cli("jobs", self.id).rows[0]))
        dead = self.letters - self.processed()
        self.drill.wait(lambda: self.exit_status() is not None)
        self.expect("exit-status", self.exit_status() == (PARTLY_DONE if dead else SUCCESS))
        self.drill.audit(dead, pages=pages)
