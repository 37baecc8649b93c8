"""Peers that are not Debian packages: ElasticMQ, NATS and Google's Pub/Sub emulator."""
import os
import pathlib
import re
import shutil
import socket
import subprocess
import time
from typing import Any

from harness import START_SECONDS_MAX, Server, Trouble, note

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "nixie"
ELASTICMQ_POM = pathlib.Path(__file__).resolve().with_name("elasticmq.xml")
ELASTICMQ_VERSION = re.findall(r"elasticmq-server.*?<version>(.*?)<", ELASTICMQ_POM.read_text(), re.S)[0]
NATS_VERSION = "2.15.3"  # Debian's 2.9 has no sync_interval

ELASTICMQ_CONFIG = """
include classpath("application.conf")
pekko.loglevel = "WARNING"
rest-sqs {{ bind-hostname = "127.0.0.1", bind-port = {port} }}
"""
NATS_CONFIG = """
listen: "127.0.0.1:{port}"
jetstream {{ store_dir: ".", sync_interval: always }}
"""


def download(name: str, tool: str, arguments: list[str]) -> pathlib.Path:
    """Returns the cache directory `name`. On first use, `tool` fills it; "{}" in an argument and GOBIN stand for the directory."""
    directory, partial = CACHE / name, CACHE / f"{name}.part"
    if not directory.exists():
        if shutil.which(tool) is None:
            raise Trouble(f"{directory} is missing, and downloading it requires the command {tool}")
        note(f"downloading {name}")
        done = subprocess.run([tool, *(argument.replace("{}", str(partial)) for argument in arguments)],
                              env=os.environ | {"GOBIN": str(partial)}, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Trouble(f"{tool} could not download {name}:\n{(done.stdout + done.stderr)[-2000:]}")
        partial.rename(directory)
    return directory


class Peer(Server):
    """A server on a free port. It is killed at the end, because its data is discarded and a JVM may ignore SIGTERM under load."""

    ready_text = b""  # logged when it is ready, if accepting connections is not enough

    def command(self) -> list[str]:
        raise NotImplementedError

    def write_config(self, template: str) -> pathlib.Path:
        path = pathlib.Path(self.dir) / "server.conf"
        path.write_text(template.format(port=self.port))
        return path

    def is_ready(self) -> bool:
        if self.ready_text:
            return self.ready_text in pathlib.Path(self.log.name).read_bytes()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def start(self) -> Any:
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        process = self.spawn(self.command(), self.log)
        deadline = time.monotonic() + START_SECONDS_MAX
        while not self.is_ready():
            if process.poll() is not None or time.monotonic() > deadline:
                raise self.failed("did not start")
            time.sleep(0.05)
        return process

    def stop(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
        super().stop()


class ElasticMq(Peer):
    name = "elasticmq"

    def command(self) -> list[str]:
        jars = download(f"elasticmq-{ELASTICMQ_VERSION}", "mvn",
                        ["-q", "-B", "-f", str(ELASTICMQ_POM), "dependency:copy-dependencies", "-DoutputDirectory={}"])
        return ["java", "-Xms512m", "-Xmx512m", f"-Dconfig.file={self.write_config(ELASTICMQ_CONFIG)}", "-cp", f"{jars}/*",
                "org.elasticmq.server.Main"]


class Nats(Peer):
    name = "nats"
    ready_text = b"Server is ready"

    def command(self) -> list[str]:
        directory = download(f"nats-server-{NATS_VERSION}", "go", ["install", f"github.com/nats-io/nats-server/v2@v{NATS_VERSION}"])
        return [str(directory / "nats-server"), "--config", str(self.write_config(NATS_CONFIG))]


class Emulator(Peer):
    name = "emulator"
    ready_text = b"Server started"

    def command(self) -> list[str]:
        gcloud = shutil.which("gcloud")
        jars = sorted(pathlib.Path(gcloud).resolve().parents[1].glob("platform/pubsub-emulator/lib/*.jar")) if gcloud else []
        if not jars:
            raise Trouble("Google's emulator is missing: install the Google Cloud CLI and its component pubsub-emulator")
        return ["java", "-Xmx2g", "-jar", str(jars[-1]), "--host=127.0.0.1", f"--port={self.port}"]
