"""Prefetching also works on a file system without RWF_NOWAIT."""
from lib.cold import COUNT, ColdServer, restart_cold


def test_claims_do_not_wait_for_the_disk(start, tmp_path):
    cold = ColdServer(start, tmp_path, env={"COLD_DISK_LACKS_NOWAIT": "1"})
    queue = cold.fill("q")
    restart_cold(cold)
    payloads = set()
    while len(payloads) < COUNT:
        payloads.add(queue.claim(wait_seconds=20)["payload"])
    cold.assert_read_in_background()
