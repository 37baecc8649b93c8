"""Unmodified tools that use RabbitMQ's management API: rabbitmqadmin, from RabbitMQ's distribution, and Flower."""
import http.client
import json
import pathlib
import socket
import subprocess
import sys

import pytest

from lib import rabbitmq
from lib.management import Management
from lib.packages import install
from lib.server import environment
from lib.webhooks import eventually

pytestmark = pytest.mark.only("nixie")


@pytest.fixture
def node(start):
    return start("--token", "unused-token", "--amqp-user", "admin:pw", amqp="127.0.0.1:0", test_clock=False)


def test_rabbitmqadmin(node, tmp_path):
    [script] = (rabbitmq.scripts().parent / "plugins").glob("rabbitmq_management-*/priv/www/cli/rabbitmqadmin")

    def admin(command, status=0):
        done = subprocess.run([sys.executable, script, "-H", node.host, "-P", str(node.port), "-u", "admin", "-p", "pw", *command.split()],
                              cwd=tmp_path, env=environment({"HOME": str(tmp_path)}), capture_output=True, text=True, timeout=120)
        assert done.returncode == status and "Traceback" not in done.stderr, done
        return done.stdout + done.stderr

    admin("declare vhost name=shop")
    admin('-V shop declare queue name=orders durable=true arguments={"x-max-length":9}')
    admin("-V shop declare exchange name=events type=topic")
    admin("-V shop declare binding source=events destination=orders routing_key=order.#")
    admin('-V shop declare policy name=ttl pattern=^orders definition={"message-ttl":900000} priority=2')
    assert admin("-V shop publish exchange=events routing_key=order.new payload=hello") == "Message published\n"
    assert "NOT routed" in admin("publish routing_key=orders payload=hello")
    assert admin("-f tsv list queues vhost name messages policy").splitlines()[1] == "shop\torders\t1\tttl"
    assert "hello" in admin("-V shop get queue=orders count=5")
    assert "order.#" in admin("list bindings")
    for command in ["show overview", "list exchanges", "list connections", "list consumers", "list nodes", "list vhosts", "list policies"]:
        admin(command)
    assert "inequivalent" in admin("-V shop declare queue name=orders", status=1)
    assert "amqp-user" in admin("declare user name=u password=p tags=", status=1)
    admin("-V shop purge queue name=orders")
    assert "No items" in admin("-V shop get queue=orders")
    admin("export definitions.json")
    admin("-V shop delete binding source=events destination_type=queue destination=orders properties_key=order.%23")
    for command in ["queue name=orders", "exchange name=events", "policy name=ttl", "vhost name=shop"]:
        admin("-V shop delete " + command)
    admin("import definitions.json")
    assert Management(node, "admin", "pw")("GET", "definitions") == json.loads((tmp_path / "definitions.json").read_text())


def get_json(socket_path, path):
    """None until the server listens."""
    connection = http.client.HTTPConnection("localhost")
    with socket.socket(socket.AF_UNIX) as connection.sock:
        connection.sock.settimeout(60)
        if connection.sock.connect_ex(str(socket_path)) != 0:
            return None
        connection.request("GET", path)
        return json.load(connection.getresponse())


def test_flower_shows_queue_lengths(node, tmp_path):
    folder = pathlib.Path(__file__).parent / "flower"
    install(folder / "requirements.txt", folder / "build", sys.executable, "-m", "pip", "install", "--quiet", "--upgrade", "--no-compile",
            "--target", "build", "-r", "requirements.txt")
    api = Management(node, "admin", "pw")
    api("PUT", "queues/%2F/celery", {})
    for _ in range(3):
        api.publish("celery")
    env = environment({"PYTHONPATH": str(folder / "build"), "FLOWER_UNAUTHENTICATED_API": "true"})
    command = [sys.executable, "-m", "celery", "--broker", f"amqp://admin:pw@{node.host}:{node.amqp_port}//", "flower",
               f"--broker-api=http://admin:pw@{node.host}:{node.port}/api/", "--unix-socket=s"]
    with subprocess.Popen(command, env=env, cwd=tmp_path) as flower:
        try:
            queues = eventually(lambda: (get_json(tmp_path / "s", "/api/queues/length") or {}).get("active_queues"))
        finally:
            flower.kill()
    assert [(q["name"], q["messages"], q["consumers"]) for q in queues] == [("celery", 3, 0)]
