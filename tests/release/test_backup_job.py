"""Upgrading the server does not break the backup job: while only the features of a release are used, its `nixie backup` verifies the log.

The workload is the one that writes the release's stored data, so adding a release also extends these tests.
"""
import json
import subprocess

import pytest
from cluster.conftest import broker, kafka_cache  # noqa: F401

from lib.client import at
from lib.kafka_client import shared_broker
from lib.server import NIXIE, Server, environment
from lib.source_client import SourceClient, wait_for
from lib.storage import SMALL, compact_past

from . import source_data
from .checkpoints import SMALL_SEGMENTS
from .cluster_data import flags, program, snapshot, topic, wait_until_leading  # noqa: F401
from .conftest import Released, releases_since
from .generate_stored_data import fill, fill_with_outcomes, fill_with_retention, fill_with_temporary_queues
from .storage import Plain, differences, fill_over_amqp, fill_over_http
from .stored_data import NOW, OFFLINE, queue_answers

pytestmark = pytest.mark.parametrize("release", releases_since("22a81d51"), indirect=True)


@pytest.fixture
def back_up(program, tmp_path):  # noqa: F811
    """Runs the release's job, and returns a data directory that the given program has restored from its folder."""
    def run(*command):
        done = subprocess.run(command, env=environment(), capture_output=True, text=True)
        assert done.returncode == 0 and "warning" not in done.stderr, done

    def back_up(server, restore_with=NIXIE):
        folder = tmp_path / "backup"
        run(program, "backup", folder, "--keep", "2", "--server", f"127.0.0.1:{server.port}")
        assert json.loads((folder / "backup.json").read_text())["audit_entry"] > 0  # only a verified backup is recorded
        restored = tmp_path / f"restored-{len(list(tmp_path.glob('restored-*')))}"
        run(restore_with, "restore", folder, restored)
        return restored
    return back_up


def assert_restores_whole(release, server, project, restored):
    expected = queue_answers(release.name, server, project)
    with Server(restored, *OFFLINE, amqp="127.0.0.1:0") as copy:
        actual = queue_answers(release.name, copy, project)
    expected["audit"] = {number: entry for number, entry in expected["audit"].items() if entry["action"] != "backup"}
    assert list(differences(expected, actual)) == []


@pytest.mark.parametrize("writer", ["the release", "this version"])
def test_before_and_after_a_crash_and_compaction(release, program, writer, back_up, tmp_path):  # noqa: F811
    with Released(program if writer == "the release" else NIXIE, tmp_path / "data", *OFFLINE, amqp="127.0.0.1:0") as server:
        project = fill(release.name, server, Plain(server, now=at(0)))["project"]
        back_up(server)
        server.kill()
    with Server(server.data, *SMALL, "--outbound", "off", amqp="127.0.0.1:0") as server:
        client = Plain(server, now=NOW)
        client.kill("latest", "after the restart")
        assert_restores_whole(release, server, project, back_up(server))
        compact_past(server, client.ask("GET", "/backup")["last_segment"])
        client.ask("DELETE", "/queues/churn")
        assert_restores_whole(release, server, project, back_up(server, restore_with=program))
        client.now = at(30 * 86400)  # leases, times to live and retentions end
        client.ask("GET", "/queues")
        back_up(server)


def test_a_source(release, back_up, tmp_path):
    with shared_broker() as kafka, Server(tmp_path / "data", *SMALL_SEGMENTS, test_clock=False) as server:
        work, dlt = kafka.create_topic(), kafka.create_topic()
        source = SourceClient(server, url=kafka.url, dead=[dlt], allow=[work], options={"refresh-ms": "500"})
        kafka.produce(dlt, [source_data.failed(work, number) for number in range(len(source_data.STATUSES))])
        source.add(observe_seconds=3600)  # without a consumer, the end of the observation would need format 5
        ids = [letter["id"] for letter in source.letters(len(source_data.STATUSES))]
        source.redrive(all=False, filter="key:sent")
        wait_for(lambda: source.call("GET", f"/queues/orders/messages/{ids[2]}")["status"] == "sent" and source.status()["unsent"] == 0)
        source.call("POST", "/sources/orders/pause")
        source.redrive(all=False, filter="key:sending")
        wait_for(lambda: source.status()["unsent"] == 2)
        expected = source_data.snapshot(source, ids)
        with Server(back_up(server), *SMALL_SEGMENTS, test_clock=False) as copy:
            assert list(differences(expected, source_data.snapshot(SourceClient(copy), ids))) == []


def test_a_cluster(release, topic, back_up, tmp_path):  # noqa: F811
    with Server(tmp_path / "a", *flags(topic, "a"), amqp="127.0.0.1:0") as leader:
        wait_until_leading(leader)
        client = Plain(leader, now=at(0))
        for step in fill_over_http, fill_with_retention, fill_with_outcomes:
            step(client)
        fill_over_amqp(leader.amqp_port)
        fill_with_temporary_queues(leader)
        back_up(leader)
        leader.kill()
    with Server(tmp_path / "b", *flags(topic, "b")) as successor:
        wait_until_leading(successor)
        expected = snapshot(successor)
        del expected["/audit?limit=1000"]
        with Server(back_up(successor)) as copy:
            assert list(differences(expected, snapshot(copy))) == []
