"""A release's source continues with the current program: its definition and positions, and a redrive in every stage. Needs Kafka."""
from lib.kafka_client import KafkaClient
from lib.server import Server
from lib.source_client import SourceClient, wait_for

from .archives import unpack
from .checkpoints import SMALL_SEGMENTS
from .source_data import STATUSES, failed
from .storage import Plain
from .stored_data import SINCE_0_3, opened, starts
from .topics import load_topic


@starts(SINCE_0_3)
def test_a_source_and_its_redrives_continue(commit, start_from, broker, tmp_path):
    answers, kafka = unpack(f"source/{commit}", tmp_path), KafkaClient(broker.bootstrap)
    definition, ids, now = answers["source"]["definition"], answers["source arguments"]["ids"], answers["source arguments"]["now"]
    [topic], [dlt] = definition["allow"], definition["dead"]
    for name in topic, dlt:
        if name in kafka.topics():
            kafka.delete_topic(name)
        load_topic(broker, tmp_path / name, name)
    with opened(tmp_path / "source", start_from, now=now) as server:
        source = SourceClient(server, url=kafka.url, dead=[dlt], allow=[topic], options={"refresh-ms": "500"})
        source.add("?probe=false", observe_seconds=3600)  # the broker has another port than it had then

    with Server(server.data, *SMALL_SEGMENTS) as source.server:
        Plain(source.server, now=now).ask("GET", "/queues")  # sets the clock
        sent, = [record for record in kafka.records(topic) if record.value() == b"order 1"]
        mark = [header for header in sent.headers() if header[0] == "nixie-redrive"]
        kafka.produce(dlt, [failed(topic, 1, mark), failed(topic, 100)])
        source.call("POST", "/sources/orders/resume")

        again, untouched, new = source.letters(3)
        assert (again["id"], again["redrive_count"], untouched["id"], new["payload"]) == (ids[1], 1, ids[5], "order 100")
        assert source.status()["collected"] == 2, "reading continues from the stored position"
        wait_for(lambda: source.status()["sent"] == 2)
        assert source.call("GET", f"/redrives/{answers['sending job']}")["sent"] == 2
        source.redrive(all=False, filter=f"id:{ids[5]}")
        wait_for(lambda: source.status()["sent"] == 3)
        source.call("POST", f"/queues/orders/messages/{ids[0]}/replay", {})
        wait_for(lambda: source.status()["sent"] == 4)
        assert [(r.key(), r.value(), sorted(dict(r.headers()))) for r in kafka.records(topic)] == [
            (key.encode(), b"order %d" % n, ["nixie-redrive", "tenant"]) for n, key in [*enumerate(STATUSES), (0, STATUSES[0])]]
