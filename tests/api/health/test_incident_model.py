"""A seeded simulation with kills, discards, edits, redrives to the same and to another queue, retention, acknowledgements, surges and a
schedule. A plain model of the guide's rules predicts the incidents."""
import collections
import dataclasses
import fractions
import os
import random

import pytest

from lib.jobs import Jobs
from lib.on_call import DIE, MINUTE, SUCCEED
from lib.pager import PAGERDUTY, Pager

FINISH, SUCCESS, QUIET, PERIOD = 630, 8 * MINUTE, 30 * MINUTE, 20 * MINUTE
RETENTION = 55 * MINUTE + 25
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
    recovering: int = 0  # since the first success after its harm
    is_only_running: bool = True
    has_loss: bool = False  # lasts for a day, and so beyond the simulation
    deaths: list = dataclasses.field(default_factory=list)  # of each minute

    def covers(self, error, at):
        return self.kind == "dying" and error == self.error and self.first <= at <= self.last

    def has_surge(self, is_lasting):
        earlier = self.deaths[:-5] if is_lasting else self.deaths[-65:-5]
        worst = max((sum(earlier[i:i + 5]) for i in range(len(earlier))), default=0)
        return len(self.deaths) >= 30 and sum(self.deaths[-5:]) >= max(11, 10 * worst)


