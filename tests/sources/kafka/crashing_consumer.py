"""A Kafka consumer that writes and commits in batches, with faults selected by faults.json in the working directory.

usage: crashing_consumer.py BROKERS TOPIC GROUP

The value of a record is its number. Each processed record is appended to the file "processed".
"""
import json
import os
import pathlib
import signal
import sys

from confluent_kafka import Consumer

brokers, topic, group = sys.argv[1:]
faults = json.loads(pathlib.Path("faults.json").read_text())
history = pathlib.Path("crashes")
history.touch()
crashes = history.read_text().split()
pathlib.Path("pid").write_text(str(os.getpid()))
is_trial = topic.startswith("nixie-trial-")
session = {"session.timeout.ms": 4000, "heartbeat.interval.ms": 200} if faults.get("abrupt") and not is_trial else {}
consumer = Consumer({"bootstrap.servers": brokers, "group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest",
                     "fetch.wait.max.ms": 20, "socket.nagle.disable": True, "log_level": 0, **session})


def crash(number, reason):
    if is_trial:
        history.write_text(" ".join([*crashes, str(number)]))
    elif not faults.get("abrupt"):
        consumer.close()  # saves the wait for its session to expire
    print(f"{reason}\n\tat handle()", file=sys.stderr, flush=True)
    if faults.get("abrupt"):
        signal.raise_signal(signal.SIGKILL)
    os._exit(3)


def handle(message, batch):
    number = int(message.value())
    assert (message.headers(), message.timestamp()[1]) == ([("ref", b"\xff"), ("ref", None)], 1000 + number)
    if number in faults.get("poison", []):
        if is_trial and len(crashes) == faults.get("hang_after"):
            pathlib.Path("hanging").touch()
            signal.pause()
        crash(number, f"cannot parse record {number}")
    if len(crashes) < faults.get("outage", 0):
        crash(number, "the database is down")
    if crashes.count(str(number)) < faults.get("unlucky", {}).get(str(number), 0):
        crash(number, "a random failure")
    if len(batch) > faults.get("batch_max", 500):
        crash(number, "out of memory")
    return f"{number}\n"


consumer.subscribe([topic])
uncommitted = 0
while True:
    batch = consumer.consume(1, 1)
    batch = [message for message in batch + consumer.consume(499, 0.03) if not message.error()]
    lines = [handle(message, batch) for message in batch]
    with open("processed", "a") as file:
        file.writelines(lines)
    uncommitted += len(batch)
    if uncommitted >= faults.get("commit_min", 1):
        consumer.commit(asynchronous=False)
        uncommitted = 0
