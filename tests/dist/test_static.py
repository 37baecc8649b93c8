"""The archive's program works without the files of a distribution."""
import os
import re
import sys

import pytest

from lib.client import Client
from lib.machine import output
from lib.release_files import UID, assert_knows_zone, assert_passes_contract, nightly
from lib.server import ROOT
from lib.walkthrough import TERMINAL, follow


def test_contract(program):
    assert_passes_contract(program)


def test_protocols(program):
    files = ["amqp/test_both_ways.py", "sqs/test_boto3.py", "pubsub/test_dead_letters.py", "servicebus/test_servicebus_messages.py",
             "api/app/test_tls.py"]
    printed = output(sys.executable, "-m", "pytest", "-q", *files, cwd=ROOT / "tests", env={**os.environ, "NIXIE": str(program)})
    assert "skipped" not in printed


def test_tutorial(chroot):
    terminal = " ".join(f"{name}={value}" for name, value in TERMINAL.items())
    chroot.run("nixie init /tmp")
    with chroot.server("--config", "/tmp/nixie.conf"):
        follow("docs/guides/tutorial.md", lambda commands: chroot.run(f"export {terminal} NIXIE_TOKEN_FILE=/tmp/token\n{commands}"))
    assert (chroot.root / "tmp/data").stat().st_uid == UID


def test_work_and_try(chroot):
    with chroot.server() as server:
        chroot.run("nixie enqueue orders one; nixie work orders --once -- sh -c 'exit 65'")
        assert len(Client(server).queue("orders").letters()) == 1
        assert "1 fixed" in chroot.run("nixie try orders -- nixie work orders -- cat")


def test_help_of_the_server(chroot):
    assert "--data" in chroot.run("nixie help serve")


def test_console(chroot):
    with chroot.server() as server:
        client = Client(server)
        [script] = re.findall(r'"(desk/\S+\.js)"', client.raw("GET", "/", headers={"Accept": "text/html"}).body.decode())
        assert b"createRoot" in client.raw("GET", f"/{script}").body


def test_time_zones_come_from_the_system(chroot):
    with chroot.server() as server:
        client = Client(server)
        assert_knows_zone(client, "UTC")
        [error] = client.put("/queues/nightly", nightly("Europe/Berlin")).json["errors"]
        assert "Europe/Berlin" in error["message"] and "tzdata" in error["message"]
        output("install", "-D", "-t", chroot.root / "usr/share/zoneinfo/Europe", "/usr/share/zoneinfo/Europe/Berlin")
        assert_knows_zone(client, "Europe/Berlin")


def test_name_service_modules_are_not_loaded(chroot):
    """With these files, an ordinary static program crashes when it looks up an unknown uid."""
    module = "/lib/x86_64-linux-gnu/libnss_compat.so.2"
    for file in module, *re.findall(r"/\S+", output("ldd", module)):
        output("install", "-D", "-t", chroot.root / "lib/x86_64-linux-gnu", file)
    chroot.write("etc/nsswitch.conf", "passwd: compat systemd\nhosts: resolve\n")
    chroot.write("etc/hosts", "127.0.0.1 queue.test\n")
    with chroot.server("--http-names", "queue.test"):
        assert "hello" in chroot.run("export NIXIE_SERVER=queue.test:8072; nixie enqueue orders hello; nixie claim orders")


@pytest.mark.parametrize("properties, words", [
    ("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI", ["has no Kerberos"]),
    ("security.protocol=SASL_SSL", ["has no Kerberos"]),
    ("plugin.library.paths=monitoring", ["cannot load plugins", "monitoring"]),
    ("security.protocol=SSL\nssl.providers=fips", ["provider", "fips"]),
    ("security.protocol=SSL\nssl.engine.location=/tmp/engine.so", ["engine"]),
], ids=["kerberos", "default mechanism", "plugin", "provider", "engine"])
def test_a_missing_feature_is_refused_by_name(chroot, properties, words):
    chroot.write("kafka.properties", properties)
    printed = chroot.run("! nixie cluster init kafka://127.0.0.1:9092/log --kafka-properties /kafka.properties")
    assert all(word in printed for word in words), printed


def test_the_optional_parts_of_librdkafka(chroot):
    """librdkafka refuses a name in this property if it was built without that part."""
    chroot.write("kafka.properties", "builtin.features=gzip,snappy,lz4,zstd,ssl,regex,sasl_plain,sasl_scram,sasl_oauthbearer,oidc\n")
    check = "nixie serve --check --data data --cluster kafka://127.0.0.1:9092/log --node a --kafka-properties /kafka.properties"
    chroot.run(check)
    chroot.write("kafka.properties", "builtin.features=sasl_gssapi\n")
    assert "sasl_gssapi" in chroot.run(f"! {check}")
