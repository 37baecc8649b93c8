"""A data directory in which a released server has used up its reserve can be emptied without more space."""
import pytest

from lib.full_disk import TRACE, Backlog, eventually
from lib.server import Server

from .conftest import Released


@pytest.mark.parametrize("release", ["5a42c74"], indirect=True)
@pytest.mark.parametrize("remedy", ["consume", "delete"])
@pytest.mark.parametrize("bound", ["setting", "file system"])
def test_an_exhausted_reserve_is_restored(release, mount_disk, tmp_path, bound, remedy):
    data = (tmp_path if bound == "setting" else mount_disk(8)) / "data"
    flags = ["--segment-bytes", "1M", "--payload-max", "64K", "--data-max-bytes", "8M" if bound == "setting" else "0"]
    options = {"test_clock": False, "log": tmp_path / "log"}
    with Released(release / "build/nixie", data, *flags, **options) as old:
        backlog = Backlog(old)
        accepted = backlog.fill()
        while backlog.work("fail", count=20, lease_seconds=1, detail=TRACE, retry_after_seconds=2):
            pass
        while backlog.call("POST", "/claim", {"count": 20, "lease_seconds": 1}):
            pass
    with Server(data, *flags, **options) as new:
        backlog = Backlog(new)
        assert backlog.count("pending", "processing") == accepted
        if remedy == "consume":
            backlog.drain()
        else:
            eventually(lambda: backlog.call("DELETE", "?discard=true"))
        backlog.wait_for_room()
