"""The scenario for a client that reconnects by itself: the server is down for long enough that its connections are refused."""
import contextlib
import time

from lib import sdk
from lib.client import Client

DOWN_SECONDS = 3


class Shop(sdk.Mock):
    """Every order succeeds."""

    def answer(self, _path, _query):
        return True


def interrupt(server, end):
    """Calls `end`, which is server.stop or server.kill, and starts the server on the same ports after a pause."""
    server.http = f"127.0.0.1:{server.port}"
    if server.amqp_port:
        server.amqp = f"127.0.0.1:{server.amqp_port}"
    end()
    time.sleep(DOWN_SECONDS)
    server.start()


def assert_resumes(server, worker, send, succeeded):
    """The worker must process a new message after a clean stop, and another after a kill. The caller provides the first message.

    `send()` publishes one, and `succeeded()` counts the acknowledged ones. Both must open a new connection.
    """
    worker.until(lambda: succeeded() == 1, lambda: "the first message was not processed")
    for count, end in enumerate([server.stop, server.kill], 2):
        interrupt(server, end)
        send()
        worker.until(lambda count=count: succeeded() == count, lambda end=end: f"the client did not resume after the {end.__name__}", 120)


def count_succeeded(server, queue):
    with contextlib.closing(Client(server)) as client:
        reply = client.get(f"/queues/{queue}")
    return reply.json["counts"]["succeeded"] if reply.status == 200 else 0
