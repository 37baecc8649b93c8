"""Named HTTP workers on a test clock, which work in turn once a second."""
import collections


def is_good(_worker, message):
    return not message["payload"].startswith("bad")


class Crew:
    """`succeeds(worker, message)` decides each attempt, which takes one second. A name may end in a version, as in "a@2"."""

    def __init__(self, world, queue, *names, slots=2, succeeds=is_good):
        self.world, self.queue, self.names, self.slots, self.succeeds = world, queue, list(names), slots, succeeds
        self.held = collections.defaultdict(list)
        self.error_classes = {}  # by payload
        self.attempts = []  # (second, worker, message, whether it succeeded)

    def step(self, name, claims=True):
        results = [(message, self.succeeds(name, message)) for message in self.held[name]]
        self.attempts += [(self.world.seconds, name, *result) for result in results]
        items = [{"id": message["id"], "lease": message["lease"], "action": "succeed"} if is_success else
                 {"id": message["id"], "lease": message["lease"], "action": "fail", "error": "failed",
                  "error_class": self.error_classes.get(message["payload"], "Boom")}
                 for message, is_success in results]
        worker, _, version = name.partition("@")
        claim = {"count": self.slots, "worker": worker, **({"worker_version": version} if version else {})}
        self.held[name] = self.queue.settle(items, **({"claim": claim} if claims else {})).get("messages", [])

    def rest(self, seconds):
        """Settles first, so that no lease expires."""
        for name in self.names:
            if self.held[name]:
                self.step(name, claims=False)
        self.world.wait(seconds)

    def work(self, seconds, *traffic):
        """Enqueues `traffic`, which are payloads or whole messages, every second."""
        for _ in range(seconds):
            self.world.wait(1)
            if traffic:
                self.queue.batch([item if isinstance(item, dict) else {"payload": item} for item in traffic])
            self.names.append(self.names.pop(0))
            for name in self.names:
                self.step(name)

    def attempts_of(self, worker=None, payload=None, since=0):
        return [message for at, name, message, _ in self.attempts
                if at > since and worker in (None, name) and payload in (None, message["payload"])]
