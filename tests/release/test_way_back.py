"""The way back after an upgrade (docs/operations/upgrading.md): the copy from before; what a newer program wrote is refused, and left as it
is."""
import shutil

import pytest

from lib.client import Client
from lib.segments import segments
from lib.server import Server, StartFailed

from .conftest import Released


@pytest.mark.parametrize("release", ["0d395d0"], indirect=True)  # it predates record types that are written today
def test_the_way_back(release, tmp_path):
    program, data, before = release / "build/nixie", tmp_path / "data", tmp_path / "before"
    old = Released(program, data).start()
    Client(old).raw("POST", "/queues/q/messages", b'{"payload": "old"}', {"Content-Type": "application/json"})
    old.stop()
    shutil.copytree(data, before)
    with Server(data) as new:
        q = Client(new).queue("q")
        assert q.claim()["payload"] == "old"
        q.enqueue("new")
        q.pause()
        q.client.close()
    written = segments(data)
    with pytest.raises(StartFailed) as e:
        Released(program, data).start()
    assert e.value.code == 1 and "data directory" in e.value.stderr
    assert segments(data) == written
    shutil.rmtree(data)
    before.rename(data)
    with Released(program, data) as old:
        reply = Client(old).raw("POST", "/queues/q/claim", b"", {})
        assert reply.status == 200 and b'"payload":"old"' in reply.body, reply
