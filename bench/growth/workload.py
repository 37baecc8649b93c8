"""Payloads, keys and outcomes."""
import itertools
from collections.abc import Callable, Iterator
from typing import Any

Json = dict[str, Any]
Members = Callable[[int], Json]  # of the nth new message
Outcome = Callable[[Json], Json]  # the settlement of a claimed message
DAY = 86400
serial = itertools.count(1)


def batches(items: Any) -> Iterator[Any]:
    return (items[i:i + 500] for i in range(0, len(items), 500))


def payload() -> str:
    return f'{{"order": {next(serial)}, "card": "4000123412341234"}}'


def new_key(_: object) -> Json:
    return {"key": f"customer-{next(serial)}"}


def succeed(message: Json) -> Json:
    return {"action": "succeed"}


def fail(message: Json) -> Json:
    return {"action": "fail", "error_class": "TimeoutError", "error": "the database did not answer"}


def fail_for_a_day(message: Json) -> Json:
    return fail(message) | {"retry_after_seconds": DAY}


def die(message: Json) -> Json:
    return {"action": "fail", "error_class": "KeyError", "error": "no rate for this currency", "permanent": True}


def die_of_new_cause(message: Json) -> Json:
    name = str(next(serial)).translate(str.maketrans("0123456789", "ghjklmnpqr"))  # grouping ignores numbers
    return die(message) | {"error_class": name.title() + "Error"}
