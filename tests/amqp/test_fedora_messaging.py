"""After an exception, a consumer of fedora-messaging requeues all that it has prefetched, and exits. A supervisor restarts it."""
import contextlib
import pathlib
import subprocess

import pytest

from lib import sdk
from lib.client import Client
from lib.observe import eventually
from lib.server import environment

pytestmark = pytest.mark.heavy

CONFIG = """
amqp_url = "amqp://guest:guest@127.0.0.1:{port}/%2F"
bindings = [{{queue = "orders", exchange = "amq.topic", routing_keys = ["orders"]}}]
queues.orders = {{durable = true, auto_delete = false, exclusive = false, arguments = {{}}}}
"""
RESTARTS_MAX = 8


def test_one_bad_message_does_not_stop_a_protected_queue(start, tmp_path):
    program = sdk.python(pathlib.Path(__file__).parent / "fedora_messaging")
    server = start("--default.protect=true", amqp="127.0.0.1:0", test_clock=False)
    (tmp_path / "config.toml").write_text(CONFIG.format(port=server.amqp_port))
    options = {"cwd": tmp_path, "env": environment({"FEDORA_MESSAGING_CONF": str(tmp_path / "config.toml")})}
    with contextlib.closing(Client(server)) as client:
        queue = client.queue("orders")

        def is_finished():
            counts = queue.counts()
            return counts["succeeded"] == 39 and counts["dead"] == 1

        def consume(until):
            with subprocess.Popen([*program, "consume"], **options) as consumer:
                try:
                    eventually(lambda: consumer.poll() is not None or until(), 120)
                finally:
                    consumer.terminate()

        consume(until=lambda: client.get("/queues/orders").json.get("consumers"))
        subprocess.run([*program, "publish"], check=True, timeout=120, **options)
        for _ in range(RESTARTS_MAX):
            if not is_finished():
                consume(until=is_finished)
        assert is_finished(), queue.counts()
    assert sorted(map(int, set((tmp_path / "ledger").read_text().split()))) == [order for order in range(40) if order != 5]
