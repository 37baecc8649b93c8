"""Runs the browser scenarios in scenarios/*.mjs against a server."""
import contextlib
import json
import os
import pathlib
import re
import subprocess

import pytest

from lib.client import Client
from lib.kafka_client import shared_broker
from lib.node import modules
from lib.server import Server

HERE = pathlib.Path(__file__).resolve().parent


class Browser:
    """The other end of runner.mjs."""

    def __init__(self, process):
        self.process = process

    def exchange(self, message):
        print(json.dumps(message), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def run(self, scenario, client, url=None, **given):
        """Runs FILE.FUNCTION, which receives `given` as its third argument and can call the functions in it."""
        file, name = scenario.split(".")
        server_url = f"http://127.0.0.1:{client.server.port}"
        values = {key: value for key, value in given.items() if not callable(value)}
        reply = self.exchange({"file": file, "name": name, "url": url or server_url, "serverUrl": server_url, "token": client.token,
                               "values": values, "functions": list(given.keys() - values.keys())})
        while "call" in reply:
            client.close()  # The server may have closed the idle connection.
            try:
                result = given[reply["call"]](*reply["args"])
            except Exception:
                self.exchange({"failed": True})
                raise
            reply = self.exchange({"result": result})
        client.close()
        if "error" in reply:
            pytest.fail(reply["error"], pytrace=False)


@pytest.fixture(scope="session")
def browser(tmp_path_factory):
    modules(HERE)
    env = {**os.environ, "HOME": str(tmp_path_factory.mktemp("browser"))}
    with subprocess.Popen(["node", HERE / "runner.mjs"], env=env, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        yield Browser(process)


@pytest.fixture(scope="session")
def kafka():
    with shared_broker() as client:
        yield client


@pytest.fixture
def serve(tmp_path):
    """Starts a server and returns a client of it."""
    with contextlib.ExitStack() as stack:
        def start(*flags, token=None, test_clock=False, **options):
            server = Server(tmp_path / "data", *flags, *(["--token", token] if token else []), test_clock=test_clock, **options)
            return Client(stack.enter_context(server), token=token)

        yield start


def scenarios(*files):
    return [f"{file}.{name}" for file in files
            for name in re.findall(r"^export async function (\w+)", (HERE / f"scenarios/{file}.mjs").read_text(), re.MULTILINE)]
