"""A data directory in which release 0.2 has used up its reserve can be emptied without more space."""
import shutil

import pytest

from lib.full_disk import Backlog, eventually
from lib.server import Server

from .archives import unpack
from .special_data import FULL_DISK


@pytest.mark.parametrize("remedy", ["consume", "delete"])
@pytest.mark.parametrize("bound", FULL_DISK)
def test_an_exhausted_reserve_is_restored(mount_disk, tmp_path, bound, remedy):
    accepted = unpack("special/exhausted_reserve", tmp_path, bound)[bound]
    data = shutil.copytree(tmp_path / bound, (tmp_path if bound == "setting" else mount_disk(8)) / "data")
    with Server(data, *FULL_DISK[bound], test_clock=False, log=tmp_path / "log") as server:
        backlog = Backlog(server)
        assert backlog.count("pending", "processing") == accepted and backlog.call("POST", "/messages", {"payload": "x"}) is None
        if remedy == "consume":
            backlog.drain()
        else:
            eventually(lambda: backlog.call("DELETE", "?discard=true"))
        backlog.wait_for_room()
