"""Message move tasks through boto3, on the real clock. Debian's is from before they were made: models/ tells it of them."""
import base64
import json
import time
import uuid

import pytest
from botocore.exceptions import ClientError

from lib.client import Client
from lib.guards import dies_alone
from lib.server import has_amqp
from lib.sqs import Raw
from lib.sqs_move_tasks import Shop


def refusal(call, **members):
    with pytest.raises(ClientError) as e:
        call(**members)
    error = e.value.response
    return error["ResponseMetadata"]["HTTPStatusCode"], error["Error"]["Code"], error["Error"]["Message"]


@pytest.fixture
def shop(live, name):
    return Shop(live, name)


@pytest.fixture
def dead(shop):
    return shop.queue("dead")


@pytest.fixture
def orders(shop, dead):
    return shop.source("orders", dead)


def test_to_a_queue(shop, dead, orders):
    shop.die(orders, dead, "a", "b")
    other = shop.queue("other")
    shop.start(dead, DestinationArn=other[1])
    task = shop.wait(dead, "COMPLETED")
    assert abs(task.pop("StartedTimestamp") / 1000 - time.time()) < 60
    assert task == {"Status": "COMPLETED", "SourceArn": dead[1], "DestinationArn": other[1], "ApproximateNumberOfMessagesMoved": 2,
                    "ApproximateNumberOfMessagesToMove": 2}
    assert shop.count(dead) == 0 and shop.bodies(other) == ["a", "b"]


def test_home(shop, dead, orders):
    """Each to the queue that it came from; there it may be received again as often as a new one."""
    second = shop.source("second", dead)
    shop.die(orders, dead, "a", "b")
    shop.die(second, dead, "c", "d")
    shop.start(dead)
    task = shop.wait(dead, "COMPLETED")
    assert "DestinationArn" not in task and "TaskHandle" not in task
    assert (task["ApproximateNumberOfMessagesMoved"], task["ApproximateNumberOfMessagesToMove"]) == (4, 4)
    assert shop.count(dead) == 0 and shop.bodies(orders) == ["a", "b"] and shop.bodies(second) == ["c", "d"]


def test_how_often_it_was_received(shop, dead, orders):
    """That goes on in the dead-letter queue, and begins again with a move back: programs give up by it."""
    def receive(queue):
        (m,) = shop.sqs.receive_message(QueueUrl=queue[0], WaitTimeSeconds=10, AttributeNames=["All"])["Messages"]
        shop.sqs.change_message_visibility(QueueUrl=queue[0], ReceiptHandle=m["ReceiptHandle"], VisibilityTimeout=0)
        return m["MessageId"], int(m["Attributes"]["ApproximateReceiveCount"])
    other = shop.queue("other")
    shop.sqs.send_message(QueueUrl=orders[0], MessageBody="a")
    mid, n = receive(orders)
    assert (n, receive(dead), receive(dead)) == (1, (mid, 2), (mid, 3))
    shop.start(dead)
    shop.wait(dead, "COMPLETED")
    assert receive(orders) == (mid, 1)
    shop.start(dead, DestinationArn=other[1])
    shop.wait(dead, "COMPLETED")
    assert receive(other) == (mid, 1) and receive(other) == (mid, 2)


def test_again_and_again(shop, dead, orders):
    """No limit of redrives holds a message back."""
    shop.die(orders, dead, "a")
    for _ in range(5):
        shop.start(dead)
        assert shop.wait(dead, "COMPLETED")["ApproximateNumberOfMessagesMoved"] == 1
        (m,) = shop.sqs.receive_message(QueueUrl=orders[0], WaitTimeSeconds=10)["Messages"]
        shop.sqs.change_message_visibility(QueueUrl=orders[0], ReceiptHandle=m["ReceiptHandle"], VisibilityTimeout=0)
        assert shop.count(dead) == 1


