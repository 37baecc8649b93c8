"""The crash incident with Qpid JMS, whose running messages are in open transactions."""
import contextlib

from incidents.adapter import PROGRAMS, Adapter
from incidents.drill import Drill
from incidents.scenarios import crash
from lib import sdk
from lib.client import Client


class Consumer(Adapter):
    patience_seconds = 120  # each crash starts a JVM

    def set_up(self):
        self.java = sdk.java(PROGRAMS / "jms", self.drill.folder)
        self.drill.create_queue(self.queue)
        self.producer = self.drill.stack.enter_context(contextlib.closing(Client(self.drill.server))).queue(self.queue)

    def command(self):
        """Without a prefetch, each session gets one of the eight messages."""
        return [*self.java, f"amqp://127.0.0.1:{self.drill.server.amqp_port}?jms.prefetchPolicy.all=0"]

    def publish(self, orders, key):
        self.producer.batch([{"payload": order["id"]} for order in orders])


def test_crash(tmp_path):
    with contextlib.ExitStack() as stack:
        crash(Drill(Consumer, tmp_path, stack))
