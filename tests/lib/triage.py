"""The queue of lib.pager with the objectives of `nixie init`, and the steps of the person on call."""
from lib.jobs import Jobs
from lib.observe import eventually
from lib.on_call import DAY, DIE, FAIL, HOUR, MINUTE, SUCCEED
from lib.pager import PAGERDUTY, WEBHOOK, Pager

WITHOUT_TRIAGE = {"finish_seconds": HOUR, "dead_share": 0.05}
RECOMMENDED = {**WITHOUT_TRIAGE, "triage_seconds": DAY}
DURABLE = ("--outbound", "off")  # with `--durability none`, a kill may lose what was just answered
CHAT = [{"kind": kind, "url": "http://127.0.0.1:2/"} for kind in ("unhealthy", "regressed_group")]
NO_ERROR = {"action": "fail", "permanent": True}
SLOW_RETRIES = {"max_retries": 100, "backoff": {"kind": "fixed", "base_seconds": 12 * HOUR, "jitter": "none"}}


def error(name, outcome=DIE):
    return {**outcome, "error_class": name, "error": "it went wrong"}


class Triage(Pager):
    def __init__(self, start, *flags, **policy):
        super().__init__(start, *flags, **{"objectives": RECOMMENDED, "alerts": [WEBHOOK, PAGERDUTY, *CHAT], **policy})

    def key(self, name="KeyError"):
        [key] = [cause["key"] for cause in self.queue.groups(all="yes", retrying="yes") if name in cause["title"]]
        return key

    def mark(self, name="KeyError", **change):
        cause = self.client.change_group(self.key(name), **change)
        self.wait(2)
        return cause

    def acknowledge(self, name="KeyError", **options):
        return self.mark(name, state="acknowledged", **options)

    def succeed(self, count=1):
        """In a minute of its own."""
        self.wait(MINUTE)
        self.process([SUCCEED] * count)
        self.wait(MINUTE)

    def burst(self, count=30, outcome=DIE):
        """Deaths, and then enough successes to end their excess."""
        self.process([outcome] * count)
        self.succeed(500)

    def fail(self, count=1, outcome=FAIL):
        """Returns the ids of messages that now await a retry."""
        return self.process([outcome] * count)

    def poll(self, seconds):
        """Waits, while a worker asks for work."""
        self.wait(seconds - MINUTE)
        assert self.claim() == []
        self.wait(MINUTE)

    def exhaust(self):
        """Leaves a letter with the cause of `fail`. A permanent failure has another."""
        self.send(max_retries=1)
        self.settle(self.claim(), [FAIL])

    def redrive(self, outcomes, **options):
        jobs = Jobs(self.client)
        jobs.read_sent(jobs.redrive(queue="jobs", all=True, sample=0, **options))
        self.settle(self.claim(len(outcomes)), outcomes)
        self.wait(2)

    def hurry(self, message):
        self.post("hurry", {"filter": f"id:{message}"})
        self.wait(2)

    def purge(self):
        jobs = Jobs(self.client)
        job = jobs.purge(self.queue)
        eventually(lambda: jobs.is_done(job))

    def chat(self, kind="unhealthy"):
        return [document["summary"] for document in self.documents(kind)]
