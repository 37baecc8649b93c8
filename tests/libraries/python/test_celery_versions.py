"""The Celery hook with the last patch of each minor version, and with 5.6.2, the last whose pool forgets its jobs when it reconnects."""
import json
import uuid

import pika
import pytest

from lib import celery_workers as fixtures
from lib import python_hooks as hooks
from lib import restarts, sqs
from lib.python_library import AWS, SHOP_CAUSE, causes

broker, tasks = fixtures.broker, fixtures.tasks

FOLDER = "libraries/python/celery"
VERSIONS = ["5.2.7", "5.3.6", "5.4.0", "5.5.3", "5.6.2", "5.6.3", "5.7.0"]
PATCHES = {"gevent": "import gevent.monkey\ngevent.monkey.patch_all()\n", "eventlet": "import eventlet\neventlet.monkey_patch()\n"}
HOOK = "nixie.hooks.celery(app)\n"
APP = """
import os, time, celery, nixie
from shop import charge

def note(text):
    with open("ledger", "a") as ledger:
        print(text, file=ledger)

app = celery.Celery("tasks")
{setup}
@app.task(name="bill")
def bill(order):
    charge(order)

@app.task
def crash(*_):
    os.kill(os.getpid(), 9)

@app.task
def sleep(seconds):
    time.sleep(seconds)

@app.task(name="slow")
def slow(gate, order="good"):
    note("start")
    while not os.path.exists(gate):
        time.sleep(0.05)
    note("end")
    charge(order)
"""

every_version = pytest.mark.parametrize("version", VERSIONS)


@pytest.fixture
def celery_worker(program, broker, version):
    """The packages of an older version precede those of the newest."""
    def run(code, setup=HOOK, pool="prefork", concurrency=2, **variables):
        variants = [f"-{version}"] * (version != VERSIONS[-1]) + ["-eventlet"] * (pool == "eventlet") + [""]
        main = (f"\nassert celery.__version__ == {version!r}\n"
                f"app.worker_main('worker --pool={pool} --concurrency={concurrency} --without-mingle --without-gossip'.split())\n")
        worker = program(PATCHES.get(pool, "") + hooks.PATIENT + APP.format(setup=setup) + code + main, broker,
                         *(hooks.packages(FOLDER, variant) for variant in variants), **{"CELERY_BROKER_URL": broker.amqp_url, **variables})
        ledger = worker.output.with_name("ledger")
        ledger.touch()
        worker.notes = lambda: ledger.read_text().split()
        worker.signal = lambda name: ledger.with_name(name).touch()
        worker.wait_for = lambda condition: worker.until(condition, worker.notes)
        return worker
    return run


