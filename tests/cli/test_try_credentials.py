"""The server of nixie try admits only clients that have the credential from the worker's variables."""
import contextlib
import json
import sys
import urllib.parse

import pika
import pytest
import requests
from deadtools import bury
from lib.server import has_amqp
from trytools import Trials

WORKER = """
import json, os, time
with open("env.part", "w") as file:
    json.dump(dict(os.environ), file)
os.rename("env.part", "env")
time.sleep(600)
"""


@contextlib.contextmanager
def worker_variables(trials):
    (trials.cli.tmp / "env").unlink(missing_ok=True)
    with trials.start([sys.executable, "-c", WORKER], "--wait", 600) as process:
        try:
            trials.await_file("env")
            yield json.loads((trials.cli.tmp / "env").read_text())
        finally:
            process.terminate()


@pytest.fixture
def trials(cli):
    cli.queue = cli.queue.replace("/", "-")
    bury(cli, 1)
    return Trials(cli)


def test_each_run_has_another_credential(trials):
    with worker_variables(trials) as first, worker_variables(trials) as second:
        assert first["NIXIE_TOKEN"] != second["NIXIE_TOKEN"]


def test_the_http_port(trials):
    with worker_variables(trials) as env:
        url, bearer = env["NIXIE_SERVER"], {"Authorization": f"Bearer {env['NIXIE_TOKEN']}"}
        for path in f"/queues/{trials.cli.queue}/messages", "/v1/projects/default/subscriptions", "/$Resources/queues?api-version=2021-05":
            assert [requests.get(url + path, headers=headers, timeout=60).status_code for headers in ({}, bearer)] == [401, 200], path
        assert requests.get(url + "/api/queues", auth=("guest", "guest"), timeout=60).status_code == 401
        sqs = {"X-Amz-Target": "AmazonSQS.ListQueues", "Content-Type": "application/x-amz-json-1.0"}
        assert requests.post(env["AWS_ENDPOINT_URL_SQS"], json={}, headers=sqs, timeout=60).status_code == 403


@pytest.mark.skipif(not has_amqp(), reason="built without AMQP")
def test_amqp(trials):
    with worker_variables(trials) as env:
        pika.BlockingConnection(pika.URLParameters(env["AMQP_URL"])).close()
        with pytest.raises(pika.exceptions.ProbableAuthenticationError):
            pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", urllib.parse.urlsplit(env["AMQP_URL"]).port))


@pytest.mark.skipif(not has_amqp(), reason="built without AMQP")
def test_the_key_of_service_bus(trials):
    (trials.cli.tmp / "Config.json").write_text('{"UserConfig": {"Namespaces": [{"Queues": [{"Name": "other"}]}]}}')
    with worker_variables(trials) as env:
        right = env["SERVICEBUS_CONNECTION_STRING"]
        for connection, code in (right.replace(env["NIXIE_TOKEN"], "any"), 6), (right, 0):
            done = trials.cli.run("import-servicebus", trials.cli.tmp / "Config.json", "--server", env["NIXIE_SERVER"],
                                  env={"SERVICEBUS_CONNECTION_STRING": connection})
            assert done.returncode == code, done.stderr
