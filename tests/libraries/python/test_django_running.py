"""A Django task is a handler like any other, and leaves nothing behind. The contract suite also runs through `nixie_worker`."""
import json
import threading

import pytest

from lib import guides, python_library
from lib.django_project import Project
from lib.faulty_proxy import FaultyProxy

REUSING = "python manage.py nixie_worker --reuse-threads"
TASKS = '''
import asyncio, concurrent.futures, contextvars, functools, os, threading, time
from asgiref.sync import sync_to_async
from django.core.cache import caches
from django.db import connection, transaction
from django.utils import timezone, translation
from nixie.django import current_message

variable, local = contextvars.ContextVar("variable", default=None), threading.local()


def say(*words):
    os.write(1, " ".join(map(str, ("said", *words))).encode() + b"\\n")


def decorated(function):
    return functools.wraps(function)(lambda *args: function(*args))


@task
@decorated
async def behind_a_decorator():
    say("behind a decorator")


@task
async def forgets_await():
    return behind_a_decorator.func()


@task
@decorated
async def fails_behind_a_decorator():
    raise KeyError


@task
def fails_in_a_pool():
    return concurrent.futures.ThreadPoolExecutor().submit({}.pop, 1)


@task
def generator():
    yield


@task
@decorated
async def async_generator():
    yield


async def wait_for_reply():
    try:
        say("waiting")
        await asyncio.sleep(600)
    except asyncio.CancelledError:
        await asyncio.sleep(0)
        say("cancelled")
        raise


@task
async def waits():
    await wait_for_reply()


@task
async def rolls_back():
    try:
        await wait_for_reply()
    finally:
        await asyncio.sleep(0.2)
        say("rolled back")


def wait_for_lock():
    say("waiting")
    threading.Event().wait()


@task
def hangs():
    wait_for_lock()


@task
def hangs_in_an_executor():
    concurrent.futures.ThreadPoolExecutor().submit(wait_for_lock).result()


@task
async def blocks_its_loop():
    wait_for_lock()


@task
async def hangs_in_a_query():
    await sync_to_async(wait_for_lock)()


@task
async def hangs_in_a_thread():
    await asyncio.to_thread(wait_for_lock)


@task(takes_context=True, priority=7, max_retries=5)
def describe(context):
    task, message = context.task_result.task, current_message()
    say(task.queue_name, task.priority, task.backend, task.run_after and task.run_after.year, message.max_retries, *message.headers.items())


def look_and_change():
    say(translation.get_language(), timezone.get_current_timezone_name(), variable.get(), getattr(local, "value", None))
    translation.activate("de")
    timezone.activate("Asia/Tokyo")
    variable.set("left")
    local.value = "left"


@task
def leaves_state(fails):
    look_and_change()
    assert not fails


@task
async def leaves_state_async():
    await sync_to_async(look_and_change)()


@task
def counts_thread_uses():
    local.uses = getattr(local, "uses", 0) + 1
    say(local.uses)


@task
def outlasts_the_limit():
    counts_thread_uses.call()
    while not os.path.exists("finish"):
        time.sleep(0.02)


@task
def leaves_a_transaction_open():
    cursor = connection.cursor()
    cursor.execute("CREATE TABLE IF NOT EXISTS rows (n)")
    say(connection.in_atomic_block, cursor.execute("SELECT count(*) FROM rows").fetchone()[0])
    transaction.atomic().__enter__()
    cursor.execute("INSERT INTO rows VALUES (1)")


@task
def counts_reuses():
    with connection.cursor() as cursor:
        cursor.execute("CREATE TEMPORARY TABLE IF NOT EXISTS uses (n)")
        cursor.execute("INSERT INTO uses VALUES (1)")
        caches["default"].uses = getattr(caches["default"], "uses", 0) + 1
        say(cursor.execute("SELECT count(*) FROM uses").fetchone()[0], caches["default"].uses)
'''
SENTRY = '''
import json, sentry_sdk

class Transport(sentry_sdk.transport.Transport):
    def capture_envelope(self, envelope):
        if event := envelope.get_event():
            with open("events", "a") as file:
                print(json.dumps(event), file=file)

sentry_sdk.init(dsn="http://key@127.0.0.1/1", transport=Transport)
sentry_sdk.set_tag("site", "shop")
'''
SENTRY_TASKS = '''
import sentry_sdk

@task
def signs_in(user, failures):
    sentry_sdk.set_user({"id": user})
    sentry_sdk.add_breadcrumb(category="task", message=user)
    if current_message().attempt <= failures:
        raise KeyError(user)

@task
async def anonymous():
    raise ValueError
'''


