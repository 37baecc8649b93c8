"""A release's source continues with the current program: its definition and positions, and a redrive in every stage."""
import pytest

from lib.client import Client
from lib.kafka_client import shared_broker
from lib.source_client import SourceClient, wait_for

from .checkpoints import SMALL_SEGMENTS, either_start, upgraded, write_checkpoint
from .conftest import Released, releases_since
from .source_data import STATUSES, expected_today, failed, fill, snapshot
from .storage import differences

pytestmark = [pytest.mark.parametrize("release", releases_since("d9e4408e"), indirect=True), either_start]


@pytest.fixture(scope="module")
def kafka():
    with shared_broker() as client:
        yield client


def test_a_source_and_its_redrives_continue(release, kafka, tmp_path, uses_checkpoint):
    topic, dlt = kafka.create_topic(), kafka.create_topic()
    with Released(release / "build/nixie", tmp_path / "old", *SMALL_SEGMENTS, test_clock=False) as old:
        source = SourceClient(old, url=kafka.url, dead=[dlt], allow=[topic], options={"refresh-ms": "500"})
        ids, job = fill(source, kafka, topic, dlt)
        write_checkpoint(old, Client(old))
        expected = snapshot(source, ids)
        old.kill()
    assert [m["status"] for m in expected["messages"]] == STATUSES

    with upgraded(old, tmp_path, uses_checkpoint) as source.server:
        assert list(differences(expected_today(release.name, expected), snapshot(source, ids))) == []
        sent, = [record for record in kafka.records(topic) if record.value() == b"order 1"]
        mark = [header for header in sent.headers() if header[0] == "nixie-redrive"]
        kafka.produce(dlt, [failed(topic, 1, mark), failed(topic, 100)])
        source.call("POST", "/sources/orders/resume")

        again, untouched, new = source.letters(3)
        assert (again["id"], again["redrive_count"], untouched["id"], new["payload"]) == (ids[1], 1, ids[5], "order 100")
        assert source.status()["collected"] == 2, "reading continues from the stored position"
        wait_for(lambda: source.status()["sent"] == 2)
        assert source.call("GET", f"/redrives/{job}")["sent"] == 2
        source.redrive(all=False, filter=f"id:{ids[5]}")
        wait_for(lambda: source.status()["sent"] == 3)
        source.call("POST", f"/queues/orders/messages/{ids[0]}/replay", {})
        wait_for(lambda: source.status()["sent"] == 4)
        assert [(r.key(), r.value(), sorted(dict(r.headers()))) for r in kafka.records(topic)] == [
            (key.encode(), b"order %d" % n, ["nixie-redrive", "tenant"]) for n, key in [*enumerate(STATUSES), (0, STATUSES[0])]]