def test_what_a_handle_says(shop, dead, orders):
    told = json.loads(base64.b64decode(shop.start(dead)))
    assert uuid.UUID(told["taskId"]) and told["sourceArn"] == dead[1]


def test_rate(shop, dead, orders):
    shop.die(orders, dead, "a", "b", "c", "d")
    began = time.monotonic()
    shop.start(dead, MaxNumberOfMessagesPerSecond=1)
    assert shop.wait(dead, "COMPLETED")["MaxNumberOfMessagesPerSecond"] == 1
    assert time.monotonic() - began > 2.9


def test_cancel(shop, dead, orders):
    """What has moved stays moved, the rest stays where it is, and may go with another task."""
    shop.die(orders, dead, *"abcdefgh")
    handle = shop.start(dead, MaxNumberOfMessagesPerSecond=1)
    (task,) = shop.tasks(dead)
    assert (task["Status"], task["TaskHandle"], task["MaxNumberOfMessagesPerSecond"]) == ("RUNNING", handle, 1)
    assert shop.sqs.cancel_message_move_task(TaskHandle=handle)["ApproximateNumberOfMessagesMoved"] < 8
    (task,) = shop.tasks(dead)
    assert task["Status"] == "CANCELLED" and "TaskHandle" not in task
    assert shop.count(dead) == 8 - task["ApproximateNumberOfMessagesMoved"] > 0
    why = (400, "InvalidParameterValue", "Only active tasks can be cancelled.")
    assert refusal(shop.sqs.cancel_message_move_task, TaskHandle=handle) == why
    shop.start(dead)
    shop.wait(dead, "COMPLETED")
    assert sorted(shop.bodies(orders)) == list("abcdefgh")


def test_the_destination_is_deleted(shop, dead, orders):
    shop.die(orders, dead, *"abcdefgh")
    other = shop.queue("other")
    shop.start(dead, DestinationArn=other[1], MaxNumberOfMessagesPerSecond=1)
    shop.sqs.delete_queue(QueueUrl=other[0])
    assert shop.wait(dead, "FAILED")["FailureReason"] == "AWS.SimpleQueueService.NonExistentQueue"
    left = shop.count(dead)
    assert left > 0
    # Another task takes what it left.
    shop.start(dead)
    assert shop.wait(dead, "COMPLETED")["ApproximateNumberOfMessagesMoved"] == left
    assert [t["Status"] for t in shop.tasks(dead)] == ["COMPLETED", "FAILED"]


def test_the_source_is_deleted(shop, dead, orders):
    """Those that can go home do; the task says that others could not."""
    second = shop.source("second", dead)
    shop.die(orders, dead, "a")
    shop.die(second, dead, "b")
    shop.sqs.delete_queue(QueueUrl=second[0])
    shop.start(dead)
    assert shop.wait(dead, "FAILED")["FailureReason"] == "AWS.SimpleQueueService.NonExistentQueue"
    assert shop.bodies(orders) == ["a"] and shop.count(dead) == 1


def delete_with_a_letter(shop, queue, http):
    """The queue is gone for programs; people still see what died in it."""
    shop.sqs.set_queue_attributes(QueueUrl=queue[0], Attributes={"RedrivePolicy": ""})
    send(shop, queue, "its own")
    dies_alone(http.queue(queue[0].rpartition("/")[2]))
    shop.sqs.delete_queue(QueueUrl=queue[0])


def test_a_deleted_source_stays_deleted(shop, dead, orders, http):
    second = shop.source("second", dead)
    shop.die(second, dead, "a")
    delete_with_a_letter(shop, second, http)
    shop.start(dead)
    assert shop.wait(dead, "FAILED")["FailureReason"] == "AWS.SimpleQueueService.NonExistentQueue"
    assert shop.count(dead) == 1
    assert refusal(shop.sqs.get_queue_url, QueueName=f"{shop.name}-second")[1] == "AWS.SimpleQueueService.NonExistentQueue"