@pytest.fixture
def project(project):
    project.append("store/tasks.py", TASKS)
    return project


def send(queue, *names, args=(), **fields):
    queue.batch([{"payload": json.dumps({"task": f"store.tasks.{name}", "args": args}), **fields} for name in names])


def said(worker):
    return [line.removeprefix("said ") for line in worker.output.read_text().splitlines() if line.startswith("said ")]


def test_no_task_succeeds_without_running(project):
    send(project.queue, "behind_a_decorator", "forgets_await", "fails_behind_a_decorator", "generator", "async_generator",
         "fails_in_a_pool")
    with project.worker() as worker:
        project.wait(worker, succeeded=2, dead=4)
    assert said(worker) == ["behind a decorator"] * 2
    assert sorted((letter["error_class"], letter["retry_count"]) for letter in project.queue.letters()) == [
        ("KeyError", 3), ("KeyError", 3), ("PermanentError", 1), ("PermanentError", 1)]
    assert "[task store.tasks.generator] PermanentError: the task returned a generator" in project.run("nixie groups default")


def test_the_time_limit_cancels_an_async_task_which_then_is_not_abandoned(project):
    project.queue.put(max_retries=1, max_attempt_seconds=2)
    send(project.queue, "waits", "behind_a_decorator")
    with project.worker("python manage.py nixie_worker --max-abandoned 0") as worker:
        project.wait(worker, succeeded=1, dead=1)
        worker.until(lambda: "cancelled" in said(worker), lambda: said(worker))
    assert python_library.causes(project.queue) == [("attempt_timeout", "the attempt exceeded the time limit of 2 s", "wait_for_reply (tasks.py)")]


def test_the_next_task_follows_the_rollback_of_a_cancelled_one(project):
    project.queue.put(max_retries=1, max_attempt_seconds=2)
    send(project.queue, "rolls_back", "behind_a_decorator")
    with project.worker("python manage.py nixie_worker") as worker:
        project.wait(worker, succeeded=1, dead=1)
    assert said(worker) == ["waiting", "cancelled", "rolled back", "behind a decorator"]


def test_the_grace_period_cancels_async_tasks_and_ends_the_process(project):
    send(project.queue, "waits", "hangs", "hangs_in_an_executor", "hangs_in_a_thread", "hangs_in_a_query")
    with project.worker("python manage.py nixie_worker --concurrency 5 --grace-seconds 0.1") as worker:
        worker.until(lambda: len(said(worker)) == 5, lambda: said(worker))
    assert said(worker)[5:] == ["cancelled"]
    assert [(message["status"], message["retry_count"]) for message in project.queue.all()] == [("pending", 0)] * 5


@pytest.mark.parametrize("name", ["hangs", "hangs_in_an_executor", "blocks_its_loop", "hangs_in_a_query", "hangs_in_a_thread"])
def test_a_hung_task_ends_the_process_with_an_error(project, name):
    project.queue.put(max_retries=1, max_attempt_seconds=2)
    send(project.queue, name)
    with project.start("python manage.py nixie_worker --max-abandoned 0") as worker:
        assert worker.process.wait(60) == 1 and "CommandError: 1 handler thread is hung" in worker.output.read_text()
    assert [letter["error_class"] for letter in project.queue.letters()] == ["attempt_timeout"]


