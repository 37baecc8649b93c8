"""A queue with schedules, on the test clock, which starts at a full hour."""
from lib.client import at
from lib.on_call import OnCall

HOURLY = {"name": "hourly", "cron": "0 * * * *", "payload": "report"}
MINUTELY = {"name": "minutely", "cron": "* * * * *"}


def due(seconds):
    return at(seconds).replace(" ", "T") + "Z"


class Scheduled(OnCall):
    def view(self, index=0):
        return self.client.get("/queues/jobs/schedules").json["schedules"][index]

    def act(self, verb, name="hourly", expect=200):
        reply = self.client.post(f"/queues/jobs/schedules/{name}/{verb}", {})
        assert reply.status == expect, reply
        return reply.json

    def change(self, expect=200, **policy):
        reply = self.client.patch("/queues/jobs", policy)
        assert reply.status == expect, reply
        return reply.json

    def due_times(self):
        return [m["headers"]["nixie-due"] for m in self.queue.all() if "nixie-due" in m["headers"]]

    def finish(self, outcome):
        """Settles the next run, and returns its id."""
        [message] = self.claim()
        self.settle([message], [outcome])
        return message["id"]
