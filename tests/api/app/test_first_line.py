"""The first line of the server's log names its version."""
import json

import pytest

from lib.server import Server, refused, run


def expected():
    build = json.loads(run("version", "--json").stdout)
    return f" INFO starting nixie version={build['version']} commit={build['commit']}"


def test_it_is_not_on_standard_output(tmp_path):
    with Server(tmp_path / "data") as server:
        assert server.stderr().splitlines()[0].endswith(expected())
        assert server.stdout.startswith(b"listening http ")


def test_a_log_of_only_errors_stays_empty(tmp_path):
    with Server(tmp_path / "data", "--log-level", "error") as server:
        assert server.stderr() == ""


@pytest.mark.parametrize("flags", [[], ["--cluster", "kafka://127.0.0.1:1/topic", "--node", "a"]], ids=["single", "cluster"])
def test_before_the_start_fails(tmp_path, flags):
    (tmp_path / "data").touch()
    _, _, log = refused(tmp_path / "data", *flags)
    assert log.splitlines()[0].endswith(expected()) and " ERROR data directory " in log
