"""Named tokens for tests, and the roles that docs/operations/security.md promises for each action."""
import itertools

from lib.client import Client

SERVER_TOKEN = "the-server-token"
GUEST = "--amqp-user", "guest:guest"  # for AMQP clients with their default login, on a server with a token
ROLES = ["monitor", "read", "produce", "consume", "operate", "admin"]
ALLOWED = {
    "inspect": set(ROLES),
    "monitor": {"monitor", "read", "operate", "admin"},
    "read": {"read", "operate", "admin"},
    "track": {"read", "operate", "admin"},
    "cancel": {"operate", "admin"},
    "produce": {"produce", "admin"},
    "consume": {"consume", "admin"},
    "report": {"consume", "admin"},
    "declare": {"produce", "consume", "admin"},
    "operate": {"operate", "admin"},
    "admin": {"admin"},
}
numbers = itertools.count()


def administrator(start, *flags, now=None, **options):
    """Starts a server with a server token, which the creation of named tokens requires, and returns a client that uses it."""
    return Client(start("--token", SERVER_TOKEN, *flags, **options), now=now, token=SERVER_TOKEN)


def grant(admin, *roles, **fields):
    """Creates a token and returns a client that uses it. The client's `name` is the token's."""
    reply = admin.post("/tokens", {"name": f"token-{next(numbers)}", "roles": roles, **fields})
    assert reply.status == 201, reply
    client = Client(admin.server, now=admin.now, token=reply.json["token"])
    client.name = reply.json["name"]
    return client


def revoke(admin, client):
    assert admin.delete(f"/tokens/{client.name}").status == 204