class Model:
    def __init__(self, share):
        self.share = fractions.Fraction(str(share))
        self.open, self.due, self.letters = [], {}, {}  # the last has (error, time) by id
        self.running, self.elsewhere, self.expired = set(), {}, set()  # the last two have (error, time) too
        self.minute, self.tolerated = [], []  # of (error, time); a success has no error
        self.excess = self.unreported = self.succeeded = 0
        self.originals = []  # (error, time) of edited letters, which stay until their retention ends
        self.acknowledged, self.run_error = set(), None  # errors; an acknowledgement lasts beyond the simulation
        self.taken = set()  # errors whose page only awaits a person, and takes their further deaths
        self.runs, self.run_succeeded, self.has_dead_run = {}, 0, set()  # the due times of unfinished runs, by id

    def find(self, kind, error=""):
        return next((i for i in self.open if (i.kind, i.error, i.is_active) == (kind, error, True)), None)

    def end(self, condition):
        self.open = [i for i in self.open if not condition(i)]

    def harm(self, kind, error, at, now):
        if not self.find(kind, error):
            self.open.append(Incident(kind, error, first=at, opened=now))
        incident = self.find(kind, error)
        incident.last, incident.harmed, incident.has_removal, incident.recovering = at, now, False, 0
        incident.has_loss |= (error, at) in self.expired

    def end_minute(self, now):
        deaths = [outcome for outcome in self.minute if outcome[0]]
        allowed, self.minute = self.share * len(self.minute), []
        for error, at in deaths:
            if self.find("dying", error):
                self.harm("dying", error, at, at)
            elif error not in self.acknowledged and not (self.share and error in self.taken):
                self.tolerated.append((error, at))
                self.unreported += 1
        self.unreported -= allowed
        if self.unreported > (10 if self.share else 0):
            counts = collections.Counter(error for error, _ in self.tolerated).most_common()
            assert not self.share or len(counts) == 1 or counts[0][1] > counts[1][1], "the simulation avoids ties"
            for error, at in self.tolerated:
                if not self.share or error == counts[0][0] or dict(counts)[error] > 10:
                    self.harm("dying", error, at, at)
            self.unreported = 0
        if self.unreported <= 0:
            self.unreported, self.tolerated = 0, []
        self.excess = min(20, max(0, self.excess + len(deaths) - allowed))
        for i in [i for i in self.open if i.kind == "dying" and i.is_active]:
            i.deaths.append(sum(error == i.error for error, _ in deaths))
            if i.has_surge(self.share > 0 or i.error in self.acknowledged) and (not self.share or self.excess > 10):
                self.open_surge(i, now)
            elif self.share and not self.excess and i.error not in self.acknowledged:
                i.is_active = False
        for i in self.open:
            is_quiet = now - minute_end(i.harmed) >= QUIET and self.succeeded >= minute_end(i.harmed)
            i.recovering = i.recovering or (now if self.succeeded >= minute_end(i.harmed) else 0)
            is_quiet &= i.kind != "late" or now - i.recovering >= 10 * MINUTE
            i.is_active &= i.kind in ("silent", "schedule") or i.error in self.acknowledged or not is_quiet
        self.end(lambda i: i.kind == "silent" and self.succeeded >= i.harmed)
        self.end(lambda i: i.kind == "dying" and self.share and not self.find("dying", i.error))

    def open_surge(self, old, now):
        first = max(old.first, minute_end(old.last) - 5 * MINUTE)
        self.open.append(Incident("dying", old.error, first, old.last, now, now - 1, has_loss=old.has_loss, deaths=old.deaths[-1:]))
        old.is_active = False
        old.last = first - 1 if first > old.first else old.last

    def late_has_ended(self, i, now):
        is_newest = i is [other for other in self.open if other.kind == "late"][-1]
        own = [at for at in self.due.values() if at >= i.first and (at <= i.last or (is_newest and (i.is_active or not i.has_removal)))]
        return (i.has_removal or self.succeeded >= i.harmed) and all(now - at <= FINISH / 2 for at in own)

    def review_late(self, now):
        for i in reversed([i for i in self.open if i.kind == "late"]):
            if self.late_has_ended(i, now):
                self.open.remove(i)
        reported = max((i.last for i in self.open if i.kind == "late"), default=0)
        newest = max((at for at in self.due.values() if now - at >= FINISH), default=0)
        if newest > reported:
            is_running = all(message in self.running for message, at in self.due.items() if at == newest)
            if (hung := self.find("late")) and hung.is_only_running and not is_running and now - hung.harmed > 5 * MINUTE:
                hung.is_active = False
            self.harm("late", "", newest, now)
            late = self.find("late")
            late.first = min(late.first, max(min(self.due.values()), reported + 1))
            late.is_only_running &= is_running

    def expire(self, now):
        self.originals = [(error, at) for error, at in self.originals if now - at < RETENTION]
        for letter in [letter for letter, (_, at) in self.letters.items() if now - at >= RETENTION]:
            self.expired.add(death := self.letters.pop(letter))
            for i in [i for i in self.open if i.covers(*death)][-1:]:
                i.has_loss = True

    def review(self, now):
        self.review_late(now)
        self.end(lambda i: i.kind == "dying" and not (i.is_active and any(error == i.error for error, _ in self.minute))
                 and not i.has_loss and not any(i.covers(*death) for death in [*self.letters.values(), *self.elsewhere.values()]))
        unmet = max(min(self.runs.values(), default=now), self.run_succeeded - self.run_succeeded % PERIOD + PERIOD)
        if self.has_dead_run or (self.runs and now - unmet >= FINISH):
            is_excused = self.has_dead_run and self.run_error in self.acknowledged and self.has_letters(self.run_error)
            if not self.find("schedule") and not is_excused:
                self.open.append(Incident("schedule", harmed=now, last=0 if self.has_dead_run else unmet))
        else:
            self.end(lambda i: i.kind == "schedule" and not (i.last and self.runs and self.run_succeeded < i.harmed))
        is_explained = any(i.is_active and {"schedule": i.harmed > self.succeeded, "dying": now - i.harmed < SUCCESS}.get(i.kind, True)
                           for i in self.open)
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
            self.has_dead_run, self.run_error = {message}, error
        elif message in self.runs:
            self.runs, self.run_succeeded, self.has_dead_run = {run: at for run, at in self.runs.items() if run > message}, now, set()

    def has_letters(self, error):
        return any(error == other for other, _ in [*self.letters.values(), *self.originals])

    def remove(self, letter):
        """A person does so, which ends an acknowledgement with its last letter."""
        error, died = self.letters.pop(letter)
        if not self.has_letters(error):
            self.acknowledged.discard(error)
        return error, died

    def resolve(self, letter):
        _, died = self.remove(letter)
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
                          schedules=[{"name": "report", "cron": "*/20 * * * *"}], redrive_limit=100, retention={"dead_seconds": RETENTION})
        self.other = self.site.client.queue("other")
        self.other.put()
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
        site.settle(messages, [{**DIE, "error_class": error} if error else SUCCEED for error in errors])
        for message, error in zip(messages, errors, strict=True):
            model.finish(message["id"], error, site.seconds)

    def mark_cause(self, error, state):
        if (incident := self.model.find("dying", error)) and any(incident.covers(*death) for death in self.model.letters.values()):
            [key] = {i["cause"] for i in self.site.incidents() if i["kind"] == "dying" and i["error"].startswith(error)}
            assert self.site.client.patch(f"/groups/{key}", {"state": state}).status == 200
            (self.model.acknowledged.add if state == "acknowledged" else self.model.acknowledged.discard)(error)

    def send_elsewhere(self, letters):
        jobs = Jobs(self.site.client)
        jobs.read_sent(jobs.redrive(queue="jobs", to="other", sample=0, filter=" OR ".join(f"id:{letter}" for letter in letters)))
        self.model.elsewhere |= {letter: self.model.remove(letter) for letter in letters}

    def work_elsewhere(self):
        while self.model.elsewhere and self.dice.random() < 0.9:
            message = self.other.claim()
            self.other.settle([{"id": message["id"], **SUCCEED}])
            del self.model.elsewhere[message["id"]]

    def operate(self):
        """Treats the letters of one incident. The workers have left no message ready."""
        site, model = self.site, self.model
        incident = self.dice.choice([i for i in model.open if i.kind == "dying"] or [None])
        letters = [letter for letter, death in model.letters.items() if incident and incident.covers(*death)]
        movable = [letter for letter in letters if letter not in self.scheduled]
        if movable and self.dice.random() < 0.4:
            self.send_elsewhere(movable[:20])
            return
        for letter in letters[self.dice.randrange(2):]:
            action = "discard" if letter in self.scheduled else self.dice.choice(["discard", "replay", "edit"])
            getattr(site.queue, action)(letter, **({"payload": "edited"} if action == "edit" else {}))
            model.originals += [model.letters[letter]] * (action == "edit")
            fails = action != "discard" and self.dice.random() < 0.1
            if action != "discard":
                [message] = site.claim()
                site.settle([message], [{**DIE, "error_class": incident.error} if fails else SUCCEED])
                model.succeeded = model.succeeded if fails else site.seconds
                model.minute += [(None, site.seconds)] * (not fails)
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
        model.expire(site.seconds)
        model.review(site.seconds)

    def compare(self):
        """The model has no pages, so it is told of the incidents that only keep one open until its cause is attended."""
        pages = {i["page"] for i in self.site.incidents()}
        actual = [i for i in self.site.incidents() if i["kind"] != "unattended" and "acknowledge" not in i["summary"]]
        error_of = [i.get("error", "").partition(":")[0] if i["kind"] == "dying" else "" for i in actual]
        assert sorted((i["kind"], error, i["active"]) for i, error in zip(actual, error_of, strict=True)) == \
            sorted((i.kind, i.error, i.is_active) for i in self.model.open), f"at second {self.site.seconds}: {actual}"
        self.seen |= {i["kind"] for i in actual}
        return pages

    def pass_minute(self, phase, error, may_operate=True):
        site, dice = self.site, self.dice
        self.wait(10)
        if phase != "no producer":
            batch = [{"payload": f"{site.seconds} {n}"} for n in range(300 if phase == "burst" else dice.randint(1, 9))]
            for message in site.post("messages", batch)["ids"]:
                self.model.due[message] = site.seconds
        self.model.taken = {i["error"].partition(":")[0] for i in site.incidents() if i["kind"] == "unattended" and i["active"]}
        if phase not in ("no producer", "no workers"):
            self.work(error if phase in ("bug", "burst") else None, phase == "hang" and not self.hung)
            if dice.random() < 0.1 and may_operate:
                self.operate()
            if dice.random() < 0.1:
                self.work_elsewhere()
            if dice.random() < 0.05 and may_operate:
                self.mark_cause(dice.choice(ERRORS), dice.choice(["acknowledged", "open"]))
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


@pytest.mark.parametrize("seed", SEEDS)
def test_a_known_bug_agrees_with_the_model(start, seed):
    s = Simulation(start, seed)
    for _ in range(12):
        s.pass_minute("bug", "BadRate", may_operate=False)
    s.mark_cause("BadRate", "acknowledged")
    s.send_elsewhere([letter for letter in s.model.letters if letter not in s.scheduled][:5])
    for phase, minutes in ("calm", 50), ("bug", 2), ("burst", 2):
        for _ in range(minutes):
            s.pass_minute(phase, "BadRate", may_operate=False)
    assert [i.is_active for i in s.model.open if i.kind == "dying"] == [False, True] and s.model.expired
    for _ in range(35):
        pages = s.pass_minute("calm", "BadRate")
    assert s.site.at_pagerduty().count(True) == len(pages)
