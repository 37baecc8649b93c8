"""Backups with an upload work between this version and the releases, which do not record uploads."""
# ruff: noqa: F811
import json
import subprocess

import pytest
from cluster.conftest import broker, kafka_cache  # noqa: F401

from lib.client import Client
from lib.cluster import ClusterClient, wait_until
from lib.observe import metric
from lib.server import NIXIE, Server, environment

from .cluster_data import flags, program, topic, wait_until_leading  # noqa: F401
from .conftest import Released, releases_since

pytestmark = pytest.mark.parametrize("release", releases_since("1c7c6cb1"), indirect=True)


def backup(program, server, *args):
    command = [program, "backup", "--quiet", *args, "--server", f"127.0.0.1:{server.port}"]
    done = subprocess.run(command, env=environment(), capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, ""), done


def is_recorded(folder):
    return json.loads((folder / "backup.json").read_text())["audit_entry"] > 0


def test_a_released_server_counts_an_uploaded_backup(program, tmp_path):
    with Released(program, tmp_path / "data", test_clock=False) as server:
        backup(NIXIE, server, tmp_path / "copy", "--then", "exit 0")
        assert is_recorded(tmp_path / "copy") and metric(Client(server), "nixie_backup_timestamp_seconds") > 0


@pytest.mark.parametrize("followers", [[], ["unnamed"], [str(i) * 72 for i in range(8)]], ids=len)
def test_a_release_reads_a_log_that_expects_an_upload(program, tmp_path, followers):
    with Server(tmp_path / "data") as server:
        client = Client(server)
        log = client.get("/backup").json
        report = {"log_id": log["log_id"], "at_ms": log["at_ms"], "backup_id": "1" * 16}
        assert client.post("/backup", {"log_id": log["log_id"], "at_ms": 0, "upload": "u" * 72}).status == 200
        for members in [{"follow": True, "follower": name} for name in followers] + [{"upload": "u" * 72}]:
            assert client.post("/backup", report | members).status == 200
        backup(program, server, tmp_path / "copy", "--then", "exit 0")
        assert is_recorded(tmp_path / "copy")
    with Released(program, tmp_path / "data") as server:
        assert [follower["name"] for follower in Client(server).get("/backup").json["followers"]] == followers


def test_a_released_node_takes_over_during_an_upload(program, topic, tmp_path):
    with Server(tmp_path / "a", *flags(topic, "a")) as leader:
        wait_until_leading(leader)
        with Released(program, tmp_path / "b", *flags(topic, "b")) as standby:
            command = [NIXIE, "backup", tmp_path / "copy", "--then", f"touch {tmp_path}/started; cat", "--server", f"127.0.0.1:{standby.port}"]
            assert ClusterClient(standby).get("/backup").status == 200
            with subprocess.Popen(command, env=environment(), stdin=subprocess.PIPE) as job:
                wait_until((tmp_path / "started").exists, "the upload begins")
                leader.stop()
                wait_until_leading(standby)
                assert ClusterClient(standby).get("/backup").status == 200
            assert job.returncode == 0 and is_recorded(tmp_path / "copy")
