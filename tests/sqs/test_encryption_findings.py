"""The doctor does not warn of the default encryption attribute of AWS and Terraform."""
from lib.client import Client
from lib.server import Server
from lib.sqs import connect


def test_only_a_kms_key_is_a_warning(tmp_path):
    with Server(tmp_path, "--sqs-ignore-kms") as server:
        for name, attributes, severity in (("managed", {"SqsManagedSseEnabled": "true"}, "info"),
                                           ("kms", {"KmsMasterKeyId": "alias/orders"}, "warn")):
            connect(server).create_queue(QueueName=name, Attributes=attributes)
            findings = Client(server).get(f"/doctor?queue={name}").json["findings"]
            assert [f["severity"] for f in findings if f["code"] == "D96"] == [severity]
