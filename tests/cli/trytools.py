"""Runs `nixie try`, and checks after each run that nothing of it is left."""
import contextlib
import json
import pathlib
import subprocess
import sys

import pika
from clitools import Cli, wait_until
from lib.server import NIXIE, ROOT, environment


class Trials:
    def __init__(self, cli):
        self.cli, self.scratch = cli, cli.tmp / "scratch"
        self.scratch.mkdir()
        self.env = {"TMPDIR": str(self.scratch), "PYTHONPATH": f"{ROOT}/clients/nixie-queue", "PYTHONDONTWRITEBYTECODE": "1",
                    "C_FORCE_ROOT": "1", "QUEUE": cli.queue}

    def python(self, source):
        (self.cli.tmp / "worker.py").write_text(source)
        return [sys.executable, "worker.py"]

    def work(self, shell):
        return [NIXIE, "work", self.cli.queue, "--", "sh", "-c", shell]

    def start(self, command, *arguments, env=None):
        return subprocess.Popen([NIXIE, "try", self.cli.queue, *map(str, arguments), "--", *map(str, command)], cwd=self.cli.tmp,
                                env=environment({**self.cli.env, **self.env, **(env or {})}), text=True, start_new_session=True,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def run(self, command, *arguments, env=None):
        """The result has `rows` and `results`, in the order of the letters' ids."""
        with self.start(command, *arguments, env=env) as process:
            try:
                stdout, stderr = process.communicate(timeout=200)
            finally:
                process.kill()
        assert not self.leftovers()
        done = subprocess.CompletedProcess(command, process.returncode, stdout, stderr)
        done.rows = [json.loads(line) for line in stdout.splitlines()]
        done.results = [row["result"] for row in done.rows]
        return done

    def leftovers(self):
        """Files, and the processes that have inherited this TMPDIR."""
        found = list(self.scratch.iterdir())
        for path in pathlib.Path("/proc").glob("[0-9]*/environ"):
            try:
                if f"TMPDIR={self.scratch}\0".encode() in path.read_bytes():
                    found.append(path.parent)
            except OSError:
                pass
        return found

    def await_file(self, name):
        wait_until((self.cli.tmp / name).exists, 120)


def start_broker(start, tmp_path):
    server = start(test_clock=False, amqp="127.0.0.1:0")
    server.cli = Cli(f"http://127.0.0.1:{server.port}", tmp_path)
    return server


def reject(broker, queue, messages, vhost="%2F", arguments=None):
    """Makes dead letters of (body, properties), and returns the Trials for their queue."""
    with contextlib.closing(pika.BlockingConnection(pika.URLParameters(f"amqp://127.0.0.1:{broker.amqp_port}/{vhost}"))) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare(queue, durable=True, arguments=arguments)
        for body, properties in messages:
            channel.basic_publish("", queue, body, properties)
            channel.basic_reject(channel.basic_get(queue)[0].delivery_tag, requeue=False)
    broker.cli.queue = queue if vhost == "%2F" else f"//{vhost}/{queue}"
    wait_until(lambda: broker.cli.api("GET").json()["counts"]["dead"] == len(messages))
    return Trials(broker.cli)
