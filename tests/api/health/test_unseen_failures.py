"""The notice that Nixie cannot see a queue's failures: beside the health, in the doctor and in the chat."""
import contextlib
import json

import pika
import pytest

from lib import servicebus, sqs
from lib.alerting import Timeline, bodies
from lib.observe import eventually
from lib.server import run
from lib.webhooks import Endpoint

DAY = 86400
GRACE = 40  # for which a consumer may return
TASK = {"task": "shop.bill", "id": "1"}
TASKIQ = {"task_name": "shop:bill", "task_id": "1"}
HOOK = {"x-nixie-crash-limit": True}


class Site(Timeline):
    def __init__(self, server, stack, pager, chat):
        super().__init__(server)
        self.stack, self.pager, self.chat = stack, pager, chat
        self.channel().queue_declare("jobs", durable=True)

    def channel(self, properties=None):
        connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", self.server.amqp_port, client_properties=properties))
        self.stack.callback(close, connection)
        channel = connection.channel()
        channel.confirm_delivery()
        return channel

    def consumer(self, queue="jobs", properties=None, no_ack=False):
        channel = self.channel(properties)
        channel.basic_consume(queue, lambda c, method, *_: no_ack or c.basic_ack(method.delivery_tag), auto_ack=no_ack)
        return channel

    def send(self, count=1, body=b"[]", headers=None, queue="jobs"):
        channel = self.channel()
        for _ in range(count):
            channel.basic_publish("", queue, body, pika.BasicProperties(headers=headers))

    def work(self, *consumers, **message):
        """Each consumer gets a message."""
        def succeeded():
            for consumer in consumers:
                consumer.connection.process_data_events()
            return self.info()["counts"]["succeeded"]

        expected = succeeded() + len(consumers)
        self.send(len(consumers), **message)
        eventually(lambda: succeeded() == expected)

    def run_laravel_job(self, **members):
        job = {"uuid": "1", "displayName": "Bill", "maxTries": None, "maxExceptions": None, "retryUntil": None, "data": {}, **members}
        self.run_over_sqs(json.dumps(job, separators=(",", ":")))

    def run_over_sqs(self, body):
        with contextlib.closing(sqs.Raw(self.server, "json")) as call:
            url = call("GetQueueUrl", QueueName="jobs")["QueueUrl"]
            call("SendMessage", QueueUrl=url, MessageBody=body)
            [message] = call("ReceiveMessage", QueueUrl=url)["Messages"]
            call("DeleteMessage", QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])

    def info(self, queue="jobs"):
        return self.client.get(f"/queues/{queue}").json

    def findings(self, queue="jobs"):
        return [f for f in self.client.get(f"/doctor?queue={queue}").json["findings"] if f["code"] == "D136"]

    def reason(self, seconds=2, queue="jobs"):
        self.wait(seconds)
        notice = self.info(queue).get("unseen_failures")
        assert len(self.findings(queue)) == bool(notice)
        return notice and notice["reason"]

    def told(self):
        self.wait(2)
        self.await_delivery()
        assert bodies(self.pager) == []
        return bodies(self.chat)

    def cli(self, *words):
        done = run(*words, "--server", f"http://127.0.0.1:{self.server.port}", "-o", "table")
        assert done.returncode == 0, done
        return done.stdout + done.stderr


def close(connection):
    with contextlib.suppress(pika.exceptions.AMQPError):
        connection.close()


@pytest.fixture
def open_site(start):
    with contextlib.ExitStack() as stack:
        pager, chat = (stack.enter_context(Endpoint(200)) for _ in range(2))
        flags = "--default.protect=true", "--pager", f"json:{pager.url}"
        yield lambda form="json": Site(start(*flags, "--chat", f"{form}:{chat.url}", amqp="127.0.0.1:0"), stack, pager, chat)


@pytest.fixture
def site(open_site):
    return open_site()


# -- When there is a notice

