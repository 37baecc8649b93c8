"""A queue with dead letters and workers, for tests of redrive jobs."""
from lib.client import Client, at


class Scene:
    def __init__(self, server, **defaults):
        self.client, self.seconds, self.defaults = Client(server), 0, defaults
        self.queue = self.client.queue("orders")
        self.advance(0)

    def advance(self, seconds):
        """Each request gives the job a step."""
        self.seconds += seconds
        for _ in range(4):
            self.client.get("/queues", now=at(self.seconds))

    def work(self, error=None, count=1000, queue=None, **claim):
        queue = queue or self.queue
        messages = queue.claim_many(count, **claim)
        outcome = {"action": "fail", "permanent": True, "error": "x", "error_class": error} if error else {"action": "succeed"}
        if messages:
            queue.settle([{"id": m["id"], **outcome} for m in messages])
        self.advance(0)
        return messages

    def drain(self, **how):
        return [m for batch in iter(lambda: self.work(**how), []) for m in batch]

    def drain_failing(self, ids):
        failure = {"action": "fail", "permanent": True, "error": "x"}
        while messages := self.queue.claim_many(50):
            self.queue.settle([{"id": m["id"], **(failure if m["id"] in ids else {"action": "succeed"})} for m in messages])
            self.advance(0)

    def letters(self, count, error="Boom", key=None, **claim):
        self.queue.batch([{"payload": f'{{"{error}":1}}', **({"key": key} if key else {})}] * count)
        return [m["id"] for m in self.drain(error=error, **claim)]

    def redrive(self, **options):
        reply = self.client.post("/redrives", {"queue": "orders", "all": True, **self.defaults, **options})
        assert reply.status < 300, reply.json
        self.advance(0)
        return reply.json

    def job(self, *members, number=1):
        job = self.client.get(f"/redrives/{number}").json
        return tuple(job.get(member) for member in members)

    def resume(self):
        self.client.patch("/redrives/1", {"state": "running"})
        self.advance(0)

    def restart(self):
        self.client.close()
        self.client.server.restart(kill=True)
        self.advance(0)
