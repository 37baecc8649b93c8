"""Release 0.6 cannot read the alert `unhealthy` or the members `values` and `awaiting_approval`, so it must refuse a policy that has one."""
import pytest

from lib.client import Client
from lib.segments import segments
from lib.server import Server, StartFailed

from .checkpoints import SMALL_SEGMENTS, write_checkpoint
from .conftest import Released

pytestmark = pytest.mark.parametrize("release", ["21e1b961"], indirect=True)
FLAGS = (*SMALL_SEGMENTS, "--outbound", "off")


@pytest.mark.parametrize("members, has_checkpoint", [({"values": True}, False), ({"awaiting_approval": True}, True),
                                                     ({"kind": "unhealthy"}, False)])
def test_a_policy_is_refused_and_left_unchanged(release, tmp_path, members, has_checkpoint):
    with Server(tmp_path / "data", *FLAGS) as server:
        client = Client(server)
        client.queue("orders").put(alerts=[{"kind": "redrive_stopped", "url": "https://alerts.invalid/", **members}])
        if has_checkpoint:
            write_checkpoint(server, client)
    written = segments(server.data)
    with pytest.raises(StartFailed) as refusal:
        Released(release / "build/nixie", server.data, *FLAGS).start()
    assert refusal.value.code == 1 and "data directory" in refusal.value.stderr
    assert segments(server.data) == written
