"""OAUTHBEARER with the token of Amazon MSK, for sources and for the cluster, and a source's properties file."""
import base64
import contextlib
import http.client
import urllib.parse

import pytest
from botocore.auth import SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from lib.aws_identity import AwsIdentity
from lib.client import Client
from lib.cluster import LOST, Node
from lib.kafka import free_ports
from lib.kafka_client import unique
from lib.kafka_source import KafkaSource, eventually, spring
from lib.server import run


@pytest.fixture
def aws(tmp_path):
    with AwsIdentity(tmp_path) as server:
        yield server


@pytest.fixture
def source(start, kafka, listener, aws):
    def factory(options, hosts="127.0.0.1,localhost"):
        server = start("--secrets-dir", listener.folder, "--ambient-credentials", "aws", "--ambient-credentials-hosts", hosts,
                       "--log-level", "debug", env=aws.environment("web identity"), test_clock=False)
        return KafkaSource(server, kafka, {"tls-ca": "broker.crt", **options}, url=f"kafka+ssl://{listener.address}",
                           dead=[kafka.create_topic()], allow=["*"])
    return factory


def signers(aws, listener):
    """The keys of all logins. Each token must be the URL that botocore presigns."""
    keys = []
    for token, _ in listener.logins():
        assert "=" not in token
        url, _, agent = base64.urlsafe_b64decode(token + "==").decode().rpartition("&User-Agent=")
        query = dict(urllib.parse.parse_qsl(url.partition("?")[2]))
        key = aws.keys[query["X-Amz-Credential"].partition("/")[0]]
        request = AWSRequest("GET", "https://kafka.eu-west-1.amazonaws.com/", params={"Action": "kafka-cluster:Connect"})
        request.context["timestamp"] = query["X-Amz-Date"]
        signer = SigV4QueryAuth(Credentials(key.id, key.secret, key.token), "kafka-cluster", "eu-west-1", expires=900)
        signer._modify_request_before_signing(request)
        signature = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
        signer._inject_signature_to_request(request, signature)
        assert sorted(url.split("&")) == sorted(request.url.split("&")) and agent.startswith("nixie")
        keys.append(key.id)
    return keys


def test_every_client_of_a_source_logs_in_with_the_msk_token(source, kafka, listener, aws):
    s = source({"auth": "aws", "sasl-extensions": "logicalCluster=lkc-1, identityPoolId=pool-2"})
    topic, group = kafka.create_topic(), unique()
    kafka.produce(topic, ["original"])
    kafka.commit(group, topic, 1)
    kafka.produce(s.definition["dead"][0], [{"value": "v", "headers": spring(topic, group=group)}])
    s.definition["watch"] = [group]
    assert s.probe().status == 200
    probed = set(aws.keys)  # the broker may record a login of the probe after its end
    s.add().letters(1)
    s.redrive()
    s.wait_status(sent=1, state="running")
    assert len(set(signers(aws, listener)) - probed) == 1
    assert all(extensions == {"logicalCluster": "lkc-1", "identityPoolId": "pool-2"} for _, extensions in listener.logins())


def test_a_refused_token_is_replaced_and_not_disclosed(source, kafka, listener, aws):
    listener.set(refuse=True)
    s = source({"auth": "aws"}).add()
    kafka.produce(s.definition["dead"][0], ["v"])
    shown = str(s.wait_status(error="invalid_token_***"))
    eventually(s.status, lambda status: status["credentials"]["renewals"] > 1)
    listener.set(refuse=False)
    s.letters(1)
    assert listener.logins()[0][0][:20] not in shown + s.server.stderr()


def test_an_advertised_broker_receives_no_token_unless_it_is_listed(source):
    s = source({"auth": "aws"}, hosts="127.0.0.1")
    assert b"identity is not sent to localhost:" in s.probe().body


def test_wrong_options_are_named(source, listener, aws):
    s = source({})
    aws.hook = lambda request: (503, "")
    (listener.folder / "unverified").write_text("enable.ssl.certificate.verification=false")
    for options, message in [
        ({"auth": "aws"}, "STS answered with HTTP status 503"),
        ({"auth": "aws", "user": "u", "password": "p"}, "auth replaces user and password"),
        ({"auth": "aws", "region": "s3-eu-west-1"}, "set the option region"),
        ({"auth": "aws", "sasl-extensions": "pool_id=1"}, "a name has only letters"),
        ({"auth": "aws", "google-principal": "a@example.com"}, "must be set together"),
        ({"auth": "aws", "properties": "unverified"}, "cannot be combined with the option auth"),
        ({"sasl-extensions": "a=1"}, "need the option auth"),
    ]:
        s.definition["options"] = options
        assert message in s.probe().body.decode()