def test_a_deleted_destination_stays_deleted(shop, dead, orders, http):
    other = shop.queue("other")
    shop.die(orders, dead, *"abcdefgh")
    shop.start(dead, DestinationArn=other[1], MaxNumberOfMessagesPerSecond=1)
    shop.sqs.purge_queue(QueueUrl=other[0])
    delete_with_a_letter(shop, other, http)
    assert shop.wait(dead, "FAILED")["FailureReason"] == "AWS.SimpleQueueService.NonExistentQueue"
    assert shop.count(dead) > 0


def send(shop, queue, *bodies):
    for body in bodies:
        shop.sqs.send_message(QueueUrl=queue[0], MessageBody=body)


def test_sent_there_and_on(shop, dead, orders):
    """What a program sent to the dead-letter queue itself goes to a destination, with what died; there it begins anew."""
    send(shop, dead, "sent", "seen")
    (m,) = shop.sqs.receive_message(QueueUrl=dead[0])["Messages"]
    shop.sqs.change_message_visibility(QueueUrl=dead[0], ReceiptHandle=m["ReceiptHandle"], VisibilityTimeout=0)
    shop.die(orders, dead, "died")
    shop.start(dead, DestinationArn=orders[1])
    task = shop.wait(dead, "COMPLETED")
    assert (task["ApproximateNumberOfMessagesMoved"], task["ApproximateNumberOfMessagesToMove"]) == (3, 3)
    assert shop.count(dead) == 0 and shop.count(orders) == 3
    for _ in range(3):
        (m,) = shop.sqs.receive_message(QueueUrl=orders[0], AttributeNames=["All"])["Messages"]
        assert m["Attributes"]["ApproximateReceiveCount"] == "1"
        shop.sqs.change_message_visibility(QueueUrl=orders[0], ReceiptHandle=m["ReceiptHandle"], VisibilityTimeout=0)
    # They died there, so now it is known where they came from.
    assert shop.count(dead) == 3
    shop.start(dead)
    assert shop.wait(dead, "COMPLETED")["ApproximateNumberOfMessagesMoved"] == 3
    assert sorted(shop.bodies(orders)) == ["died", "seen", "sent"]


def test_sent_there_and_no_destination(shop, dead, orders):
    """Nobody knows where it should go: it stays, and the task says so."""
    send(shop, dead, "sent")
    for died in (0, 1):
        shop.die(orders, dead, *["died"] * died)
        shop.start(dead)
        task = shop.wait(dead, "FAILED")
        assert task["FailureReason"] == "CouldNotDetermineMessageSource"
        assert (task["ApproximateNumberOfMessagesMoved"], task["ApproximateNumberOfMessagesToMove"]) == (died, died + 1)
        assert shop.count(dead) == 1 and shop.bodies(orders) == ["died"] * died


def test_sent_there_at_a_rate(shop, dead, orders):
    """A cancelled task leaves what it has not moved, for programs and for the next task."""
    other = shop.queue("other")
    send(shop, dead, *"abcdefgh")
    handle = shop.start(dead, DestinationArn=other[1], MaxNumberOfMessagesPerSecond=1)
    shop.sqs.cancel_message_move_task(TaskHandle=handle)
    left = shop.count(dead)
    assert left > 0 and left + shop.count(other) == 8
    (m,) = shop.sqs.receive_message(QueueUrl=dead[0])["Messages"]
    shop.sqs.delete_message(QueueUrl=dead[0], ReceiptHandle=m["ReceiptHandle"])
    shop.start(dead, DestinationArn=other[1])
    assert shop.wait(dead, "COMPLETED")["ApproximateNumberOfMessagesMoved"] == left - 1
    assert sorted([m["Body"], *shop.bodies(other)]) == list("abcdefgh")


def test_one_at_a_time(shop, dead, orders):
    shop.die(orders, dead, *"abcd")
    shop.start(dead, MaxNumberOfMessagesPerSecond=1)
    why = "There is already a task running. Only one active task is allowed for a source queue arn at a given time."
    assert refusal(shop.sqs.start_message_move_task, SourceArn=dead[1]) == (400, "InvalidParameterValue", why)


