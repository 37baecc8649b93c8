"""Writes the data directory of a server with an outbox. Needs PostgreSQL."""
import time

from lib import postgres
from lib.client import FORM, Client
from lib.kafka import free_ports
from lib.outbox import Database, Shop, write_secrets

from .checkpoints import SMALL_SEGMENTS, write_checkpoint
from .conftest import Released


def write(program, folder):
    """Returns the time just after the last row."""
    flags = *SMALL_SEGMENTS, *write_secrets(folder / "secrets")
    with postgres.running(free_ports(1)[0]) as database, Released(program, folder / "outbox", *flags, test_clock=False) as server:
        shop = Shop(server, Database(database))
        shop.add()
        shop.database.insert({"payload": "before the checkpoint", "key": "k", "headers": {"h": 1}})
        shop.letter("not a message")
        write_checkpoint(server, Client(server))
        shop.database.insert({"payload": "after the checkpoint", "delay_seconds": 3600})
        shop.letter({"payload": "x"}, queue="not.allowed")
        server.kill()
    return time.strftime(FORM, time.gmtime(time.time() + 1))