def test_properties_come_from_a_secret(source, listener):
    s = source({"properties": "client"})
    file = listener.folder / "client"
    file.write_text(f"\ufeff# for Nixie\r\nsecurity.protocol = SASL_SSL\r\nsasl.username=nixie\r\nsasl.password={listener.PASSWORD}\r\n")
    assert s.probe().status == 200
    for line, message in [
        *((f"{name}=hunter2", "a source may not set") for name in (
            "plugin.library.paths", "ssl.engine.location", "ssl.providers", "ssl.ca.location", "sasl.kerberos.kinit.cmd",
            "bootstrap.servers", "enable.auto.commit", "hunter2")),
        ("sasl.mechanism=GSSAPI", "must have the mechanism"),
        ("security.protocol=sasl_plaintext", "turns off TLS"),
        ("reconnect.backoff.ms=hunter2", "rejected by this version of librdkafka"),
        ("hunter2", "not of the form name=value"),
    ]:
        file.write_text(f"client.id=a\r\n\r\n{line}\r\n")
        reply = s.probe().body.decode()
        assert "line 3 of the properties" in reply and message in reply and "hunter2" not in reply


def test_the_cluster_renews_its_token_after_an_outage(listener, aws, tmp_path):
    url, properties, env = f"kafka://{listener.address}/{unique()}", tmp_path / "kafka.properties", aws.environment("container")

    def init(*lines):
        properties.write_text("\n".join([f"ssl.ca.location={listener.certificate}", "nixie.auth=aws", *lines]))
        return run("cluster", "init", url, "--kafka-properties", properties, env=env, timeout=120)

    def ask(method, path, *body):
        try:
            return Client(node).call(method, path, *body)
        except LOST:
            return None

    hosts = "nixie.ambient-credentials-hosts=127.0.0.1,localhost"
    assert "nor listed in the property nixie.ambient-credentials-hosts" in init().stderr
    assert "nixie.role is not an option" in init(hosts, "nixie.role=a").stderr
    assert "sasl.password cannot be combined" in init(hosts, "sasl.password=a").stderr
    assert "needs the security.protocol" in init(hosts, "security.protocol=SSL").stderr
    assert aws.requests == []
    assert "identity is not sent to localhost:" in init(hosts.removesuffix(",localhost")).stderr
    assert (done := init(hosts)).returncode == 0, done

    aws.lifetime = 2
    listener.set(brief=True)
    status = f"127.0.0.1:{free_ports(1)[0]}"
    node = Node(tmp_path, "a", url, "--kafka-properties", properties, "--status-http", status)
    node.env |= env
    with node:
        eventually(lambda: ask("POST", "/queues/work/messages", {"payload": "before"}), lambda reply: reply and reply.status < 300)
        aws.hook = lambda request: (503, "")
        listener.set(refuse=True)
        eventually(lambda: ask("GET", "/doctor"), lambda reply: reply and {("D50", "critical"), ("D120", "critical")} <= {
            (f["code"], f["severity"]) for f in reply.json.get("findings", [])})
        failing = b'nixie_credentials_failing{source="",use="cluster",method="aws"} 1'
        eventually(lambda: ask("GET", "/metrics"), lambda reply: reply and failing in reply.body)
        for path, text in ("/metrics", failing), ("/doctor", b'"D120"'):
            with contextlib.closing(http.client.HTTPConnection(status, timeout=120)) as connection:
                connection.request("GET", path)
                assert text in connection.getresponse().read()
        earlier = set(aws.keys)
        listener.set(refuse=False)
        aws.lifetime, aws.hook = 3600, None
        eventually(lambda: set(signers(aws, listener)) - earlier)
        listener.set(brief=False)
        eventually(lambda: ask("POST", "/queues/work/messages", {"payload": "after"}), lambda reply: reply and reply.status < 300)
        assert not [value for value in aws.secret_values() if value in node.stderr()]
