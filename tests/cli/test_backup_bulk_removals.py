"""A follower saves an undo point before cancellations, discards and policy changes that remove messages."""
import json

from lib.client import T0, Client, at
from lib.follower import Follower
from lib.observe import eventually
from lib.server import run
from lib.storage import SMALL, fill, server_env


def test_each_bulk_removal_has_an_undo_point(start, tmp_path):
    server = start(*SMALL)
    client = Client(server)
    mistakes = {
        "cancellation of a": ("cancel", "a", "--all", "--yes"),
        "discard of b": ("discard", "b", "--all", "--why", "test", "--yes"),
        "policy change of c": ("queues", "c", "--set", "retention.dead_seconds=14"),
        "policy change of d": ("policy", "put", "d", "^d$", '{"max-length": 1}'),
    }
    for name in "abcd":
        queue = client.queue(name)
        queue.put(now=T0, protocols={"amqp": {"arguments": {}}})
        fill(server, name, 5)
        for message in queue.claim_many(5) if name in "bc" else []:
            queue.fail(message, permanent=True)
    client.get("/queues", now=at(600))
    with Follower(f"http://127.0.0.1:{server.port}", tmp_path / "backup", "--keep", 2) as follower:
        eventually(lambda: (follower.manifest() or {}).get("audit_entry"))
        harmless = ("queues", "b", "--set", "retention.dead_seconds=14d")
        for command in harmless, *mistakes.values(), ("queues", "b", "--delete"):
            run(*command, *["--yes"] * ("--yes" not in command), env=server_env(server)).check_returncode()
        follower.catch_up(server)
    listed = map(json.loads, run("backup", follower.folder, "--list").stdout.splitlines())
    points = {item["before"]: item["path"] for item in listed if "before" in item}
    assert set(points) == {*mistakes, "deletion of b"}
    for name, mistake in zip("abcd", mistakes, strict=True):
        assert run("export", name, "--from", points[mistake]).stdout.count(f'"{name}-') == 5
