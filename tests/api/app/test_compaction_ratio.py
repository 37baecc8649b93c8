"""compaction-ratio trades disk space for fewer copies, and the doctor proposes it."""
import pytest

from lib.client import Client
from lib.observe import eventually, findings, metric, reload
from lib.server import refused
from lib.storage import SMALL, fill

SEGMENT = 256 * 1024


def churn(client: Client, megabytes: int) -> None:
    queue = client.queue("churn")
    queue.put(retention={"succeeded_seconds": 0})
    for _ in range(megabytes * 20):
        queue.enqueue("x" * 50_000)
        queue.succeed(queue.claim())


def ratio(client: Client) -> float:
    return metric(client, "nixie_log_bytes") / metric(client, "nixie_log_live_bytes")


def test_the_log_grows_to_the_ratio_and_a_reload_shrinks_it(start, tmp_path):
    config = tmp_path / "nixie.conf"
    config.write_text("compaction-ratio = 6\n")
    server = start(*SMALL, "--config", str(config), test_clock=False)
    client = Client(server)
    fill(server, "old", 1000)
    churn(client, 4)
    assert ratio(client) > 4 and metric(client, "nixie_log_cleaned_bytes_total") == 0
    churn(client, 12)
    eventually(lambda: 5 < ratio(client) <= 6)
    assert 0 < metric(client, "nixie_log_cleaned_bytes_total") < metric(client, "nixie_log_written_bytes_total") / 4
    config.write_text("")
    assert "require a restart" not in reload(server)
    eventually(lambda: ratio(client) <= 2)


def test_a_disk_that_fills_is_compacted_whatever_the_ratio(start):
    server = start(*SMALL, "--compaction-ratio", "100", "--data-max-bytes", "8M", test_clock=False)
    client = Client(server)
    fill(server, "old", 1000)
    churn(client, 20)  # fails if a message is refused
    eventually(lambda: metric(client, "nixie_log_bytes") <= 4 * 1024 * 1024 + SEGMENT)  # the other half is for backups


@pytest.mark.parametrize(("flags", "is_proposed"), [((), True), (("--data-max-bytes", "8M"), False), (("--compaction-ratio", "6"), False)])
def test_the_doctor_proposes_it_for_many_copies_and_ample_space(start, flags, is_proposed):
    server = start(*SMALL, *flags, test_clock=False)
    client = Client(server)
    fill(server, "old", 1000)
    assert "D180" not in findings(client)
    churn(client, 10)
    proposals = [f["fix"] for f in client.get("/doctor").json["findings"] if f["code"] == "D180"]
    assert ["compaction-ratio = 6" in fix for fix in proposals] == [True] * is_proposed


def test_the_doctor_does_not_propose_it_without_old_messages(start):
    client = Client(start(*SMALL, test_clock=False))
    churn(client, 5)
    assert "D180" not in findings(client)


@pytest.mark.parametrize("value", ["1", "101", "2.5"])
def test_an_invalid_ratio_is_refused(tmp_path, value):
    code, _, error = refused(tmp_path / "data", "--compaction-ratio", value)
    assert code == 2 and "compaction-ratio" in error