def send(broker, task, *args, task_id=None):
    headers = {"task": task, "id": task_id or str(uuid.uuid4())}
    properties = pika.BasicProperties(content_type="application/json", content_encoding="utf-8", delivery_mode=2, headers=headers)
    with pika.BlockingConnection(pika.URLParameters(broker.amqp_url)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("", "celery", json.dumps([args, {}, {}]), properties, mandatory=True)


def stop(broker):
    broker.http, broker.amqp = f"127.0.0.1:{broker.port}", f"127.0.0.1:{broker.amqp_port}"
    broker.client.close()
    broker.stop()


def restart(broker):
    stop(broker)
    broker.start()


def wait_for_counts(worker, tasks, succeeded, dead=0):
    worker.until(lambda: (tasks.counts()["succeeded"], tasks.counts()["dead"]) == (succeeded, dead), lambda: (tasks.counts(), worker.notes()))


# -- Uids

@pytest.mark.parametrize("version", [VERSIONS[0], VERSIONS[1], VERSIONS[-1]])
def test_a_uid_follows_the_retries_of_a_task(celery_worker, tasks):
    worker = celery_worker("""
@app.task(autoretry_for=[Exception], max_retries=2, default_retry_delay=0)
def retried(order):
    charge(order)

retried.apply_async(["bad"], headers={"nixie-uid": "order-17"})""", pool="solo")
    wait_for_counts(worker, tasks, succeeded=2, dead=1)
    assert [letter["headers"].get("nixie-uid") for letter in tasks.letters()] == ["order-17"]


# -- Lost connections

POOLS = [*((version, "prefork") for version in VERSIONS),
         *((version, pool) for version in ("5.5.3", VERSIONS[-1]) for pool in ("threads", "solo", "gevent", "eventlet"))]


@pytest.mark.parametrize("version, pool", POOLS)
def test_a_busy_worker_continues_after_a_restart(celery_worker, broker, tasks, pool):
    running = 1 if pool == "solo" else 2
    worker = celery_worker('app.conf.worker_prefetch_multiplier = 1\nslow.delay("gate"), slow.delay("gate", "bad")', pool=pool,
                           concurrency=running)
    worker.wait_for(lambda: len(worker.notes()) == running)
    restart(broker)
    if pool != "solo":
        worker.wait_for(lambda: tasks.counts()["processing"])
    for _ in range(5):
        send(broker, "bill", "good")
    worker.signal("gate")
    wait_for_counts(worker, tasks, succeeded=6, dead=1)
    assert worker.notes().count("end") == 2 + running and causes(tasks) == [SHOP_CAUSE]


@every_version
def test_busy_processes_get_no_task_after_a_restart_and_idle_ones_do(celery_worker, broker, tasks):
    worker = celery_worker('slow.delay("first")', concurrency=3)
    worker.wait_for(worker.notes)
    restart(broker)
    worker.wait_for(lambda: len(worker.notes()) == 2)
    for _ in range(6):
        send(broker, "bill", "good")
    wait_for_counts(worker, tasks, succeeded=6)
    worker.signal("first")
    wait_for_counts(worker, tasks, succeeded=7)
    worker.wait_for(lambda: worker.notes().count("end") == 2)

    restart(broker)
    for _ in range(3):
        send(broker, "slow", "second")
    worker.wait_for(lambda: worker.notes().count("start") == 5)


@every_version
def test_a_redelivery_has_its_own_outcome(celery_worker, broker, tasks):
    """The first run succeeds while the broker is down, and the second fails. Then a redrive and a retry reuse the task ID."""
    worker = celery_worker("""
@app.task(bind=True)
def varying(task):
    runs = open("ledger").read().count("start")
    slow("gate", "bad" if runs == 1 else "good")
    if runs == 2:
        raise task.retry(countdown=0)

open("ledger", "a").close()
varying.delay()""")
    worker.wait_for(worker.notes)
    stop(broker)
    worker.wait_for(lambda: "Cannot connect" in worker.output.read_text())
    worker.signal("gate")
    worker.wait_for(lambda: "end" in worker.notes())
    broker.start()
    wait_for_counts(worker, tasks, succeeded=0, dead=1)
    assert causes(tasks) == [SHOP_CAUSE]
    tasks.replay(tasks.letters()[0])
    worker.wait_for(lambda: [message["status"] for message in tasks.all()] == ["succeeded"] * 2)
    assert worker.notes() == ["start", "end"] * 4


@pytest.mark.parametrize("version", ["5.5.3", VERSIONS[-1]])
def test_a_worker_continues_on_its_second_broker_after_a_crash_of_the_first(celery_worker, broker, start, tasks):
    first = start(amqp="127.0.0.1:0", test_clock=False)
    worker = celery_worker('app.conf.worker_prefetch_multiplier = 1\nslow.apply_async(["gate"], task_id="same")',
                           CELERY_BROKER_URL=f"amqp://127.0.0.1:{first.amqp_port}/;{broker.amqp_url}")
    worker.wait_for(worker.notes)
    send(broker, "slow", "gate", "bad", task_id="same")
    with pika.BlockingConnection(pika.URLParameters(broker.amqp_url)) as connection:
        assert connection.channel().basic_get("celery")[0]  # marks it as redelivered
    first.kill()
    worker.wait_for(lambda: len(worker.notes()) == 2)
    worker.signal("gate")
    wait_for_counts(worker, tasks, succeeded=0, dead=1)


@pytest.mark.parametrize("version", ["5.5.3", VERSIONS[-1]])
def test_a_solo_task_outlasts_the_heartbeat_timeout(celery_worker, tasks):
    worker = celery_worker('app.conf.broker_heartbeat = 1\nsleep.delay(6)', pool="solo")
    wait_for_counts(worker, tasks, succeeded=1)
    assert tasks.all()[0]["deliveries"] == 1


# -- Failures


@every_version
def test_each_kind_of_failure_makes_a_dead_letter(celery_worker, tasks):
    worker = celery_worker("""
app.conf.worker_lost_wait = 1
crash.delay()
slow.apply_async(["never"], time_limit=1)
bill.delay("bad"), bill.delay("good")""")
    wait_for_counts(worker, tasks, succeeded=1, dead=3)
    assert [cause[0] for cause in causes(tasks)] == ["PaymentTimeout", "TimeLimitExceeded", "WorkerLostError"]


@every_version
def test_the_hook_knows_the_options_that_celery_sets_itself(celery_worker, tasks):
    tasks.put(protect=True, backoff={"kind": "fixed", "base_seconds": 3600})
    worker = celery_worker("""
app.task(charge, name="retried", autoretry_for=[Exception], max_retries=1, default_retry_delay=0).delay("bad")
(bill.si("bad") | bill.si("good")).delay(), slow.apply_async([".", "bad"], link_error=bill.si("good"))""", pool="solo")
    wait_for_counts(worker, tasks, succeeded=2, dead=1)
    worker.wait_for(lambda: tasks.info().get("retrying") == 2)
    assert [letter["headers"]["task"] for letter in tasks.letters()] == ["slow"]


@every_version
def test_the_time_limit_of_the_queue_frees_the_only_process(celery_worker, broker, tasks):
    """The hung task starts late, so it has not reached the limit when the server closes the channel."""
    tasks.put(max_attempt_seconds=3, max_retries=1)
    worker = celery_worker("""
@app.task
def hang_once():
    if not os.path.exists("hung"):
        os.mkdir("hung")
        time.sleep(600)

sleep.delay(2), hang_once.delay()""", concurrency=1)
    worker.wait_for(lambda: "has exceeded the queue's time limit" in worker.output.read_text())
    tasks.put(max_attempt_seconds=600)
    send(broker, "bill", "good")
    worker.wait_for(lambda: tasks.all()[-1]["status"] == "succeeded")


@pytest.mark.parametrize("version", ["5.5.3", VERSIONS[-1]])
def test_the_delivery_limit_ends_the_requeues_of_reject_on_worker_lost(celery_worker, tasks):
    tasks.put(max_deliveries=3)
    worker = celery_worker("""
app.conf.update(task_reject_on_worker_lost=True, worker_lost_wait=0.1)
crash.delay()""")
    wait_for_counts(worker, tasks, succeeded=0, dead=1)
    assert [(letter["deliveries"], letter["error_class"]) for letter in tasks.letters()] == [(3, "WorkerLostError")]


@every_version
def test_task_protocol_1(celery_worker, tasks):
    worker = celery_worker("""
app.conf.update(task_protocol=1, accept_content=["json", "pickle"], worker_lost_wait=1)
for options in {}, {"serializer": "pickle"}, {"compression": "gzip"}, {"message_id": "own"}:
    bill.apply_async(["bad"], **options)
crash.delay("é")""", C_FORCE_ROOT="1")
    wait_for_counts(worker, tasks, succeeded=0, dead=5)
    assert causes(tasks)[:4] == [SHOP_CAUSE] * 4 and causes(tasks)[4][0] == "WorkerLostError"


@pytest.mark.parametrize("version", [VERSIONS[-1]])
def test_task_protocol_1_over_sqs(celery_worker, broker):
    hooks.sqs_queue(broker, "celery")
    worker = celery_worker('app.conf.update(task_protocol=1, broker_transport_options={"is_secure": False})\n'
                           'bill.delay("bad"), bill.delay("good")', concurrency=1,
                           CELERY_BROKER_URL=f"sqs://key:secret@127.0.0.1:{broker.port}", **AWS)
    queue = broker.client.queue("celery")
    hooks.end_visibility(worker, queue, lambda: queue.counts()["succeeded"] == 1)
    hooks.expect(worker, queue, SHOP_CAUSE)


@pytest.mark.parametrize("version", VERSIONS[-2:])
def test_a_failed_task_stays_in_an_sqs_queue_without_a_redrive_policy(celery_worker, broker, tasks):
    worker = celery_worker(SQS_OPTIONS + 'bill.delay("bad"), bill.delay("good")', concurrency=1, **sqs_variables(broker))
    worker.wait_for(lambda: broker.client.get(tasks.path).status == 200 and tasks.counts()["succeeded"] and len(tasks.all()) == 2
                    and tasks.read(2)["status"] == "succeeded")
    assert tasks.read(1)["status"] != "succeeded"


# -- Outages of the SQS server

# kombu 5.5 acknowledges only between its polls, so they are short.
SQS_OPTIONS = 'app.conf.update(worker_prefetch_multiplier=1, broker_transport_options={"is_secure": False, "wait_time_seconds": 1})\n'
SQS_SETUPS = {"hook": HOOK, "reports only": "nixie.hooks.celery(app, dead_letters=False)\n", "no hook": ""}


def sqs_variables(broker):
    return {"CELERY_BROKER_URL": f"sqs://key:secret@127.0.0.1:{broker.port}", **AWS}


@pytest.mark.parametrize(("version", "setup"), [*((v, "hook") for v in VERSIONS), ("5.7.0", "reports only"), ("5.6.3", "no hook")])
def test_polling_resumes_after_the_sqs_server_was_down(celery_worker, broker, tasks, setup):
    def send_first_task_again():
        broker.client.close()
        sqs.connect(broker).send_message(QueueUrl="celery", MessageBody=tasks.payload(1).decode())

    worker = celery_worker(SQS_OPTIONS + 'bill.delay("good")', SQS_SETUPS[setup], concurrency=1, **sqs_variables(broker))
    restarts.assert_resumes(broker, worker, send_first_task_again, lambda: restarts.count_succeeded(broker, "celery"))


@every_version
def test_a_failed_deletion_frees_its_prefetch_slot(celery_worker, broker, tasks):
    worker = celery_worker(SQS_OPTIONS + 'slow.delay("finish"), bill.delay("good")', concurrency=1, AWS_MAX_ATTEMPTS="1",
                           **sqs_variables(broker))
    worker.wait_for(worker.notes)
    stop(broker)
    worker.signal("finish")
    worker.wait_for(lambda: "Could not connect to the endpoint URL" in worker.output.read_text())
    broker.start()
    worker.wait_for(lambda: tasks.read(2)["status"] == "succeeded")


# -- Existing settings

DJANGO = 'app.config_from_object({"CELERY_TASK_ACKS_LATE": False, "CELERY_TASK_ACKS_ON_FAILURE_OR_TIMEOUT": True}, namespace="CELERY")\n'
OLD_NAMES = 'app.conf.update(CELERY_ACKS_LATE=False, CELERY_TIMEZONE="UTC")\n'
MODULE = 'open("config.py", "w").write("CELERY_ACKS_LATE = False")\n'
LOAD = "app.conf.timezone\n"
CHECK = "assert app.conf.task_acks_late and not app.conf.task_acks_on_failure_or_timeout\n"
SETUPS = {
    "django": DJANGO + HOOK + CHECK,
    "django after the hook": HOOK + DJANGO + CHECK,
    "django, loaded before the hook": DJANGO + LOAD + HOOK + CHECK,
    "django, reloaded": HOOK + LOAD + DJANGO + CHECK,
    "old names": OLD_NAMES + HOOK + CHECK,
    "old names after the hook": HOOK + OLD_NAMES + CHECK,
    "environment": MODULE + 'os.environ["CELERY_CONFIG_MODULE"] = "config"\napp = celery.Celery("tasks")\n' + HOOK + CHECK,
    "assigned before the hook": "app.conf.update(task_acks_late=False, task_acks_on_failure=True)\n" + HOOK + CHECK,
}


@pytest.mark.parametrize("setup", SETUPS)
@pytest.mark.parametrize("version", [VERSIONS[0], "5.6.3", VERSIONS[-1]])
def test_the_hook_overrides_the_settings(celery_worker, tasks, setup):
    worker = celery_worker('bill.delay("bad"), bill.delay("good")', SETUPS[setup], pool="solo")
    hooks.expect(worker, tasks, SHOP_CAUSE)
    assert "leave no dead letter" not in worker.output.read_text()


@pytest.mark.parametrize("load", ["", LOAD])
@pytest.mark.parametrize("version", [VERSIONS[0], VERSIONS[-1]])
def test_an_assignment_after_the_hook_takes_precedence_and_is_logged(celery_worker, tasks, load):
    worker = celery_worker('bill.delay("bad")', HOOK + load + "app.conf.task_acks_late = False\n", pool="solo")
    wait_for_counts(worker, tasks, succeeded=1)
    assert "leave no dead letter" in worker.output.read_text()


@every_version
def test_the_options_of_a_task_take_precedence_and_are_logged(celery_worker, tasks):
    worker = celery_worker("""
for name, options in {"annotated": {}, "early": {"acks_late": False}, "lenient": {"acks_on_failure_or_timeout": True}}.items():
    app.task(charge, name=name, **options).delay("bad")
bill.delay("bad")""", DJANGO + 'app.conf.task_annotations = {"annotated": {"acks_late": False}}\n' + HOOK)
    hooks.expect(worker, tasks, SHOP_CAUSE, succeeded=3)
    assert tasks.letters()[0]["headers"]["task"] == "bill" and ": annotated, early, lenient\n" in worker.output.read_text()
