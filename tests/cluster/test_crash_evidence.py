"""A node's version, its loop metric, and a crash in a thread of librdkafka."""
# ruff: noqa: F811
import resource
import signal

from lib.crash_reports import crash
from lib.metrics import parse
from lib.standbys import join, status  # noqa: F401

NAME = "nixie_node_loop_longest_iteration_seconds"


def test_a_standby_leaves_evidence(join):
    _, standby = join(), join()
    assert parse(status(standby, "/metrics")[1])[NAME][1][NAME, ()] > 0
    resource.prlimit(standby.process.pid, resource.RLIMIT_CORE, (0, 0))
    log = crash(standby, signal.SIGSEGV, "rdk:broker1")
    assert " starting nixie version=" in log.splitlines()[0]
    assert " thread=rdk:broker1 " in log and "frame=librdkafka.so.1+0x" in log
