"""The queue of lib.on_call with the alert `objective`, as a webhook and at PagerDuty."""
import json

from lib.on_call import ALERTS, OnCall

WEBHOOK = {"kind": "objective", "url": "http://127.0.0.1:1/"}
PAGERDUTY = {**ALERTS[0], "kind": "objective"}


class Pager(OnCall):
    def __init__(self, start, *flags, **policy):
        super().__init__(start, *flags, **{"alerts": [WEBHOOK, PAGERDUTY], **policy})

    def raised(self):
        queue = self.client.queue("nixie.alerts")
        return queue.all() if self.client.get(queue.path).status == 200 else []

    def documents(self, kind="objective"):
        """Of the webhook."""
        return [json.loads(m["payload"]) for m in self.raised() if "incident" not in m["headers"] and m["headers"]["kind"] == kind]

    def summaries(self):
        """Without their next steps."""
        return [document["summary"].partition(". Next: ")[0] for document in self.documents()]

    def at_pagerduty(self):
        """Whether each of PagerDuty's incidents is open, in their order."""
        is_open = {m["headers"]["incident"]: m["headers"]["action"] == "trigger" for m in self.raised() if "incident" in m["headers"]}
        return list(is_open.values())

    def incidents(self):
        return self.queue.info()["health"].get("incidents", [])

    def kinds(self):
        return [incident["kind"] for incident in self.incidents()]
