"""Fills a release's server from a Kafka source, and reads the data back."""
import copy

from lib.kafka_source import spring
from lib.source_client import wait_for

STATUSES = ["not_returned", "sent", "sent", "sending", "sending", "dead"]  # also the keys of the records


def failed(topic, number, headers=()):
    return {"key": STATUSES[number % len(STATUSES)], "value": f"order {number}", "headers": [("tenant", "a"), *headers, *spring(topic, number)]}


def snapshot(source, ids):
    definition = source.call("GET", "/sources/orders")
    return {"definition": definition | {"status": {"state": definition["status"]["state"]}},
            "counts": source.call("GET", "/queues/orders")["counts"], "jobs": source.call("GET", "/redrives")["redrives"],
            "messages": [source.call("GET", f"/queues/orders/messages/{number}") for number in ids],
            "attempts": [source.call("GET", f"/queues/orders/messages/{number}/attempts") for number in ids]}


def fill(source, kafka, topic, dlt):
    """Leaves the source paused, with letters in STATUSES. Returns their ids, and that of the job which is still sending."""
    def redrive(key):
        return source.redrive(all=False, filter=f"key:{key}")["id"]

    kafka.produce(dlt, [failed(topic, number) for number in range(len(STATUSES))])
    source.add(observe_seconds=1)
    ids = [letter["id"] for letter in source.letters(len(STATUSES))]
    first = redrive("not_returned")
    wait_for(lambda: source.call("GET", f"/redrives/{first}")["state"] == "done")
    source.add(observe_seconds=3600)
    redrive("sent")
    wait_for(lambda: source.call("GET", f"/queues/orders/messages/{ids[2]}")["status"] == "sent" and source.status()["unsent"] == 0)
    source.call("POST", "/sources/orders/pause")
    job = redrive("sending")
    wait_for(lambda: source.status()["unsent"] == 2)
    return ids, job


def expected_today(commit, answers):
    """Release 0.3 counted unsent letters as sent, and cleared the error of a letter that it sent."""
    if commit != "d9e4408e":
        return answers
    expected = copy.deepcopy(answers)
    expected["jobs"][0] |= {"sent": 0, "unsent": 2}
    for message in expected["messages"][:-1]:
        del message["last_error"]
    return expected