def test_the_limits_apply_to_the_sum_of_the_queues(project):
    project.append("mysite/settings.py", 'TASKS["default"]["QUEUES"] = ["default", "other", "idle"]\n')
    queues = [project.queue, project.queue.client.queue("other")]
    for queue in queues:
        send(queue, *["behind_a_decorator"] * 10)
    assert project.run("python manage.py nixie_worker --concurrency 4 --max-jobs 13").count("said") == 13
    assert sorted((m["status"], m["retry_count"]) for queue in queues for m in queue.all()) == [("pending", 0)] * 7 + [("succeeded", 0)] * 13
    for queue in queues:
        queue.put(max_retries=1, max_attempt_seconds=2)
        send(queue, "hangs")
    assert "2 handler threads are hung" in project.run("! python manage.py nixie_worker --max-abandoned 1")


def test_the_surplus_of_a_claim_uses_no_delivery(project):
    def answer_both_claims_together(exchange):
        reply = exchange.forward()
        if exchange.path.endswith("/claim") and b'"lease"' in reply[1]:
            both.wait(60)
        exchange.reply(*reply)

    project.append("mysite/settings.py", 'TASKS["default"]["QUEUES"] = ["default", "other"]\n')
    queues, both = [project.queue, project.queue.client.queue("other")], threading.Barrier(2)
    for queue in queues:
        queue.put(max_deliveries=1)
        send(queue, "behind_a_decorator")
    with FaultyProxy(project.server.port) as proxy:
        proxy.intercept = answer_both_claims_together
        project.run(f"NIXIE_SERVER={proxy.address} python manage.py nixie_worker --max-jobs 1")
    assert [message["attempt"] for queue in queues for message in queue.claim_many(1)] == [2]


def test_a_task_sees_its_message_and_its_settings(project):
    project.append("mysite/settings.py", 'TASKS["default"]["QUEUES"] = ["default", "other"]\nTASKS["second"] = TASKS["default"]\n'
                                         'TASKS["default"]["OPTIONS"]["results"] = False\n')
    assert "from 1 to 10" in project.shell("""
import datetime
describe.enqueue()
describe.using(priority=0, max_retries=1).enqueue()
describe.using(priority=-33, queue_name="other", backend="second", run_after=datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC)).enqueue()
assert current_message() is None
try:
    describe.using(max_retries=11)
except Exception as error:
    print(error)
""")
    project.append("queues.yaml", guides.samples("django.md", "yaml")[0].replace("charge", "describe").replace(
        ', "args": [7], "kwargs": {"currency": "EUR"}', ""))
    project.run("nixie apply queues.yaml --yes && nixie schedules default monthly-fee --run")
    with project.worker() as worker:
        worker.until(lambda: len(said(worker)) == 4, lambda: said(worker))
    own_limit, scheduled, *others = sorted(said(worker))
    assert [own_limit, *others] == ["default 0 default None 1", "default 7 default None 5", "other -33 second 2020 5"]
    assert f"('nixie-due', '{project.queue.all()[-1]['headers']['nixie-due']}')" in scheduled


def test_reused_threads_keep_only_their_local_values(project):
    for fails in False, True:
        send(project.queue, "leaves_state", args=[fails], max_retries=1)
        send(project.queue, "leaves_state_async", "leaves_state_async")
    with project.worker(REUSING) as worker:
        project.wait(worker, succeeded=5, dead=1)
    assert said(worker) == ["en-us UTC None None"] + ["en-us UTC None left"] * 5


def test_an_abandoned_thread_is_not_reused(project):
    project.queue.put(max_retries=1, max_attempt_seconds=2)
    send(project.queue, "outlasts_the_limit")
    with project.worker(REUSING) as worker:
        project.wait(worker, dead=1)
        (project.folder / "finish").touch()
        worker.until(lambda: "state=SUCCESSFUL" in worker.output.read_text(), lambda: said(worker))
        for count in 1, 2, 3:
            send(project.queue, "counts_thread_uses")
            project.wait(worker, succeeded=count)
    assert said(worker) == ["1", "1", "2", "3"]


