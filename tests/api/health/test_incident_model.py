"""A seeded simulation with kills, discards, edits, redrives and a schedule. A plain model of the guide's rules predicts the incidents."""
import collections
import dataclasses
import fractions
import os
import random

import pytest

from lib.on_call import DIE, MINUTE, SUCCEED
from lib.pager import PAGERDUTY, Pager

FINISH, SUCCESS, QUIET, PERIOD = 630, 8 * MINUTE, 30 * MINUTE, 20 * MINUTE
ERRORS = ["BadRate", "BadAddress", "BadCard"]
SEEDS = [int(os.environ["SEED"])] if "SEED" in os.environ else range(2)


def minute_end(second):
    return second - second % MINUTE + MINUTE


@dataclasses.dataclass
class Incident:
    kind: str
    error: str = ""
    first: int = 0  # the deaths or due times that it covers
    last: int = 0
    opened: int = 0
    harmed: int = 0
    is_active: bool = True
    has_removal: bool = False
    is_only_running: bool = True


class Model:
    def __init__(self, share):
        self.share = fractions.Fraction(str(share))
        self.open, self.due, self.letters = [], {}, {}  # the last has (error, time) by id
        self.running = set()
        self.minute, self.tolerated = [], []  # of (error, time); a success has no error
        self.excess = self.unreported = self.succeeded = 0
        self.runs, self.run_succeeded, self.has_dead_run = {}, 0, set()  # the due times of unfinished runs, by id

    def find(self, kind, error=""):
        return next((i for i in self.open if (i.kind, i.error, i.is_active) == (kind, error, True)), None)

    def end(self, condition):
        self.open = [i for i in self.open if not condition(i)]

    def harm(self, kind, error, at, now):
        if not self.find(kind, error):
            self.open.append(Incident(kind, error, first=at, opened=now))
        incident = self.find(kind, error)
        incident.last, incident.harmed, incident.has_removal = at, now, False

    def end_minute(self, now):
        deaths = [outcome for outcome in self.minute if outcome[0]]
        allowed, self.minute = self.share * len(self.minute), []
        for error, at in deaths:
            if self.find("dying", error):
                self.harm("dying", error, at, at)
            else:
                self.tolerated.append((error, at))
                self.unreported += 1
        self.unreported -= allowed
        if self.unreported > (10 if self.share else 0):
            counts = collections.Counter(error for error, _ in self.tolerated).most_common()
            assert not self.share or len(counts) == 1 or counts[0][1] > counts[1][1], "the simulation avoids ties"
            for error, at in self.tolerated:
                if not self.share or error == counts[0][0]:
                    self.harm("dying", error, at, at)
            self.unreported = 0
        if self.unreported <= 0:
            self.unreported, self.tolerated = 0, []
        self.excess = min(20, max(0, self.excess + len(deaths) - allowed))
        for i in self.open:
            i.is_active &= i.kind in ("silent", "schedule") or now - minute_end(i.harmed) < QUIET or self.succeeded < minute_end(i.harmed)
        self.end(lambda i: i.kind == "silent" and self.succeeded >= i.harmed)
        self.end(lambda i: i.kind == "dying" and self.share and not (self.excess and i.is_active))

    def review_late(self, now):
        late = [i for i in self.open if i.kind == "late"]
        oldest = min(self.due.values(), default=now)
        has_caught_up = now - oldest <= FINISH / 2
        self.end(lambda i: i.kind == "late" and i.has_removal and (has_caught_up or (not i.is_active and oldest > i.last)))
        newest = max((at for at in self.due.values() if now - at >= FINISH), default=0)
        if newest > max((i.last for i in late), default=0):
            is_running = all(message in self.running for message, at in self.due.items() if at == newest)
            if (hung := self.find("late")) and hung.is_only_running and not is_running and now - hung.harmed > 5 * MINUTE:
                hung.is_active = False
            self.harm("late", "", newest, now)
            self.find("late").is_only_running &= is_running
        elif has_caught_up and all(self.succeeded >= i.harmed for i in late):
            self.end(lambda i: i.kind == "late")

    def review(self, now):
        self.review_late(now)
        self.end(lambda i: i.kind == "dying" and not (i.is_active and any(error == i.error for error, _ in self.minute))
                 and not any(error == i.error and i.first <= at <= i.last for error, at in self.letters.values()))
        unmet = max(min(self.runs.values(), default=now), self.run_succeeded - self.run_succeeded % PERIOD + PERIOD)
        if self.has_dead_run or (self.runs and now - unmet >= FINISH):
            if not self.find("schedule"):
                self.open.append(Incident("schedule", harmed=now, last=0 if self.has_dead_run else unmet))
        else:
            self.end(lambda i: i.kind == "schedule" and not (i.last and self.runs and self.run_succeeded < i.harmed))
        is_explained = any(i.is_active and (i.kind != "schedule" or i.harmed > self.succeeded) for i in self.open)
        if now - self.succeeded >= SUCCESS and not is_explained:
            self.open.append(Incident("silent", harmed=now))

    def finish(self, message, error, now):
        del self.due[message]
        self.minute.append((error, now))
        if error:
            self.letters[message] = (error, now)
            for i in self.open:
                i.has_removal = False
        else:
            self.succeeded = now
        if message in self.runs and error:
            del self.runs[message]
            self.has_dead_run = {message}
        elif message in self.runs:
            self.runs, self.run_succeeded, self.has_dead_run = {run: at for run, at in self.runs.items() if run > message}, now, set()

    def resolve(self, letter):
        _, died = self.letters.pop(letter)
        self.has_dead_run.discard(letter)
        for i in self.open:
            i.has_removal |= died >= i.opened

    def die_again(self, letter, copy, now):
        error, _ = self.letters.pop(letter)
        self.letters[copy] = (error, now)
        for i in self.open:
            i.last = now if i.error == error else i.last


