"""An application's database with an outbox table, and the source `shop` that reads it."""
import contextlib
import itertools
import json
import re

import psycopg

from lib.client import Client
from lib.observe import eventually
from lib.server import ROOT

PASSWORD = "it's a \\ secret"
numbers = itertools.count()


def table_sql():
    """The statements of the manual."""
    return re.search(r"```sql\n(CREATE TABLE.*?)```", (ROOT / "docs/sources/outbox.md").read_text(), re.S)[1]


class Database:
    """A new database. The role `nixie` has only the permissions that the manual grants."""

    def __init__(self, postgres, options=""):
        self.postgres, self.name = postgres, f"shop{next(numbers)}"
        if not postgres.query("SELECT 1 FROM pg_roles WHERE rolname = 'nixie'"):
            postgres.query(f"CREATE ROLE nixie LOGIN PASSWORD $${PASSWORD}$$")
        postgres.query(f"CREATE DATABASE {self.name} {options}")
        self.execute(table_sql())

    def url(self, query="", port=None, host="127.0.0.1"):
        return f"postgres://nixie@{host}:{port or self.postgres.port}/{self.name}{query}"

    def connect(self, **options):
        return psycopg.connect(host=self.postgres.host, port=self.postgres.port, user="postgres", dbname=self.name,
                               client_encoding="UTF8", **options)

    def execute(self, sql, *values):
        """Returns the first value of the result, if there is one."""
        with self.connect() as connection:
            cursor = connection.execute(sql, values or None)
            return cursor.fetchone()[0] if cursor.description else None

    def insert(self, message, queue="orders", age=0):
        """Returns the row's uuid. A text is inserted as it is."""
        return str(self.execute("INSERT INTO nixie_outbox (queue, message, created_at) VALUES (%s, %s, now() - %s * interval '1 s') "
                                "RETURNING uuid", queue, message if isinstance(message, str) else json.dumps(message), age))

    def insert_numbered(self, count, queue="orders", first=0):
        self.execute("INSERT INTO nixie_outbox (queue, message) SELECT %s, json_build_object('payload', n::text) "
                     "FROM generate_series(%s::int, %s::int) n", queue, first, first + count - 1)

    def count(self):
        return self.execute("SELECT count(*) FROM nixie_outbox")

    def wait_until_empty(self):
        eventually(lambda: self.count() == 0, 120)


def write_secrets(folder, **files):
    """Returns the server's options for a folder with the password and further secrets."""
    folder.mkdir(exist_ok=True)
    for name, text in {"password": PASSWORD, **files}.items():
        (folder / name).write_text(text)
    return "--secrets-dir", folder


class Shop:
    """Each request has its own connection, so the server may restart."""

    def __init__(self, server, database, token=None):
        self.server, self.database, self.token = server, database, token

    @property
    def client(self):
        return Client(self.server, token=self.token)

    def queue(self, name="orders"):
        return self.client.queue(name)

    def put(self, name="shop", query="", **members):
        definition = {"url": self.database.url(), "outbox": "nixie_outbox", "allow": ["orders*"], "options": {"password": "password"}}
        with contextlib.closing(self.client) as client:
            return client.put(f"/sources/{name}{query}", {**definition, **members})

    def add(self, **members):
        reply = self.put(**members)
        assert reply.status < 300, reply
        return reply.json

    def status(self):
        with contextlib.closing(self.client) as client:
            return client.get("/sources/shop").json["status"]

    def wait(self, **members):
        eventually(lambda: members.items() <= self.status().items())
        return self.status()

    def payloads(self, queue="orders"):
        return [message["payload"] for message in self.queue(queue).all()]

    def letter(self, message, queue="orders", **more):
        """Inserts a bad row, and returns its dead letter."""
        uuid = self.database.insert(message, queue, **more)
        self.database.wait_until_empty()
        [letter] = [letter for letter in self.queue("shop").letters() if letter["source"]["offset"] == uuid]
        return letter

    def redrive(self, **members):
        """Returns the job, once it has sent or skipped every letter."""
        reply = self.client.post("/redrives", {"queue": "shop", "all": True, "sample": 0, **members})
        assert reply.status == 202, reply
        path = reply.headers["Location"]
        eventually(lambda: not (job := self.client.get(path).json)["selecting"] and job["remaining"] == 0)
        return self.client.get(path).json
