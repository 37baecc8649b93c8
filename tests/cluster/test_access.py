"""Brokers that want a password and speak TLS: what --kafka-properties says lets Nixie in."""
import re
import subprocess

import pytest

from lib.client import Client
from lib.cluster import LOST, Node, wait_until
from lib.kafka import JAVA, Kafka, classpath, free_ports
from lib.rabbitmq import CACHE
from lib.server import run

GUARDED = """\
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,GUARDED:SASL_SSL
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
listener.name.guarded.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_nixie="secret";
listener.name.guarded.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
ssl.keystore.type=PEM
ssl.keystore.location={pem}
"""


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    """A broker of its own with a second, guarded listener: its address, and the certificate's file."""
    directory = tmp_path_factory.mktemp("guarded")
    key, certificate, pem = (directory / name for name in ("key", "certificate", "pem"))
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=127.0.0.1",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate], check=True, capture_output=True)
    pem.write_text(key.read_text() + certificate.read_text())
    k = Kafka(directory, CACHE / "nixie", brokers=1)
    broker, address = k.brokers[1], f"127.0.0.1:{free_ports(1)[0]}"
    text = re.sub(r"(?m)^(listeners=.*),CONTROLLER", rf"\1,GUARDED://{address},CONTROLLER", broker.properties.read_text())
    broker.properties.write_text(text + GUARDED.format(pem=pem))
    with k:
        subprocess.run([*JAVA, "-cp", classpath(broker.home), "kafka.admin.ConfigCommand", "--bootstrap-server", k.bootstrap, "--alter",
                        "--entity-type", "users", "--entity-name", "nixie", "--add-config", "SCRAM-SHA-512=[password=secret]"],
                       check=True, capture_output=True)
        yield address, certificate


def leads(node):
    try:
        return Client(node).get("/cluster").json["leader"] == node.name
    except LOST:
        return False


# librdkafka sends a wrong nonce before 2.6.1, and Kafka 4 looks at it.
SCRAM_WORKS = subprocess.run(["pkg-config", "--atleast-version=2.6.1", "rdkafka"]).returncode == 0
NEWER_LIBRARY = CACHE / "nixie/librdkafka-2.14/lib/librdkafka.so.1"  # installed by scripts/setup


@pytest.mark.parametrize("mechanism", ["PLAIN", "SCRAM-SHA-512"])
def test_a_password_lets_in(guarded, mechanism, tmp_path, monkeypatch):
    address, certificate = guarded
    url = f"kafka://{address}/{mechanism}"
    properties = tmp_path / "kafka.properties"

    def say(password):
        properties.write_text(f"# for Nixie\nsecurity.protocol=SASL_SSL\nsasl.mechanism = {mechanism}\r\nsasl.username=nixie\n"
                              f"sasl.password={password}\nssl.ca.location={certificate}\n")

    if mechanism != "PLAIN" and not SCRAM_WORKS:
        say("secret")
        done = run("cluster", "init", url, "--kafka-properties", properties, timeout=60)
        assert done.returncode == 1 and "cannot do SCRAM with Kafka 4" in done.stderr and "2.6.1" in done.stderr, done
        if not NEWER_LIBRARY.exists():
            pytest.skip("needs librdkafka 2.6.1 or newer")
        monkeypatch.setenv("LD_LIBRARY_PATH", str(NEWER_LIBRARY.parent))

    say("wrong")
    done = run("cluster", "init", url, "--kafka-properties", properties, timeout=60)
    assert done.returncode == 1 and "Kafka denied access" in done.stderr, done
    say("secret")
    done = run("cluster", "init", url, "--kafka-properties", properties, timeout=60)
    assert done.returncode == 0, done
    with Node(tmp_path, "a", url, "--kafka-properties", properties) as node:
        wait_until(lambda: leads(node), "the node leads")
        Client(node).queue("work").enqueue("in")
        assert "secret" not in node.stderr()
