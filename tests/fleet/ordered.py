"""The simulation for an ordered queue whose workers receive batches.

Each slot of a worker runs the messages of one key in their order. After a failure it skips the rest of that key, as Spring Cloud AWS does."""
import collections

from fleet.protocols import LEASE_SECONDS
from fleet.scenario import OK, SKIPPED, START, Scenario
from fleet.simulation import Simulation

BATCH_MAX = 8  # so that a key's messages end within their lease
# An ordered key is not protected while the others succeed, and its skipped messages share the deliveries of a flaky one.
# A bad message in a FIFO queue blocks its key for all its leases, so a bug outlasts the simulation.
ORDERED_INCIDENTS = ["outage", "release", "host", "crash"]


class OrderedScenario(Scenario):
    """Its messages are spread evenly over more keys than there are slots, because a key uses one slot at a time."""

    def __init__(self, incident, seed):
        super().__init__(incident, seed)
        self.has_keys = True

    def _draw_key(self):
        return f"group-{self.random.randrange(max(10, self.workers * self.slots))}"


class OrderedSimulation(Simulation):
    scenario_type = OrderedScenario

    def __init__(self, scenario, protocol, client):
        super().__init__(scenario, protocol, client)
        self.last_success = collections.defaultdict(lambda: -1)  # the number of a message, by key
        self.disordered = 0
        self.resumed_at = None  # the first attempt after the incident

    def _exchange(self, worker, ended):
        failed_keys = {self._key(job.number) for job in ended if job.outcome != OK}
        skipped = [receipt for number, receipt in worker.prefetched if self._key(number) in failed_keys]
        worker.prefetched = collections.deque(item for item in worker.prefetched if self._key(item[0]) not in failed_keys)
        results = [(job.receipt, job.outcome) for job in ended] + [(receipt, SKIPPED) for receipt in skipped]
        worker.prefetched += worker.connection.exchange(results, BATCH_MAX - len(worker.jobs) - len(worker.prefetched))

    def _start_jobs(self, worker):
        for number, receipt in list(worker.prefetched):
            if len(worker.jobs) < self.scenario.slots and all(self._key(job.number) != self._key(number) for job in worker.jobs):
                worker.prefetched.remove((number, receipt))
                worker.jobs.append(self._start(worker, number, receipt))

    def _start(self, worker, number, receipt):
        job = super()._start(worker, number, receipt)
        if self.resumed_at is None and self.now >= self.scenario.end:
            self.resumed_at = self.now
        if job.outcome == OK:
            self.disordered += number < self.last_success[self._key(number)]
            self.last_success[self._key(number)] = number
        return job

    def _key(self, number):
        return self.scenario.messages[number].key

    def figures(self, attempts):
        figures = super().figures(attempts)
        idle = (self.now if self.resumed_at is None else self.resumed_at) - self.scenario.end
        return {"dead": figures["dead"], "left": figures["left"], "idle": idle, "disordered": self.disordered}

    def limits(self):
        return {"dead": 0, "left": 0, "disordered": 0, "idle": self.scenario.end - START + LEASE_SECONDS}
