"""The first line of the server's log names its version."""
import json

import pytest

from lib.server import Server, refused, run


def expected():
    build = json.loads(run("version", "--json").stdout)
    return f" INFO starting nixie version={build['version']} commit={build['commit']}"


@pytest.mark.parametrize("level", ["error", "info"])
def test_at_any_log_level(tmp_path, level):
    with Server(tmp_path / "data", "--log-level", level) as server:
        assert server.stderr().splitlines()[0].endswith(expected())
        assert server.stdout.startswith(b"listening http ")


@pytest.mark.parametrize("flags", [[], ["--cluster", "kafka://127.0.0.1:1/topic", "--node", "a"]], ids=["single", "cluster"])
def test_before_the_start_fails(tmp_path, flags):
    (tmp_path / "data").touch()
    _, _, log = refused(tmp_path / "data", *flags)
    assert log.splitlines()[0].endswith(expected()) and " ERROR data directory " in log
