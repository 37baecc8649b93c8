"""A standalone Pulsar broker on loopback, with plaintext and TLS ports. The first use downloads it with Maven."""
import base64
import contextlib
import fcntl
import hmac
import http.client
import json
import os
import pathlib
import subprocess
import time
import uuid

from lib.kafka import free_ports
from lib.pulsar_wire import Connection

VERSION = "4.2.4"
HOME = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "nixie" / f"pulsar-{VERSION}"
PULSAR = f"<groupId>org.apache.pulsar</groupId><version>{VERSION}</version>"
POM = f"""<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>test</groupId><artifactId>pulsar</artifactId><version>1</version><packaging>pom</packaging>
  <dependencyManagement><dependencies>
    <dependency>{PULSAR}<artifactId>pulsar</artifactId><type>pom</type><scope>import</scope></dependency>
  </dependencies></dependencyManagement>
  <dependencies>
    <dependency>{PULSAR}<artifactId>pulsar-broker</artifactId></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>2.0.17</version></dependency>
  </dependencies>
</project>
"""
JAVA = ["java", "-Xmx512m", "-XX:MaxDirectMemorySize=512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{HOME}/jars/*",
        *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in ("java.io", "java.nio", "sun.net", "java.util.zip"))]
TOKEN_KEY = b"a key that only these tests use."
SETTINGS = {
    "clusterName": "standalone", "bindAddress": "127.0.0.1", "advertisedAddress": "127.0.0.1", "listeningInterface": "lo",
    "allowLoopback": "true", "loadBalancerEnabled": "false", "loadManagerClassName": "org.apache.pulsar.broker.loadbalance.NoopLoadManager",
    "managedLedgerDefaultEnsembleSize": 1, "managedLedgerDefaultWriteQuorum": 1, "managedLedgerDefaultAckQuorum": 1,
    "diskUsageThreshold": 0.999, "diskUsageWarnThreshold": 0.99, "nettyMaxFrameSizeBytes": 5253120,
    "defaultNumberOfNamespaceBundles": 1, "systemTopicEnabled": "false", "topicLevelPoliciesEnabled": "false",
    # Topics and acknowledged messages stay, unless a test changes its namespace's policies.
    "brokerDeleteInactiveTopicsMaxInactiveDurationSeconds": 86400, "brokerDeleteInactiveTopicsFrequencySeconds": 1,
    "defaultRetentionTimeInMinutes": -1, "defaultRetentionSizeInMB": -1,
    # Clients without a token have full access, and the role of a token has none until a test grants it.
    "authenticationEnabled": "true", "authorizationEnabled": "true", "anonymousUserRole": "anonymous", "superUserRoles": "anonymous",
    "authenticationProviders": "org.apache.pulsar.broker.authentication.AuthenticationProviderToken",
    "authenticationRefreshCheckSeconds": 1, "tokenSecretKey": "data:;base64," + base64.b64encode(TOKEN_KEY).decode(),
}


def install():
    HOME.mkdir(parents=True, exist_ok=True)
    with open(HOME.parent / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (HOME / "complete").exists():
            (HOME / "pom.xml").write_text(POM)
            subprocess.run(["mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory=jars",
                            "-DexcludeArtifactIds=log4j-slf4j2-impl"], cwd=HOME, check=True)
            (HOME / "complete").touch()


def token(role, key=TOKEN_KEY):
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    signed = encode(b'{"alg":"HS256"}') + b"." + encode(json.dumps({"sub": role}).encode())
    return (signed + b"." + encode(hmac.digest(key, signed, "sha256"))).decode()


def make_certificate(folder):
    """A self-signed certificate for 127.0.0.1. Returns the paths of the certificate and the key."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem", "-out", "cert.pem"],
                   cwd=folder, check=True, capture_output=True)
    return folder / "cert.pem", folder / "key.pem"


class Pulsar:
    def __init__(self, folder):
        install()
        self.folder = folder
        self.process = None
        self.port, self.tls_port, self.admin_port = free_ports(3)
        self.certificate, key = make_certificate(folder)
        settings = {**SETTINGS, "brokerServicePort": self.port, "brokerServicePortTls": self.tls_port, "webServicePort": self.admin_port,
                    "tlsCertificateFilePath": self.certificate, "tlsKeyFilePath": key}
        (folder / "broker.conf").write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        (folder / "hosts").write_text(f"127.0.0.1 localhost {os.uname().nodename}\n")  # instead of DNS

    def start(self):
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(
                [*JAVA, "-Djdk.net.hosts.file=hosts", f"-Djava.io.tmpdir={self.folder}", "org.apache.pulsar.PulsarStandaloneStarter",
                 "--config", "broker.conf", "--no-functions-worker", "--no-stream-storage", "--metadata-dir", "metadata",
                 "--bookkeeper-dir", "bookie"],
                cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        deadline = time.monotonic() + 400
        while self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError, AssertionError, http.client.HTTPException):
                if "public/default" in self.admin("GET", "namespaces/public"):
                    with Connection(self.port) as connection:
                        connection.producer("persistent://public/default/ready")
                    return
            time.sleep(0.3)
        self.kill()
        raise RuntimeError("Pulsar did not start:\n" + (self.folder / "log").read_text()[-4000:])

    def kill(self):
        self.process.kill()
        self.process.wait()

    def admin(self, method, path, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.admin_port, timeout=120)) as connection:
            data = None if body is None else json.dumps(body)
            connection.request(method, "/admin/v2/" + path, data, {"Content-Type": "application/json"})
            reply = connection.getresponse()
            text = reply.read()
        assert reply.status < 300, (path, reply.status, text)
        return json.loads(text or "null")


class Namespace:
    """Topics by their short names. Without a name, a new namespace is created."""

    def __init__(self, broker, name=None):
        self.broker = broker
        self.name = name or f"public/{uuid.uuid4().hex[:8]}"
        self.url = f"pulsar://127.0.0.1:{broker.port}/{self.name}"
        self.admin_url = f"http://127.0.0.1:{broker.admin_port}"
        if name is None:
            broker.admin("PUT", f"namespaces/{self.name}")

    def full(self, topic):
        return f"persistent://{self.name}/{topic}"

    def admin(self, method, path, body=None):
        return self.broker.admin(method, f"persistent/{self.name}/{path}", body)

    def set_policy(self, name, body):
        self.broker.admin("POST", f"namespaces/{self.name}/{name}", body)

    def topics(self):
        return {topic.rpartition("/")[2] for topic in self.admin("GET", "")}

    def backlog(self, topic, subscription):
        return self.admin("GET", f"{topic}/stats?getPreciseBacklog=true")["subscriptions"].get(subscription, {}).get("msgBacklog")

    def publish(self, topic, *entries, schema=None):
        """Creates the topic if necessary, and returns the schema's version."""
        deadline = time.monotonic() + 120
        while True:
            with Connection(self.broker.port) as connection:
                try:
                    version = connection.producer(self.full(topic), schema)
                except AssertionError:  # the topic is being loaded, unloaded or deleted
                    assert time.monotonic() < deadline
                    time.sleep(0.2)
                    continue
                connection.send(entries)
                return version

    def read(self, topic, count):
        """Waits for the first entries of a topic."""
        with Connection(self.broker.port) as connection:
            connection.subscribe(self.full(topic), uuid.uuid4().hex)
            return connection.receive(count)
