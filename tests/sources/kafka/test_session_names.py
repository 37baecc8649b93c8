"""A broker ends a session whose renewal has another principal, as Amazon MSK does when the session name changes."""
from lib.aws_identity import AwsIdentity
from lib.client import Client
from lib.cluster import Node
from lib.kafka_client import CACHE, unique
from lib.observe import eventually
from lib.server import run

REAUTHENTICATING_LIBRARY = CACHE / "librdkafka-2.14/lib/librdkafka.so.1"  # installed by scripts/setup


def test_a_new_principal_is_no_error_of_the_cluster(listener, tmp_path):
    assert REAUTHENTICATING_LIBRARY.exists()
    url, properties = f"kafka://{listener.address}/{unique()}", tmp_path / "kafka.properties"
    properties.write_text(f"ssl.ca.location={listener.certificate}\nnixie.auth=aws\nnixie.ambient-credentials-hosts=127.0.0.1,localhost\n")
    with AwsIdentity(tmp_path) as aws:
        env = aws.environment("container")
        assert run("cluster", "init", url, "--kafka-properties", properties, env=env, timeout=120).returncode == 0
        listener.set(brief=True, rename=True)
        node = Node(tmp_path, "a", url, "--kafka-properties", properties, "--log-level", "debug")
        node.env |= {**env, "LD_PRELOAD": str(REAUTHENTICATING_LIBRARY)}
        with node:
            eventually(lambda: node.stderr().count("Cannot change principals") >= 6, 120)
            listener.set(brief=False)
            eventually(lambda: Client(node).post("/queues/work/messages", {"payload": "a"}).status < 300, 120)
            errors = [f for f in Client(node).get("/doctor").json["findings"] if f["code"] == "D52"]
            assert [f for f in errors if "replicas" not in f["fact"]] == []
