"""A credential provider abandons a name lookup that hangs. That must neither block the server nor leak."""
import contextlib
import pathlib
import types

from lib.collector import Collector
from lib.observe import eventually
from lib.preload import preload
from lib.server import Server

OPTIONS = {"auth": "oauth2", "oauth2-token-url": "https://hung.test/token", "oauth2-client-id": "nixie", "oauth2-client-secret": "client"}


def resources(server):
    """The numbers of lookup threads and of Unix sockets, through which libcurl's threads report their result."""
    process, threads, sockets = pathlib.Path(f"/proc/{server.process.pid}"), 0, 0
    unix = {f"socket:[{line.split()[6]}]" for line in (process / "net/unix").read_text().splitlines()}
    for task in (process / "task").iterdir():
        with contextlib.suppress(OSError):
            threads += (task / "comm").read_text() == "hung-lookup\n"
    for descriptor in (process / "fd").iterdir():
        with contextlib.suppress(OSError):
            sockets += str(descriptor.readlink()) in unix
    return threads, sockets


def test_an_abandoned_lookup_cleans_up_when_it_ends(start, tmp_path):
    marker = tmp_path / "lookup"
    env = {**preload("hung_resolver"), "HUNG_LOOKUP": str(marker)}
    with Server(tmp_path / "broker", amqp="127.0.0.1:0") as amqp:
        broker = types.SimpleNamespace(url=f"amqp://127.0.0.1:{amqp.amqp_port}", dlq="dlq", options=OPTIONS, secrets={"client": "a-dummy"})
        nixie = Collector(lambda *flags, **options: start(*flags, env=env, **options), tmp_path, broker)
        before = resources(nixie.server)
        assert "timed out" in nixie.refusal()
        nixie.call("GET", "/queues")
        assert resources(nixie.server)[0] > 0
        eventually(lambda: marker.unlink(missing_ok=True) or resources(nixie.server) == before)
