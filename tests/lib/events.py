"""Reads GET /events."""
import json


def read_events(stream, kinds):
    """The data of the first event of each kind."""
    found, kind = {}, None
    while set(found) != kinds:
        line = stream.readline().decode()
        assert line
        name, _, value = line.strip().partition(": ")
        if name == "event":
            kind = value
        elif name == "data" and kind in kinds:
            found.setdefault(kind, json.loads(value))
    return found
