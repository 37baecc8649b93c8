"""In the empty chroot, the program resolves names, and finds each distribution's trusted certificates."""
import re
import ssl
import subprocess

import confluent_kafka
import pytest

from lib import postgres
from lib.client import Client
from lib.collector import certificate
from lib.kafka import JAVA, Kafka, classpath, install
from lib.machine import output
from lib.outbox import PASSWORD, Database
from lib.release_files import TOOLS
from lib.webhooks import Endpoint, eventually

HOST = "peer.test"
BUNDLES = {"debian": "etc/ssl/certs/ca-certificates.crt", "fedora": "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
           "older fedora": "etc/pki/tls/certs/ca-bundle.crt", "suse": "etc/ssl/ca-bundle.pem", "other": "etc/ssl/cert.pem"}


@pytest.fixture(autouse=True)
def name_server(chroot):
    chroot.write("etc/resolv.conf", "nameserver 127.0.0.2\n")
    with subprocess.Popen(["dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--bind-interfaces",
                           "--listen-address=127.0.0.2", "--local=/test/", f"--host-record={HOST},127.0.0.1"],
                          stderr=subprocess.PIPE, text=True) as process:
        assert "started" in process.stderr.readline()
        yield
        process.terminate()


@pytest.fixture
def identity(tmp_path):
    return certificate(tmp_path, "peer", f"DNS:{HOST}")


@pytest.mark.parametrize("system", BUNDLES)
def test_https_webhooks(chroot, identity, tmp_path, system):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*identity)
    with Endpoint(200, context) as endpoint:
        chroot.write(BUNDLES[system], certificate(tmp_path, "unrelated")[0].read_text())
        with chroot.server("--push-allow", "127.0.0.1") as server:
            chroot.run(f"nixie push hooks https://{HOST}:{endpoint.port}/hook")
            assert "certificate" in chroot.run("! nixie push hooks --test")
            assert endpoint.received == []

            chroot.write(BUNDLES[system], identity[0].read_text())
            server.restart()
            chroot.run("nixie enqueue hooks hello")
            assert endpoint.take().body == b"hello"


@pytest.mark.parametrize("system", ["debian", "fedora"])
def test_https_of_the_command(chroot, identity, tmp_path, system):
    """The command and the connectors use libcurl, unlike webhooks."""
    for file in *identity, certificate(tmp_path, "unrelated")[0]:
        chroot.write(file.name, file.read_text())
    enqueue = f"nixie enqueue orders hello --server https://{HOST}:8072 --token secret"
    with chroot.server("--tls-cert", "/peer.crt", "--tls-key", "/peer.key", "--token", "secret"):
        assert "certificate" in chroot.run(f"! {enqueue}")
        chroot.run(f"SSL_CERT_FILE=/peer.crt {enqueue}")
        chroot.write(BUNDLES[system], identity[0].read_text())
        chroot.run(enqueue)
        assert "certificate" in chroot.run(f"! {enqueue} --cacert /unrelated.crt")


@pytest.fixture(scope="module")
def kafka_home():
    """Downloads Kafka before the test leaves the machine's network."""
    return install(TOOLS)


@pytest.fixture
def kafka(kafka_home, identity, tmp_path):
    """Its port 9093 requires TLS and SCRAM."""
    (tmp_path / "keystore").write_text("".join(file.read_text() for file in identity))
    cluster = Kafka(tmp_path, TOOLS, brokers=1, settings={
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SASL_SSL",
        "listener.name.secure.scram-sha-512.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
        "sasl.enabled.mechanisms": "SCRAM-SHA-512", "ssl.keystore.type": "PEM", "ssl.keystore.location": tmp_path / "keystore"})
    properties = cluster.brokers[1].properties
    properties.write_text(re.sub(r"(?m)^listeners=.*", r"\g<0>,SECURE://127.0.0.1:9093", properties.read_text()) +
                          f"advertised.listeners=PLAINTEXT://{cluster.bootstrap},SECURE://{HOST}:9093\n")
    with cluster:
        output(*JAVA, "-cp", classpath(kafka_home), "kafka.admin.ConfigCommand", "--bootstrap-server", cluster.bootstrap, "--alter",
               "--entity-type", "users", "--entity-name", "nixie", "--add-config", "SCRAM-SHA-512=[password=right-password]")
        yield cluster


def test_kafka_with_scram_over_tls(chroot, identity, kafka):
    codecs = ["gzip", "lz4", "snappy", "zstd"]
    kafka.make_topic("orders-dlt")
    for codec in codecs:
        producer = confluent_kafka.Producer({"bootstrap.servers": kafka.bootstrap, "compression.type": codec})
        producer.produce("orders-dlt", codec * 100)
        assert producer.flush(60) == 0
    chroot.write(BUNDLES["fedora"], identity[0].read_text())
    for name in "right", "wrong":
        chroot.write(f"secrets/{name}", "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=nixie\n"
                                        f"sasl.password={name}-password\n")

    init = f"nixie cluster init kafka://{HOST}:9093/log --kafka-properties"
    assert "Kafka denied access" in chroot.run(f"! {init} /secrets/wrong")
    chroot.run(f"{init} /secrets/right")
    with chroot.server("--secrets-dir", "/secrets") as server:
        chroot.run(f"nixie source add orders kafka+ssl://{HOST}:9093 --dead orders-dlt --option properties=right")
        client = Client(server)
        eventually(lambda: len(client.letters()) == len(codecs))
        assert sorted(letter["payload"] for letter in client.letters()) == [codec * 100 for codec in codecs]


def test_an_outbox_with_scram_over_tls(chroot, identity):
    chroot.write("secrets/password", PASSWORD)
    chroot.write("secrets/ca", identity[0].read_text())
    with postgres.running(5432, identity) as peer, chroot.server("--secrets-dir", "/secrets") as server:
        database = Database(peer)
        add = (f"nixie source add shop '{database.url('?sslmode=verify-full&channel_binding=require', host=HOST)}' --outbox nixie_outbox "
               "--allow orders --option password=password")
        assert "certificate" in chroot.run(f"! {add}")
        chroot.run(f"{add} --option tls-ca=ca --dry-run")
        chroot.write(BUNDLES["fedora"], identity[0].read_text())
        chroot.run(add)
        database.insert({"payload": "hello"})
        assert Client(server).queue("orders").claim(wait_seconds=20)["payload"] == "hello"