class Simulation:
    def __init__(self, start, seed):
        self.dice, share = random.Random(seed), [0, 0.1][seed % 2]
        self.site = Pager(start, objectives={"finish_seconds": FINISH, "success_seconds": SUCCESS, "dead_share": share}, alerts=[PAGERDUTY],
                          schedules=[{"name": "report", "cron": "*/20 * * * *"}], redrive_limit=100)
        self.model, self.hung, self.scheduled, self.seen = Model(share), [], set(), set()

    def work(self, error, hangs):
        site, model = self.site, self.model
        messages = site.claim(1000)
        if hangs and messages and messages[-1]["id"] not in self.scheduled:
            self.hung.append(messages.pop())
            model.running.add(self.hung[-1]["id"])
        elif self.hung and self.dice.random() < 0.05:
            messages.append(self.hung.pop(0))
        errors = [error if self.dice.random() < 0.6 else None for _ in messages]
        for message, error in zip(messages, errors, strict=True):
            site.settle([message], [{**DIE, "error_class": error} if error else SUCCEED])
            model.finish(message["id"], error, site.seconds)

    def operate(self):
        """Treats the letters of one incident. The workers have left no message ready."""
        site, model = self.site, self.model
        incident = self.dice.choice([i for i in model.open if i.kind == "dying"] or [None])
        letters = [letter for letter, (error, at) in model.letters.items() if incident and error == incident.error
                   and incident.first <= at <= incident.last]
        for letter in letters[self.dice.randrange(2):]:
            action = "discard" if letter in self.scheduled else self.dice.choice(["discard", "replay", "edit"])
            getattr(site.queue, action)(letter, **({"payload": "edited"} if action == "edit" else {}))
            fails = action != "discard" and self.dice.random() < 0.1
            if action != "discard":
                [message] = site.claim()
                site.settle([message], [{**DIE, "error_class": incident.error} if fails else SUCCEED])
                model.succeeded = model.succeeded if fails else site.seconds
            if fails:
                model.die_again(letter, message["id"], site.seconds)
            else:
                model.resolve(letter)

    def wait(self, seconds):
        site, model = self.site, self.model
        site.wait(seconds)
        if site.seconds % MINUTE == 0:
            model.end_minute(site.seconds)
        if site.seconds % PERIOD == 0:
            run = site.client.get("/queues/jobs/schedules").json["schedules"][0]["last_run"]["id"]
            model.due[run] = model.runs[run] = site.seconds
            self.scheduled.add(run)
        model.review(site.seconds)

    def compare(self):
        actual = self.site.incidents()
        error_of = [i.get("error", "").partition(":")[0] if i["kind"] == "dying" else "" for i in actual]
        assert sorted((i["kind"], error, i["active"]) for i, error in zip(actual, error_of, strict=True)) == \
            sorted((i.kind, i.error, i.is_active) for i in self.model.open), f"at second {self.site.seconds}"
        self.seen |= {i["kind"] for i in actual}
        return {i["page"] for i in actual}

    def pass_minute(self, phase, error):
        site, dice = self.site, self.dice
        self.wait(10)
        if phase != "no producer":
            for message in site.post("messages", [{"payload": "x"}] * dice.randint(1, 9))["ids"]:
                self.model.due[message] = site.seconds
        if phase not in ("no producer", "no workers"):
            self.work(error if phase == "bug" else None, phase == "hang" and not self.hung)
            if dice.random() < 0.1:
                self.operate()
        self.wait(2)
        if dice.random() < 0.03 and not self.model.share:  # a kill may lose the successes of its minute
            site.restart()
        self.wait(48)
        if dice.random() < 0.03:
            site.restart()
        return self.compare()


@pytest.mark.parametrize("seed", SEEDS)
def test_the_incidents_agree_with_a_model(start, seed):
    s = Simulation(start, seed)
    phases = [("bug", 12), ("bug", 3), ("bug", 8), ("calm", 35), ("calm", 10), ("no workers", 14), ("hang", 14), ("no producer", 12)]
    s.dice.shuffle(phases)
    for phase, minutes in [("calm", 2), ("no producer", 10), *phases]:
        error = s.dice.choice(ERRORS)
        for _ in range(minutes):
            pages = s.pass_minute(phase, error)
        assert s.site.at_pagerduty().count(True) == len(pages)
    assert s.seen >= {"late", "dying", "silent"}
