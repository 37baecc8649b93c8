"""One run of a sample, with a server of its own."""
import contextlib
import json
import os
import pathlib

from lib import sdk
from lib.client import Client
from lib.python_library import AWS
from lib.server import NIXIE, run

from .library_samples import BLOCKS


class Trial(contextlib.ExitStack):
    """`text` is the sample, and `build` a library_builds.Libraries. Programs end with the trial."""

    def __init__(self, sample, build, server, start_server):
        super().__init__()
        self.sample, self.text, self.language = sample, BLOCKS[sample], sample.rpartition(".")[2]
        self.build, self.server, self.start_server = build, server, start_server
        self.client = self.enter_context(contextlib.closing(Client(server, timeout=120)))
        address, programs = f"127.0.0.1:{server.port}", build.new_folder()
        self.url, amqp_url = f"http://{address}", f"amqp://guest:guest@127.0.0.1:{server.amqp_port}"
        (programs / "nixie").symlink_to(pathlib.Path(NIXIE).resolve())
        self.env = {"PATH": f"{programs}:{os.environ['PATH']}", "NIXIE_SERVER": self.url, "AMQP_URL": amqp_url,
                    "CELERY_BROKER_URL": amqp_url, **AWS, "AWS_REGION": "us-east-1", "AWS_ENDPOINT_URL": self.url, "SQS_ENDPOINT": self.url,
                    "PUBSUB_EMULATOR_HOST": address, "NO_GCE_CHECK": "true", "GCE_METADATA_HOST": address, "GCE_METADATA_IP": address}

    def program(self, source, *paths, **options):
        """Builds a program in the sample's language."""
        return getattr(self.build, self.language)(source, *paths, **options)

    def start(self, command, **variables):
        return self.enter_context(sdk.running_group(["sh", "-ec", command], self.build.new_folder(), self.env | variables))

    def run(self, command, **variables):
        """Returns the output of a program that must succeed."""
        program = self.start(command, **variables)
        assert program.process.wait(300) == 0, program.output.read_text()[-3000:]
        return program.output.read_text()

    def nixie(self, *arguments):
        done = run(*arguments, "--server", self.url, timeout=120)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def queue(self, name, *payloads, **policy):
        queue = self.client.queue(name)
        queue.put(**policy)
        for payload in payloads:
            queue.enqueue(payload)
        return queue

    def jobs(self, queue, *members):
        """The JSON payload of each message, or a list of it and the members."""
        jobs = [[json.loads(message["payload"]), *map(message.get, members)] for message in self.client.queue(queue).all()]
        return jobs if members else [job[0] for job in jobs]


def expect(program, queue, succeeded=1, dead=None):
    """Waits for the successes, and with `dead`, for one dead letter whose error contains that text. Returns the dead letters."""
    def errors():
        return [letter["last_error"] or "" for letter in queue.letters()]

    def has_letters():
        return [dead in error for error in errors()] == [True] if dead else not errors()

    program.until(lambda: queue.counts()["succeeded"] == succeeded and has_letters(),
                  lambda: f"expected {succeeded} successes and the error {dead!r}, but found {queue.counts()} and {errors()}", 120)
    return queue.letters()


def expect_output(program, text):
    program.until(lambda: text in program.output.read_text(), lambda: f"the program did not print {text!r}", 120)
