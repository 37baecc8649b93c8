"""Asks a released or the current server for the cause keys of traces."""
import contextlib

from lib.client import T0

from .storage import Plain


@contextlib.contextmanager
def connected(server):
    with server, contextlib.closing(Plain(server, now=T0)) as client:
        yield client


def keys_of(client, details):
    return [client.ask("GET", f"/messages/{client.kill('mail', 'x', detail=detail)}")["death"]["group"] for detail in details]
