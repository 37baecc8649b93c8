"""Settings of one protocol survive policy changes, a restart, and dump and apply."""
import json

from lib.client import Client
from lib.server import Server, run
from lib.sqs import connect

ATTRIBUTES = {
    "FifoQueue": "true", "ContentBasedDeduplication": "true", "DeduplicationScope": "messageGroup", "VisibilityTimeout": "0",
    "FifoThroughputLimit": "perMessageGroupId", "ReceiveMessageWaitTimeSeconds": "7", "MaximumMessageSize": "2048",
    "SqsManagedSseEnabled": "true", "Policy": '{"Statement": []}', "RedriveAllowPolicy": '{"redrivePermission": "denyAll"}',
}
TAGS = {"cost: center": "12", "empty": ""}
AMQP = {"amqp": {"arguments": {"x-queue-type": "quorum", "x-delivery-limit": 2, "x-dead-letter-exchange": ""}}}


def check(boto, name):
    url = boto.get_queue_url(QueueName=name)["QueueUrl"]
    assert ATTRIBUTES.items() <= boto.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"].items()
    assert boto.list_queue_tags(QueueUrl=url)["Tags"] == TAGS


def test_dump_and_apply(tmp_path):
    with Server(tmp_path / "old") as old, Server(tmp_path / "new") as new:
        connect(old).create_queue(QueueName="q.fifo", Attributes=ATTRIBUTES, tags=TAGS)
        declared = Client(old).queue("//shop/orders").put(protocols=AMQP)["amqp"]
        assert declared["effective"]["delivery-limit"] == 2
        dump = run("dump", "--server", f"http://127.0.0.1:{old.port}").stdout.encode()

        def apply():
            done = run("apply", "-", "--yes", "-o", "json", "--server", f"http://127.0.0.1:{new.port}", stdin=dump)
            assert done.returncode == 0, done.stderr
            return [m["member"] for q in json.loads(done.stdout) for m in q["members"]]

        apply()
        new.restart()
        check(connect(new), "q.fifo")
        assert Client(new).queue("//shop/orders").info()["amqp"] == declared
        assert apply() == []
        Client(new).patch("/queues/q.fifo", {"protocols": None})
        assert apply() == ["protocols.sqs"]
        check(connect(new), "q.fifo")


def test_other_changes_keep_them(boto, http, name):
    queue = http.queue(name + ".fifo")
    url = boto.create_queue(QueueName=queue.name, Attributes=ATTRIBUTES)["QueueUrl"]
    queue.put(**queue.info()["policy"] | {"owner": "ann"})
    assert http.patch(queue.path, {"protocols": AMQP}).status == 200
    boto.tag_queue(QueueUrl=url, Tags=TAGS | {"old": "1"})
    assert http.patch(queue.path, {"protocols": {"sqs": {"tags": {"old": None}}}}).status == 200
    check(boto, queue.name)
    assert queue.info()["protocols"]["amqp"] == AMQP["amqp"]


def test_a_declaration_cannot_be_changed(http, name):
    queue = http.queue(name)
    before = queue.put(protocols=AMQP)
    queue.put(owner="ann", protocols={"amqp": {"arguments": {}}}, expect=409)
    assert http.patch(queue.path, {"protocols": {"amqp": None}}).status == 409
    assert queue.info() == before


def test_the_doctor_reports_attributes_without_effect(boto, http, name):
    url = boto.create_queue(QueueName=name)["QueueUrl"]
    for attributes, codes in ({"SqsManagedSseEnabled": "true", "Policy": '{"Statement": []}'}, ["D95", "D96"]), \
                             ({"SqsManagedSseEnabled": "false", "Policy": ""}, []):
        boto.set_queue_attributes(QueueUrl=url, Attributes=attributes)
        assert [f["code"] for f in http.get(f"/doctor?queue={name}").json["findings"] if f["code"] >= "D95"] == codes
