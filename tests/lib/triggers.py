"""Workloads in which one property of a message triggers a bug."""
import json


def bug(error="boom", line="handle(message)"):
    return {"error_class": "ValueError", "error": error,
            "detail": f'Traceback (most recent call last):\n  File "/app/shop.py", line 7, in work\n    {line}\nValueError: {error}\n'}


def work(queue, traffic, **claim):
    """`traffic` has a payload, headers and a failure, which may be false, for each message."""
    queue.batch([{"payload": json.dumps(payload), "headers": headers} for payload, headers, _ in traffic])
    queue.settle([{"id": m["id"], **({"action": "fail", "permanent": True, **failure} if failure else {"action": "succeed"})}
                  for m, (_, _, failure) in zip(queue.claim_many(len(traffic), **claim), traffic, strict=True)])


def word(rng, length=None):
    return "".join(rng.choices("abcdefgh", k=length or rng.randrange(3, 20)))


SHAPES = {
    "has at least 30 characters": (word, lambda rng: word(rng, rng.randrange(30, 33))),
    "has at least 300 characters": (word, lambda rng: word(rng, 300)),
    "has at least 4 items": (lambda rng: [1] * rng.randrange(1, 4), lambda rng: [1] * rng.randrange(4, 6)),
    "contains non-ASCII characters": (word, lambda rng: word(rng) + "é"),
    "contains emoji or other 4-byte characters": (lambda rng: word(rng) + "€", lambda rng: word(rng) + "🙂"),
    "contains a line break": (word, lambda rng: f"a\n{word(rng)}"),
    "begins or ends with whitespace": (word, lambda rng: word(rng) + " "),
    "is not an ISO 8601 date": (lambda rng: f"2026-05-{rng.randrange(10, 30)}", lambda rng: f"{rng.randrange(10, 30)}-05-2026"),
    "is not a numeric string": (lambda rng: str(rng.random()), lambda rng: str(rng.random()).replace(".", ",")),
    "has a fractional part": (lambda rng: rng.randrange(100), lambda rng: rng.randrange(100) + 0.5),
    "has more than two decimal places": (lambda rng: f"{rng.uniform(1, 900):.2f}", lambda rng: f"{rng.uniform(1, 90):.3f}"),
    "is not a valid JSON document": (lambda rng: json.dumps({"name": word(rng)}), lambda rng: str({"name": word(rng)})),
    'contains "+"': (lambda rng: f"{word(rng)}@a.example", lambda rng: f"{word(rng)}+x@a.example"),
    'begins with "http:"': (lambda rng: f"https://{word(rng)}", lambda rng: f"http://{word(rng)}"),
    'ends with ".heic"': (lambda rng: word(rng) + ".jpeg", lambda rng: word(rng) + ".heic"),
    "is formatted like": (lambda rng: f"{word(rng)}-{rng.randrange(99)}", lambda rng: f"{rng.randrange(99)}-{word(rng)}"),
    "has an unusual value such as": (lambda rng: rng.choice(["eur", "usd"]), lambda rng: word(rng, 3)),
}
