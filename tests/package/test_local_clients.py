"""A server that listens on all addresses, in a network namespace of its own."""
import os
import sys

import pytest

from lib.machine import output
from lib.server import ROOT

# Linux uses an assigned loopback address as the source too, and 127.0.0.1 for the others.
NETWORK = 'ip link set lo up && ip address add 127.0.0.2/32 dev lo && exec "$@"'
PROGRAM = """
import sys
import pika
from lib.server import Server

with Server(sys.argv[1], amqp="0.0.0.0:5672"):
    for host in "127.0.0.2", "127.0.1.1":
        pika.BlockingConnection(pika.ConnectionParameters(host)).close()
        print(host)
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root")
def test_guest_logs_in_at_any_loopback_address(tmp_path):
    printed = output("unshare", "--net", "sh", "-c", NETWORK, "sh", sys.executable, "-c", PROGRAM, tmp_path / "data", cwd=ROOT / "tests")
    assert printed.split() == ["127.0.0.2", "127.0.1.1"]
