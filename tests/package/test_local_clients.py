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
from lib.client import Client
from lib.server import Server

with Server(sys.argv[1], "--token", "secret", amqp="0.0.0.0:5672") as server:
    for host in "127.0.0.2", "127.0.1.1":
        pika.BlockingConnection(pika.ConnectionParameters(host)).close()
    for finding in Client(server, token="secret").get("/doctor").json["findings"]:
        print(finding["code"], finding["severity"])
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root")
def test_guest_logs_in_at_any_loopback_address_and_the_doctor_reports_it(tmp_path):
    printed = output("unshare", "--net", "sh", "-c", NETWORK, "sh", sys.executable, "-c", PROGRAM, tmp_path / "data", cwd=ROOT / "tests")
    assert "D31 info" in printed.splitlines()