def test_bad_handles(shop, dead, orders):
    def handle(task, arn):
        return base64.b64encode(json.dumps({"taskId": task, "sourceArn": arn}).encode()).decode()
    cancel = shop.sqs.cancel_message_move_task
    for bad in ("a", "YQ==", base64.b64encode(b"{}").decode(), base64.b64encode(b'{"taskId": 1, "sourceArn": []}').decode()):
        assert refusal(cancel, TaskHandle=bad) == (400, "InvalidParameterValue", "Value for parameter TaskHandle is invalid.")
    unknown = "The resource that you specified for the SourceArn parameter doesn't exist."
    assert refusal(cancel, TaskHandle=handle(str(uuid.uuid4()), dead[1] + "x")) == (404, "ResourceNotFoundException", unknown)
    assert refusal(cancel, TaskHandle=handle(str(uuid.uuid4()), dead[1])) == (404, "ResourceNotFoundException", "Task does not exist.")


def test_listing(shop, dead, orders):
    """The newest first, one unless more are asked for; also what another API started."""
    other = shop.queue("other")
    assert shop.tasks(dead) == []
    shop.start(dead)
    shop.wait(dead, "COMPLETED")
    shop.start(dead, DestinationArn=other[1])
    shop.wait(dead, "COMPLETED")
    assert ["DestinationArn" in t for t in shop.tasks(dead)] == [True, False]
    assert len(shop.sqs.list_message_move_tasks(SourceArn=dead[1])["Results"]) == 1
    listing = shop.sqs.list_message_move_tasks
    assert refusal(listing, SourceArn=dead[1] + "x")[:2] == (404, "ResourceNotFoundException")
    assert refusal(listing, SourceArn="dead")[:2] == (400, "InvalidParameterValue")
    assert refusal(listing, SourceArn=dead[1], MaxResults=11)[:2] == (400, "InvalidParameterValue")


def test_nothing_to_move(shop, dead, orders):
    shop.start(dead)
    task = shop.wait(dead, "COMPLETED")
    assert (task["ApproximateNumberOfMessagesMoved"], task["ApproximateNumberOfMessagesToMove"]) == (0, 0)


def test_bad_starts(shop, dead, orders, http):
    start = shop.sqs.start_message_move_task
    for member, others in (("SourceArn", {}), ("DestinationArn", {"SourceArn": dead[1]})):
        form = f"You must use this format to specify the {member}: arn:<partition>:<service>:<region>:<account-id>:<resource-id>"
        assert refusal(start, **others | {member: "dead"}) == (400, "InvalidParameterValue", form)
        unknown = f"The resource that you specified for the {member} parameter doesn't exist."
        assert refusal(start, **others | {member: dead[1] + "x"}) == (404, "ResourceNotFoundException", unknown)
    assert http.put(f"/queues/{shop.name}-dead.fifo", {"order": "batch"}).status in (200, 201)
    for members, text in [
            ({"SourceArn": orders[1]}, "Source queue must be configured as a Dead Letter Queue."),
            ({"DestinationArn": dead[1]}, "Source queue arn and destination queue arn cannot be the same."),
            ({"DestinationArn": dead[1] + ".fifo"}, "The source queue and destination queue must be of the same queue type."),
            *(({"MaxNumberOfMessagesPerSecond": rate}, "Value for parameter MaxNumberOfMessagesPerSecond is invalid. "
               "Reason: You must enter a number that's between 1 and 500.") for rate in (0, 501, -1)),
    ]:
        assert refusal(start, **{"SourceArn": dead[1]} | members) == (400, "InvalidParameterValue", text)
    assert shop.tasks(dead) == []