@pytest.mark.parametrize("command", ["python manage.py nixie_worker", REUSING])
@pytest.mark.parametrize("max_age", [0, 600])
def test_a_transaction_that_a_task_leaves_open_is_rolled_back(project, command, max_age):
    project.append("mysite/settings.py", f'DATABASES["default"]["CONN_MAX_AGE"] = {max_age}\n')
    send(project.queue, *["leaves_a_transaction_open"] * 3, max_retries=1)
    with project.worker(command) as worker:
        project.wait(worker, pending=0, processing=0)
    assert said(worker) == ["False 0"] * 3


@pytest.mark.parametrize("max_age, expected", [(0, ["1 1", "1 2", "1 3"]), (600, ["1 1", "2 2", "3 3"])])
def test_reused_threads_close_old_connections(project, max_age, expected):
    project.append("mysite/settings.py", f'DATABASES["default"]["CONN_MAX_AGE"] = {max_age}\n')
    send(project.queue, *["counts_reuses"] * 3)
    with project.worker(REUSING) as worker:
        project.wait(worker, succeeded=3)
    assert said(worker) == expected


def test_nothing_carries_over(project):
    for fails in False, True:
        send(project.queue, "leaves_state", args=[fails], max_retries=1)
        send(project.queue, "leaves_state_async", "leaves_state_async")
    with project.worker() as worker:
        project.wait(worker, succeeded=5, dead=1)
    assert said(worker) == ["en-us UTC None None"] * 6


@pytest.mark.parametrize("max_age, expected", [(0, ["1 1", "1 2", "1 3"]), (600, ["1 1", "2 2", "3 3"])])
def test_persistent_connections_and_caches_are_reused(project, max_age, expected):
    project.append("mysite/settings.py", f'DATABASES["default"]["CONN_MAX_AGE"] = {max_age}\n')
    send(project.queue, *["counts_reuses"] * 3)
    with project.worker() as worker:
        project.wait(worker, succeeded=3)
    assert said(worker) == expected


@pytest.mark.parametrize("command", ["python manage.py nixie_worker", REUSING])
@pytest.mark.parametrize("version", [2, 3])
def test_a_dead_task_is_one_event_in_sentry(tmp_path, site, start, version, command, refusing):
    def summary(event):
        breadcrumbs = [crumb["message"] for crumb in event.get("breadcrumbs", {}).get("values", ()) if crumb["category"] == "task"]
        return event["exception"]["values"][-1]["type"], (event.get("user") or {}).get("id"), breadcrumbs, event["tags"]["site"]

    project = Project(tmp_path, site, start(test_clock=False), variant=f"-sentry-{version}")
    project.append("mysite/settings.py", f'TASKS["default"]["OPTIONS"] = {{"enqueue_seconds": 1}}\n{SENTRY}')
    project.append("store/tasks.py", TASKS + SENTRY_TASKS)
    project.queue.put(max_attempt_seconds=3, backoff={"kind": "fixed", "base_seconds": 0})
    for user, failures in ("succeeds", 0), ("recovers", 2), ("dies", 3):
        send(project.queue, "signs_in", args=[user, failures])
    send(project.queue, "anonymous", "missing")
    send(project.queue, "waits", "hangs", max_retries=1)
    with project.worker(command) as worker:
        project.wait(worker, succeeded=2, dead=5)
    project.env["NIXIE_SERVER"] = refusing
    script = "from django.db import transaction\nfrom store.tasks import anonymous\nwith transaction.atomic():\n    anonymous.enqueue()"
    project.run(f"! python manage.py shell -c '{script}'")
    events = [json.loads(line) for line in (project.folder / "events").read_text().splitlines()]
    others = "ValueError", "UnknownTask", "TimeoutError", "TimeoutError", "UnavailableError"
    assert list(map(summary, events)) == [("KeyError", "dies", ["dies"], "shop"), *((name, None, [], "shop") for name in others)]
    assert len({event["contexts"]["trace"]["trace_id"] for event in events}) == len(events)
