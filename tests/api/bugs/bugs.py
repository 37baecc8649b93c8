import json
import sqlite3
import sys

import requests

bug, n = sys.argv[1], int(sys.argv[2])
USER = ["alice", "bob", "carol", "dmitri"][n]


def total(order):
    return [order[field] for field in ("currency", "amount")]


def validate(order):
    if order["amount"] < 0:
        raise ValueError(f"amount {order['amount']} is below the minimum")
    raise ValueError(f"{order['owner']} may only order on weekdays")


def fetch(status, reason):
    reply = requests.Response()
    reply.status_code, reply.reason, reply.url = status, reason, f"https://shop.example/orders/{17 ** n}"
    reply.raise_for_status()


def save(email):
    db = sqlite3.connect(":memory:")
    db.execute("create table users (email text not null unique)")
    db.executemany("insert into users values (?)", [(email,), (email,)])


def job(step):
    try:
        step()
    except Exception:
        raise RuntimeError("job failed")  # noqa: B904


def depth(node):
    return depth(node) + 1


{
    "no_currency": lambda: total({"amount": n}),
    "no_amount": lambda: total({"currency": "EUR"}),
    "negative": lambda: validate({"amount": -1.5 - 10 ** n}),
    "weekday": lambda: validate({"amount": 1, "owner": USER}),
    "http_404": lambda: fetch(404, "Not Found"),
    "http_503": lambda: fetch(503, "Service Unavailable"),
    "unique": lambda: save(f"{USER}@example.com"),
    "not_null": lambda: save(None),
    "wrapped_json": lambda: job(lambda: json.loads(" " * n + "<html>")),
    "wrapped_number": lambda: job(lambda: int(["", "n/a", "1,5", "twelve"][n])),
    "recursion": lambda: depth(n),
}[bug]()
