"""This version follows the server of an earlier release, whose own commands accept the folder."""
import subprocess

import pytest

from lib.follower import Follower
from lib.server import environment
from lib.storage import SMALL, compact_past, fill

from .conftest import Released, releases_since


@pytest.mark.parametrize("release", releases_since("d9e4408e"), indirect=True)
def test_a_released_server_is_followed(release, tmp_path):
    program, folder = release / "build/nixie", tmp_path / "backup"
    with Released(program, tmp_path / "data", *SMALL, test_clock=False) as server:
        url = f"http://127.0.0.1:{server.port}"
        with Follower(url, folder) as follower:
            follower.wait(lambda: (follower.manifest() or {}).get("audit_entry"))
            fill(server, "q", 300)
            compact_past(server, 2)
            follower.catch_up(server)
            assert follower.stderr().count("too old to show the lag") == 1
        for arguments in ["restore", folder], ["backup", folder, "--server", url]:
            done = subprocess.run([program, *arguments], env=environment(), capture_output=True, text=True)
            assert done.returncode == 0, done
