"""The ARM program under qemu, which does not reproduce ARM's memory ordering."""
import pytest

from lib.client import T0, Client
from lib.release_files import ProgramServer, assert_knows_zone, assert_passes_contract, write_launcher


def test_contract(archives, tmp_path):
    assert_passes_contract(write_launcher(tmp_path / "nixie", "qemu-aarch64", archives["aarch64"] / "bin/nixie"))


def test_time_zones(archives, tmp_path):
    with ProgramServer(["qemu-aarch64", archives["aarch64"] / "bin/nixie"], tmp_path / "data", test_clock=False) as server:
        assert_knows_zone(Client(server), "Europe/Berlin")


@pytest.mark.parametrize("page_bytes", ["4096", "65536"])
@pytest.mark.parametrize("ending", ["stop", "kill"])
def test_data_moves_between_the_architectures(archives, program, tmp_path, page_bytes, ending):
    arm = ["qemu-aarch64", "-p", page_bytes, archives["aarch64"] / "bin/nixie"]
    payloads = ["é" * length for length in (1, 100, 1000, 100_000)]  # the checksum has other code for each length
    stored = None
    for command in [program], arm, [program]:
        with ProgramServer(command, tmp_path / "data") as server:
            queue = Client(server, now=T0).queue("orders")
            if stored:
                assert (queue.counts(), queue.letters(), queue.all()) == stored
                assert [message["payload"] for message in queue.claim_many(10)] == payloads
            queue.dead(error="ValueError: größe")
            for payload in payloads:
                queue.enqueue(payload)
            assert len(queue.groups()) == 1
            stored = queue.counts(), queue.letters(), queue.all()
            getattr(server, ending)()