@pytest.mark.parametrize("message", [{"headers": TASK}, {"body": json.dumps({**TASK, "taskset": None})}], ids=["protocol 2", "protocol 1"])
def test_a_celery_task_without_the_hook_is_shown_with_its_remedy(site, message):
    worker = site.consumer()
    assert site.reason() is None
    site.work(worker, **message)
    assert site.reason() == "celery_without_hook"
    info, [finding], [told] = site.info(), site.findings(), site.told()
    notice = info["unseen_failures"]
    assert info["health"]["state"] == "healthy" and "nixie.hooks.celery(app)" in notice["fix"]
    assert (finding["severity"], finding["advisory"], finding["fact"]) == ("warn", True, notice["summary"])
    assert (told["kind"], told["summary"]) == ("unseen_failures", f"jobs: {notice['summary']}")
    assert told["fix"] == finding["fix"] == f"{notice['fix']}. If this is intended: nixie dismiss jobs"
    for words in ["queues"], ["queues", "jobs"], ["doctor", "jobs"]:
        assert "nixie.hooks.celery(app)" in site.cli(*words)
    site.client.patch("/queues/jobs", {"protect": False})
    assert [finding["severity"] for finding in site.findings()] == ["info"]


@pytest.mark.parametrize(("properties", "message"), [
    (HOOK, {"headers": TASK}), ({"x-nixie-crash-limit": False}, {"headers": TASK}),
    (None, {}), (None, {"headers": {"task": "resize"}}), (None, {"body": json.dumps(TASK)}), (None, {"body": b'{"task" "taskset"'}),
    (HOOK, {"headers": TASKIQ}), (None, {"headers": {"task_name": "resize"}}),
], ids=["hook", "dead_letters=False", "plain", "own header", "own body", "broken body", "Taskiq's hook", "own task_name"])
def test_other_consumers_that_acknowledge_get_none(site, properties, message):
    site.work(site.consumer(properties=properties), **message)
    assert site.reason() is None and site.told() == []


def test_a_taskiq_worker_has_it_until_one_with_the_hook_replaces_it(site):
    worker = site.consumer()
    site.work(worker, headers=TASKIQ)
    assert site.reason() == "taskiq" and "hooks.md#taskiq" in site.told()[0]["fix"]
    site.restart()
    idle = site.consumer()
    assert site.reason(DAY) == "taskiq"
    idle.connection.close()
    site.consumer(properties=HOOK)
    assert site.reason() is None and len(site.told()) == 1


@pytest.mark.parametrize(("job", "limit", "is_unseen"), [
    ({}, None, True), ({}, 5, True), ({"maxTries": 3}, None, True), ({"maxTries": 5}, 5, True), ({"maxTries": "many"}, None, True),
    ({"maxTries": 0, "retryUntil": 2000000000}, None, True), ({"maxTries": 0, "maxExceptions": 3}, None, True),
    ({"maxTries": 0}, None, False), ({"maxTries": 6}, 5, False), ({"maxTries": 0, "maxExceptions": 6}, 5, False)], ids=str)
def test_a_laravel_job_over_sqs_has_it_unless_nixie_gives_up_first(site, job, limit, is_unseen):
    site.client.queue("jobs").put(max_deliveries=limit)
    site.run_laravel_job(**job)
    assert site.reason() == ("laravel_sqs" if is_unseen else None)
    assert ["protect.md#laravel" in told["fix"] for told in site.told()] == [True] * is_unseen


def test_other_sqs_messages_get_none(site):
    for body in '{"uuid":"1"}', '{"uuid":"1","maxTries":3}', '{"uuid":"1","displayName":"Bill","maxTries":':
        site.run_over_sqs(body)
    assert site.reason() is None


def test_a_consumer_with_no_ack(site):
    site.consumer(no_ack=True)
    assert site.reason() == "no_ack" and "noAck: false" in site.told()[0]["fix"]


@pytest.mark.parametrize(("no_ack", "reason"), [(True, "no_ack"), (False, "celery_without_hook")])
def test_single_fetches_count_unless_they_are_few(site, no_ack, reason):
    site.send(3, headers=TASK)
    channel = site.channel()
    for expected in None, None, reason:
        assert channel.basic_get("jobs", auto_ack=no_ack)[0]
        assert site.reason() == expected
    assert site.reason(DAY) == reason


@pytest.mark.parametrize(("options", "reason"), [({"delete": True}, "no_ack"), ({}, None), ({"delete": True, "browse": True}, None)])
def test_service_bus_receivers(site, options, reason):
    servicebus.create_queue(site.client, "orders")
    with servicebus.Connection(site.server) as connection:
        connection.receiver("orders", **options)
        connection.receiver("orders/$deadletterqueue", delete=True)
        assert site.reason(queue="orders") == reason


@pytest.mark.parametrize("declaration", [
    {"durable": False}, {"exclusive": True}, {"auto_delete": True}, {"arguments": {"x-expires": 60000}}], ids=str)
