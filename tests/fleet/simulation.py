"""Runs a scenario against a real server, one simulated second at a time, and measures what it costs the healthy messages."""
import collections
import contextlib

from fleet.protocols import ORDERED_PROTOCOLS, PROTOCOLS, request
from fleet.scenario import CRASH, OK, START, Scenario
from lib.client import Client, at
from lib.server import Server

RESTART_SECONDS = 3
REACTION_SECONDS = 30  # calls to a dependency count from this long after the server has learned of the first failure
RECOVERY_SECONDS = 30  # the minimum of traffic after the incident
TRAFFIC_SECONDS_MAX = 1200  # after the incident; far less than the hour that free failures last
DRAIN_SECONDS_MAX = 180
WAIT_SECONDS_MAX = 5  # of a new message beside idle slots
STALLED_SECONDS_MAX = 20

Job = collections.namedtuple("Job", "number receipt ends_at outcome")


class Worker:
    def __init__(self, index):
        self.index, self.pid, self.starts_at = index, 1, 0
        self.connection, self.jobs, self.prefetched = None, [], collections.deque()

    def stop(self):
        if self.connection:
            self.connection.close()
        self.connection, self.jobs, self.prefetched = None, [], collections.deque()


class Simulation:
    scenario_type = Scenario

    def __init__(self, scenario, protocol, client):
        self.scenario, self.protocol, self.client = scenario, protocol, client
        self.workers = [Worker(index) for index in range(scenario.workers)]
        self.now = self.stalled = self.calls = 0
        self.calls_from = START + protocol.detection_seconds + REACTION_SECONDS
        self.unstarted = {}  # the healthy messages without an attempt, oldest first
        self.attempts, self.succeeded = collections.Counter(), set()

    def run(self):
        """Traffic continues until the incident's messages are finished, because only successes show that a message is bad."""
        end = self.scenario.end
        while self.now < end:
            self._step(self.scenario.arrivals(self.now))
        count = len(self.scenario.messages)
        while self.now < end + RECOVERY_SECONDS or self.now < end + TRAFFIC_SECONDS_MAX and not self._are_finished(count):
            self._step(self.scenario.arrivals(self.now))
        deadline = self.now + DRAIN_SECONDS_MAX
        while self.now < deadline and not self._are_finished(len(self.scenario.messages)):
            self._step([])

    def _are_finished(self, count):
        """True if the first `count` messages have succeeded or are dead. It looks only every ten seconds."""
        if self.now % 10:
            return False
        return len(set(range(count)) - self.succeeded) <= request(self.client, self.protocol.queue, "GET", "")["dead_letters"]

    def _step(self, arrivals):
        self._advance_and_send(arrivals)
        first = self.now % len(self.workers)
        in_turn = self.workers[first:] + self.workers[:first]
        # A faulty worker fails fast, and so is the first to ask for more.
        for worker in sorted(in_turn, key=lambda worker: not self.scenario.is_faulty(worker.index, self.now)):
            self._work(worker)
        self.stalled += self._is_stalled()
        self.now += 1

    def _advance_and_send(self, messages):
        self.unstarted.update((message.number, message) for message in messages if not message.is_bad)
        batch = [{"payload": str(message.number), **({"key": message.key} if message.key else {})} for message in messages]
        method, path = ("POST", "/messages") if batch else ("GET", "")
        request(self.client, self.protocol.queue, method, path, batch, {"X-Now": at(self.now)})

    def _work(self, worker):
        scenario = self.scenario
        if any(job.outcome == CRASH for job in worker.jobs):
            worker.stop()
            worker.starts_at = self.now + RESTART_SECONDS
            worker.pid += not scenario.has_fixed_pids
        if self.now < worker.starts_at:
            return
        if not worker.connection:
            name = f"host{worker.index}:{worker.pid}"
            worker.connection = self.protocol(self.client.server, name, scenario.version(worker.index), scenario.slots)
        ended = [job for job in worker.jobs if job.ends_at <= self.now]
        worker.jobs = [job for job in worker.jobs if job.ends_at > self.now]
        self.succeeded.update(job.number for job in ended if job.outcome == OK)
        self._exchange(worker, ended)
        self._start_jobs(worker)

    def _exchange(self, worker, ended):
        results = [(job.receipt, job.outcome) for job in ended]
        worker.prefetched += worker.connection.exchange(results, self.scenario.slots - len(worker.jobs))

    def _start_jobs(self, worker):
        while worker.prefetched and len(worker.jobs) < self.scenario.slots:
            worker.jobs.append(self._start(worker, *worker.prefetched.popleft()))

    def _start(self, worker, number, receipt):
        message = self.scenario.messages[number]
        outcome = self.scenario.outcome(message, self.attempts[number], worker.index, self.now)
        self.attempts[number] += 1
        self.unstarted.pop(number, None)
        self.calls += self.scenario.incident == "outage" and self.calls_from <= self.now < self.scenario.end
        return Job(number, receipt, self.now + (message.seconds if outcome == OK else 1), outcome)

    def _is_stalled(self):
        """Half of the slots of the sound workers are idle, although a new message that would succeed has been waiting."""
        scenario = self.scenario
        sound = [worker for worker in self.workers if worker.connection and not scenario.is_faulty(worker.index, self.now)]
        if not sound or 2 * sum(len(worker.jobs) for worker in sound) > scenario.slots * len(sound):
            return False
        return any(self.now - message.sent_at > WAIT_SECONDS_MAX and not scenario.fails_everywhere(message, self.now)
                   for message in self.unstarted.values())

    def figures(self, attempts):
        messages = self.scenario.messages
        dead = {int(letter["payload"]) for letter in self.client.letters(limit=1000)}
        # A message that fails by chance as often as it has attempts cannot be told from a bad one.
        healthy = {message.number for message in messages if not message.is_bad and message.failures < attempts}
        return {"dead": len(dead & healthy), "stalled": self.stalled, "calls": self.calls,
                "left": len(messages) - len(self.succeeded | dead)}

    def limits(self):
        scenario = self.scenario
        return {"dead": 0, "stalled": STALLED_SECONDS_MAX, "left": 0,
                "calls": max(scenario.rate, scenario.workers) * (scenario.end - self.calls_from) / 5}

    def violations(self, attempts):
        """Returns the figures that exceed their limits."""
        figures, limits = self.figures(attempts), self.limits()
        print(f"{self.scenario}; ended at {self.now} s with {figures}")
        return {name: figure for name, figure in figures.items() if figure > limits[name]}


def simulate(folder, protocol, incident, attempts, seed, protects=True, kind=Simulation):
    """Returns the figures that exceed their limits."""
    flags = ["--durability", "none", *(["--default.protect=true"] if protects else [])]
    with Server(folder / "data", *flags, amqp="127.0.0.1:0" if protocol == "amqp" else "off") as server, contextlib.ExitStack() as stack:
        client = stack.enter_context(contextlib.closing(Client(server, timeout=120)))
        client.get("/queues", now=at(0))
        connection = (PROTOCOLS | ORDERED_PROTOCOLS)[protocol]
        connection.create_queue(client, attempts)
        simulation = kind(kind.scenario_type(incident, seed), connection, client)
        for worker in simulation.workers:
            stack.callback(worker.stop)
        simulation.run()
        return simulation.violations(attempts)