def test_restart(start, name):
    """A task goes on where the server was killed, at its rate, by its handle."""
    server = start(test_clock=False)
    shop = Shop(server, name)
    dead = shop.queue("dead")
    orders = shop.source("orders", dead)
    bodies = [str(i) for i in range(60)]  # a minute of work, which outlasts the slowest restart
    shop.die(orders, dead, *bodies)
    handle = shop.start(dead, MaxNumberOfMessagesPerSecond=1)
    server.kill()
    server.start()
    shop = Shop(server, name)
    dead, orders = ((f"http://127.0.0.1:{server.port}/000000000000/{name}-{end}", arn) for end, arn in (("dead", dead[1]), ("orders", orders[1])))
    (task,) = shop.tasks(dead)
    assert (task["TaskHandle"], task["MaxNumberOfMessagesPerSecond"]) == (handle, 1)
    http = Client(server)
    (job,) = http.get("/redrives").json["redrives"]
    assert http.patch(f"/redrives/{job['id']}", {"rate": 1000}).status == 200
    assert shop.wait(dead, "COMPLETED")["ApproximateNumberOfMessagesMoved"] == len(bodies)
    assert shop.count(dead) == 0 and shop.bodies(orders) == bodies


def test_they_are_redrives(shop, dead, orders, http):
    """Seen and changed as such, with their rate and who started them."""
    shop.die(orders, dead, *"abcd")
    handle = shop.start(dead, MaxNumberOfMessagesPerSecond=1)
    (job,) = [j for j in http.get("/redrives").json["redrives"] if j["queue"] == f"{shop.name}-dead"]
    assert (job["kind"], job["state"], job["home"], job["rate"]) == ("redrive", "running", True, 1)
    assert http.patch(f"/redrives/{job['id']}", {"rate": 1000}).status == 200
    assert shop.wait(dead, "COMPLETED")["ApproximateNumberOfMessagesMoved"] == 4 and handle


def test_in_json(live, shop, dead, orders):
    """As SDKs of today ask."""
    shop.die(orders, dead, "a")
    raw = Raw(live, "json")
    assert raw("StartMessageMoveTask", SourceArn=dead[1]).keys() == {"TaskHandle"}
    shop.wait(dead, "COMPLETED")
    (task,) = raw("ListMessageMoveTasks", SourceArn=dead[1])["Results"]
    assert (task["Status"], task["ApproximateNumberOfMessagesMoved"], type(task["StartedTimestamp"])) == ("COMPLETED", 1, int)
    raw.close()


def test_rights(start, name):
    """Who moves messages reads from where they are, and writes to where they go."""
    if not has_amqp():
        pytest.skip("the program was built without AMQP, whose users they are")
    server = start("--amqp-user", "boss:1", "--amqp-user", "ann:2", "--amqp-permission", f"ann / ^$ {name}-orders ^{name}-dead$",
                   "--sqs-key", "key:secret:boss", "--sqs-key", "A:2:ann", test_clock=False)
    shop, ann = Shop(server, name), Shop(server, name, key="A", secret="2")
    dead, other = shop.queue("dead"), shop.queue("other")
    shop.source("orders", dead)
    handle = ann.start(dead)
    ann.wait(dead, "COMPLETED")
    assert refusal(ann.sqs.start_message_move_task, SourceArn=dead[1], DestinationArn=other[1])[:2] == (403, "AccessDenied")
    shop.source("second", dead)
    assert refusal(ann.sqs.start_message_move_task, SourceArn=dead[1])[:2] == (403, "AccessDenied")
    assert refusal(ann.sqs.start_message_move_task, SourceArn=other[1])[:2] == (403, "AccessDenied")
    shop.source("orders-2", other)
    shop.start(other)
    task = json.loads(base64.b64decode(handle)) | {"sourceArn": other[1]}
    stranger = base64.b64encode(json.dumps(task).encode()).decode()
    assert refusal(ann.sqs.cancel_message_move_task, TaskHandle=stranger)[:2] == (403, "AccessDenied")