def test_a_temporary_queue_gets_none(site, declaration):
    channel = site.channel()
    channel.queue_declare("replies", **{"durable": True, **declaration})
    channel.basic_consume("replies", lambda *_: None, auto_ack=True)
    site.send(queue="replies")
    assert site.reason(queue="replies") is None and site.told() == []


@pytest.mark.parametrize("role", ["dead_letters", "delay", "inferred"])
def test_a_queue_with_another_role_gets_none(site, role):
    site.client.queue("other").put(**({} if role == "inferred" else {"role": role}))
    if role == "inferred":
        site.client.queue("source").put(dead_target={"queue": "other"})
    site.consumer("other", no_ack=True)
    assert site.reason(queue="other") is None and site.told() == []


# -- Its end

@pytest.mark.parametrize("no_ack", [False, True])
def test_it_ends_when_the_last_such_worker_is_replaced(site, no_ack):
    old, new = site.consumer(no_ack=no_ack), site.consumer(properties=None if no_ack else HOOK)
    site.work(old, new, headers=None if no_ack else TASK)
    assert site.reason(DAY)
    old.connection.close()
    assert site.reason() and not site.reason(GRACE) and len(site.told()) == 1


def test_it_ends_when_a_polling_worker_takes_over(site):
    site.consumer(no_ack=True).connection.close()
    assert site.reason(DAY) == "no_ack"
    site.send()
    site.client.queue("jobs").claim()
    assert site.reason() is None


def test_it_ends_a_day_after_the_last_job_that_laravel_may_give_up(site):
    site.run_laravel_job()
    assert site.reason() == "laravel_sqs"
    site.run_laravel_job(maxTries=0)
    assert site.reason(DAY - 60) == "laravel_sqs" and site.reason(60) is None


def test_restarts_and_reconnections_neither_end_it_nor_repeat_it(site):
    for _ in range(2):
        worker = site.consumer()
        site.work(worker, headers=TASK)
        assert site.reason() and len(site.told()) == 1
        notice = site.info()["unseen_failures"]
        site.client.post("/queues/jobs/alerts/snooze", {"seconds": 1})  # rewrites the queue's other state
        site.restart()
        idle = site.consumer()
        assert site.reason(DAY) and site.info()["unseen_failures"] == notice
        idle.connection.close()
    assert len(site.told()) == 1


def test_the_chat_hears_of_it_again_only_after_a_week_without_it(site):
    site.consumer()
    for pause, messages in (0, 1), (6 * DAY, 1), (8 * DAY, 2):
        site.wait(pause)
        visitor = site.consumer(no_ack=True)
        assert site.reason() and len(site.told()) == messages
        visitor.connection.close()
        assert not site.reason(GRACE)


# -- The chat

def test_each_queue_has_its_own_message_in_slack(open_site):
    site = open_site("slack")
    for name in "a", "b":
        site.client.queue(name).put()
    site.client.queue("silent").put(alerts=[])
    for name in "a", "b", "silent":
        site.consumer(name, no_ack=True)
    site.wait(2)
    assert sorted(body["text"].split(": ")[:2] for body in site.told()) == [[name, "Nixie cannot see failures"] for name in "ab"]
    assert "nixie dismiss" in json.dumps(site.told()[0]["blocks"])


def test_a_queues_own_webhook_may_be_a_pager_and_is_not_told(site):
    site.client.queue("jobs").put(alerts=[{"kind": "unhealthy", "url": site.pager.url}])
    site.consumer(no_ack=True)
    assert site.reason() and site.told() == []


def test_a_snooze_postpones_the_message(site):
    site.client.post("/queues/jobs/alerts/snooze", {"seconds": 600})
    site.consumer(no_ack=True)
    assert site.reason() and site.told() == []
    assert site.reason(600) and len(site.told()) == 1


# -- Dismissal

def test_a_dismissal_is_durable_and_can_be_undone(site):
    assert "yes" in site.cli("dismiss", "jobs")
    site.restart()
    site.client.queue("jobs").put(max_retries=7)
    site.consumer(no_ack=True)
    assert site.reason() is None and site.told() == [] and site.info()["unseen_failures_dismissed"]
    site.cli("dismiss", "jobs", "--undo")
    assert site.reason() == "no_ack" and len(site.told()) == 1 and "unseen_failures_dismissed" not in site.info()
    site.cli("dismiss", "jobs")
    assert site.reason() is None and "cannot see" not in site.cli("queues")
    assert site.cli("audit").count("unseen failures dismissed") == 2
