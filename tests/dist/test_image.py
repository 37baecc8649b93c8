"""The image runs under podman. It has the release's Debian package; tests/package runs the stage that builds one."""
import json
import os
import pathlib
import shutil
import subprocess
import types

import pika
import pytest
import yaml

from lib import guides, postgres
from lib.client import Client
from lib.collector import certificate
from lib.machine import output
from lib.outbox import Database, write_secrets
from lib.release_files import DBGSYM, DEB, TOOLS, UID, assert_knows_zone
from lib.server import ROOT
from lib.webhooks import eventually

CGROUP = f"nixie-test-{os.getpid()}"
# The host's network is the test's private one. The limits are low enough for a machine that is itself a container.
RUN = ["run", "--pull=never", "--network=host", "--cgroups=no-conmon", f"--cgroup-parent=/{CGROUP}", "--memory=512m",
       "--ulimit=nofile=20000:20000", "--ulimit=nproc=4096:4096"]


class Podman:
    def __init__(self, storage, folder):
        self.command = ["podman", *storage, "--tmpdir", folder, "--runtime=runc", "--cgroup-manager=cgroupfs", "--events-backend=none"]

    def __call__(self, *args):
        return output(*self.command, "--log-level=error", *args)

    def is_healthy(self):
        return subprocess.run([*self.command, "healthcheck", "run", "server"], capture_output=True, timeout=60).returncode == 0

    def state(self):
        return json.loads(self("inspect", "server"))[0]["State"]

    def serve(self, *options, command=()):
        """Replaces the container "server", and returns its queue "emails"."""
        self(*RUN, "--detach", "--replace", "--name=server", "-e", "NIXIE_TOKEN=secret", *options, "nixie", *command)
        eventually(lambda: self.is_healthy() or not self.state()["Running"])
        assert self.state()["Health"]["Status"] == "healthy", self("logs", "server")
        return Client(types.SimpleNamespace(host="127.0.0.1", port=8072), token="secret").queue("emails")


@pytest.fixture(scope="module")
def engine(tmp_path_factory):
    """Its private storage has the image "nixie". The base image is the debootstrap of `make dist`."""
    folder = tmp_path_factory.mktemp("oci")
    storage = ["--root", folder / "storage", "--runroot", folder / "run", "--storage-driver=vfs"]
    output("install", "-D", DEB, folder / "build/nixie/build-deb/nixie.deb")
    output("install", DBGSYM, folder / "build/nixie/build-deb/nixie-dbgsym.deb")
    for args in (["from", "--name=base", "scratch"], ["add", "base", TOOLS / "dist/base", "/"], ["commit", "--rm", "base", "debian:13-slim"],
                 ["build", "--pull-never", "--build-context", f"build={folder}/build", "--tag=nixie", ROOT]):
        output("buildah", *storage, *args, env={**os.environ, "BUILDAH_ISOLATION": "chroot", "BUILDAH_FORMAT": "docker"}, timeout=900)
    yield Podman(storage, folder / "tmp")
    shutil.rmtree(folder)
    for pattern in CGROUP, f"*/{CGROUP}":
        for cgroup in pathlib.Path("/sys/fs/cgroup").glob(pattern):
            cgroup.rmdir()


@pytest.fixture
def podman(engine, private_network):
    yield engine
    engine("rm", "--all", "--force", "--time=0")
    engine("volume", "rm", "--all")


def test_a_bind_mount_keeps_the_data_of_any_uid_through_a_stop_and_a_kill(podman, tmp_path):
    os.chown(tmp_path, UID, UID)
    options = "--user", f"{UID}:{UID}", "--passwd=false", "-v", f"{tmp_path}:/var/lib/nixie"
    for ending, status in (["stop", "--time=60"], 0), (["kill"], 137):
        podman.serve(*options).enqueue(ending[0])
        podman(*ending, "server")
        assert int(podman("wait", "server")) == status
    assert [message["payload"] for message in podman.serve(*options).claim_many(10)] == ["stop", "kill"]
    assert {file.stat().st_uid for file in tmp_path.iterdir()} == {UID}


def test_any_uid_can_write_to_the_data_directory_of_the_image(podman):
    """Docker gives a new volume the owner and mode of that directory, whereas podman may change them."""
    queue = podman.serve("--user", str(UID), "--passwd=false", "--image-volume=ignore")
    queue.enqueue("hello")
    assert queue.claim()["payload"] == "hello"


def test_the_health_check_fails_while_the_server_hangs(podman):
    podman.serve()
    podman("kill", "--signal=STOP", "server")
    assert not podman.is_healthy()
    podman("kill", "--signal=CONT", "server")
    eventually(podman.is_healthy)


def test_the_image_has_its_symbols(podman, tmp_path):
    podman.serve()
    podman("cp", "server:/usr/share/nixie/nixie-dbgsym.deb", tmp_path)
    output("cmp", tmp_path / "nixie-dbgsym.deb", DBGSYM)


def test_time_zones(podman):
    assert_knows_zone(podman.serve().client, "Europe/Berlin")


def test_older_zone_names(podman):
    assert_knows_zone(podman.serve().client, "US/Eastern")


def test_an_outbox_with_scram_over_tls(podman, tmp_path):
    identity = certificate(tmp_path, "database")
    write_secrets(tmp_path / "secrets", ca=identity[0].read_text())
    with postgres.running(5432, identity) as peer:
        database = Database(peer)
        queue = podman.serve("--user", str(UID), "--passwd=false", "-v", f"{tmp_path}/secrets:/secrets:ro", "-e", "NIXIE_SECRETS_DIR=/secrets")
        podman("exec", "server", "nixie", "source", "add", "shop", database.url("?channel_binding=require"), "--outbox", "nixie_outbox",
               "--allow", "emails", "--option", "password=password", "--option", "tls-ca=ca")
        database.insert({"payload": "hello"}, "emails")
        assert queue.claim(wait_seconds=20)["payload"] == "hello"


def test_the_released_commands(podman):
    volume = "-v", "nixie:/var/lib/nixie"
    podman.serve(*volume, "-e", "NIXIE_AMQP=0.0.0.0:5672", "-e", "NIXIE_AMQP_USER=shop:s3cret")
    pika.BlockingConnection(pika.URLParameters("amqp://shop:s3cret@127.0.0.1")).close()
    assert podman("exec", "server", "sh", "-c", "id -un") == "nixie\n"
    podman("exec", "server", "nixie", "enqueue", "emails", "hello")

    queue = podman.serve(*volume, command=["nixie", "serve", "--config", "/etc/nixie/nixie.conf"])
    worker = yaml.safe_load(guides.samples("installation.md", "yaml", "docs/operations")[0])["services"]["worker"]
    podman(*RUN, "--detach", "--name=worker", "--add-host=nixie:127.0.0.1", "-e", "NIXIE_TOKEN=secret",
           "-e", f"NIXIE_SERVER={worker['environment']['NIXIE_SERVER']}", worker["image"], *worker["command"])
    eventually(lambda: queue.counts()["succeeded"] == 1)
    podman("stop", "worker")
    assert "hello" in podman("logs", "worker")
