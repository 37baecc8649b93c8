"""All workers, connections and hooks of a process send one random ID, which no other process has."""
import http.server
import re
import socket
import threading

import pika.frame
import pika.spec
import pytest

from lib import python_hooks as hooks

PRELUDE = """
import ctypes, os, random, threading, nixie

def print_id():
    random.seed(1)
    print("id", nixie.hooks.amqp_properties()["x-nixie-process"], flush=True)
"""


def printed_ids(worker, count):
    def ids():
        return re.findall(r"^id ([0-9a-f]{32})\n", worker.output.read_text(), re.MULTILINE)

    worker.until(lambda: len(ids()) == count, ids)
    return ids()


@pytest.mark.parametrize("fork", ["os.fork", "ctypes.PyDLL(None).fork"])
def test_workers_send_the_id_of_their_process(program, server, fork):
    claims = set()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            claims.add((self.path.split("/")[2], self.headers["Nixie-Process"]))
            self.send_error(503)

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as fake:
        threading.Thread(target=fake.serve_forever, args=(0.02,), daemon=True).start()
        worker = program(PRELUDE + f"""
client = nixie.Client("127.0.0.1:{fake.server_port}")
print_id()
role = "parent" if {fork}() else "child"
if role == "child":
    print_id()
threading.Thread(target=nixie.Worker(role + "1", print, client=client).run, kwargs={{"signals": False}}).start()
nixie.Worker(role + "2", print, client=nixie.Client("127.0.0.1:{fake.server_port}"), name="other").run()
""", server, NIXIE_WORKER="same")
        parent, child = printed_ids(worker, 2)
        worker.until(lambda: len(claims) >= 4, claims.copy)
        fake.shutdown()
    assert parent != child and claims == {("parent1", parent), ("parent2", parent), ("child1", child), ("child2", child)}


def test_the_id_depends_on_no_name_pid_or_seed(program, server):
    source = PRELUDE + "os.getpid = lambda: 1\nprint_id()\nif not os.fork():\n    print_id()\nthreading.Event().wait()"
    assert len({found for _ in range(2) for found in printed_ids(program(source, server, NIXIE_WORKER="same"), 2)}) == 4


def client_properties(listener):
    connection, _ = listener.accept()
    with connection, connection.makefile("rb") as stream:
        stream.read(8)
        connection.sendall(pika.frame.Method(0, pika.spec.Connection.Start(server_properties={})).marshal())
        header = stream.read(7)
        return pika.frame.decode_frame(header + stream.read(int.from_bytes(header[3:]) + 1))[1].method.client_properties


CELERY = """
import celery
app = celery.Celery(broker=os.environ["URL"], broker_transport_options={"client_properties": nixie.hooks.amqp_properties()})
nixie.hooks.celery(app)
start = lambda: app.worker_main(["worker", "--concurrency=1"])
"""
DRAMATIQ = """
import dramatiq, pika
from dramatiq.brokers.rabbitmq import RabbitmqBroker
broker = RabbitmqBroker(host="127.0.0.1", port=pika.URLParameters(os.environ["URL"]).port, client_properties=nixie.hooks.amqp_properties())
nixie.hooks.dramatiq(broker)
dramatiq.actor(print, broker=broker)
start = dramatiq.Worker(broker).start
"""


@pytest.mark.parametrize("source", [CELERY, DRAMATIQ], ids=["celery", "dramatiq"])
def test_a_hook_sends_the_id_of_the_process_that_connects(program, server, source):
    packages = hooks.packages("libraries/python/celery" if source is CELERY else "libraries/python/tasks")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(120)
        worker = program(PRELUDE + source + "print_id()\nif not os.fork():\n    print_id()\n    start()\nthreading.Event().wait()", server,
                         packages, URL=f"amqp://127.0.0.1:{listener.getsockname()[1]}/")
        parent, child = printed_ids(worker, 2)
        assert client_properties(listener)["x-nixie-process"] == child != parent
