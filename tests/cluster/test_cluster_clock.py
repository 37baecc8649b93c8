"""A node whose system clock is wrong (docs/operations/damaged-data.md#a-wrong-clock)."""
import os
import subprocess

from lib import runbook
from lib.client import Client
from lib.observe import eventually, findings

# Under libfaketime, the timed waits of librdkafka would last as long as the shift.
FAST_CLOCK = """
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t id, struct timespec *t) {
    int result = syscall(SYS_clock_gettime, id, t);
    t->tv_sec += id == CLOCK_REALTIME ? 50 * 60 : 0;
    return result;
}
"""


def fast_clock_env(folder):
    library = folder / "fast_clock.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-xc", "-"], input=FAST_CLOCK, text=True, check=True)
    return {"LD_PRELOAD": str(library), "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}


def test_a_leader_with_a_wrong_clock_removes_nothing(new_cluster, tmp_path):
    """The difference is too small to pass for a long downtime, so only the other node shows it."""
    cluster = new_cluster("--clock-grace", "1", nodes=2)
    right, wrong = cluster.nodes
    wrong.env.update(fast_clock_env(tmp_path))
    cluster.init()
    right.start()
    cluster.wait_for_answer(right)
    client = Client(right)
    client.queue("orders").put(retention={"dead_seconds": 2400})
    client.queue("orders").dead()
    wrong.start()
    eventually(lambda: "D112" in findings(client))
    cluster.hand_over(wrong)
    cluster.wait_for_answer(wrong)
    client = Client(wrong)
    assert client.get("/clock").json["ahead_of_cluster"] and client.queue("orders").counts()["dead"] == 1

    cluster.wait_for_answer(right)  # it has restarted as a standby
    eventually(lambda: all(not (n["away"] or n["incomplete"] or n["behind_bytes"]) for n in client.get("/cluster").json["nodes"]))
    runbook.run("NixieClockSkew", env={"NIXIE_SERVER": wrong.url}, replace={"NODE": right.name})
    cluster.wait_for_leader(other_than=wrong)
    cluster.wait_for_answer(right)
    client = Client(right)
    assert client.get("/clock").json["ahead_seconds"] == 0 and client.queue("orders").counts()["dead"] == 1
