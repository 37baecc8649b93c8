"""Async tasks share one lasting event loop."""
import http.server
import json
import threading

import pytest

from lib import python_library
from lib.django_project import Project

TASKS = '''
import asyncio, os, sys, threading, time
from asgiref.sync import sync_to_async
from django.db import connection

background, barrier = set(), threading.Barrier(40)


def say(*words):
    os.write(1, " ".join(map(str, ("said", *words))).encode() + b"\\n")


def block():
    say("blocking")
    while not os.path.exists("finish"):
        time.sleep(0.02)


@task
async def healthy():
    say("healthy", id(asyncio.get_running_loop()))


@task
def plain():
    say("plain")


@task
async def waits():
    say("waiting")
    while not os.path.exists("finish"):
        await asyncio.sleep(0.02)


@task
async def blocks():
    block()


@task
async def blocks_in_a_child():
    await asyncio.gather(blocks.func())


@task
async def exits_in_a_child():
    async def child():
        sys.exit(3)
    await asyncio.gather(child())


@task
async def starts_in_background():
    async def serve():
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            say("cleaned up")
    background.add(asyncio.create_task(serve()))


@task
async def meets_the_others():
    def query():
        connection.ensure_connection()
        barrier.wait()
        say(id(connection.connection))
        barrier.wait()
    await sync_to_async(query)()
    await asyncio.to_thread(barrier.wait)
'''
HTTPX_TASKS = '''
import httpx

client = httpx.AsyncClient(base_url="http://127.0.0.1:{port}", trust_env=False, timeout=60)


@task
async def notify(number):
    (await client.get(f"/{{number}}")).raise_for_status()
'''
HTTPX_TEST = '''
import asyncio
from asgiref.sync import sync_to_async
from nixie.django import run_task
from store.tasks import healthy, notify


def test_requests(nixie_server):
    for number in range(40):
        notify.enqueue(number)
    nixie_server.drain("default", run_task)


def test_a_caller_keeps_its_own_loop(nixie_server, capfd):
    async def main():
        await sync_to_async(nixie_server.drain)("default", run_task)
        assert f"healthy {id(asyncio.get_running_loop())}" in capfd.readouterr().out

    healthy.enqueue()
    asyncio.run(main())
'''


class Receiver(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.server.numbers.append(int(self.path[1:]))
        self.send_response_only(204)
        self.end_headers()


@pytest.fixture
def receiver():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        server.numbers = []
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def project(project):
    project.append("store/tasks.py", TASKS)
    return project


def send(queue, *names):
    return queue.batch([{"payload": json.dumps({"task": f"store.tasks.{name}"})} for name in names])["ids"]


def said(worker, word=""):
    return [line.removeprefix("said ") for line in worker.output.read_text().splitlines() if line.startswith(f"said {word}")]


def start(worker, queue, name, word):
    """Sends a task, and waits until it has said the word."""
    [id] = send(queue, name)
    worker.until(lambda: said(worker, word), lambda: said(worker))
    return id


def test_a_modules_client_sends_each_request_once(tmp_path, site, start, receiver):
    project = Project(tmp_path, site, start(test_clock=False), variant="-httpx")
    project.append("mysite/settings.py", 'TASKS["default"]["QUEUES"] = ["default", "other"]\n')
    project.append("store/tasks.py", TASKS + HTTPX_TASKS.format(port=receiver.server_port))
    project.shell('for number in range(40): notify.using(queue_name="other" if number % 2 else "default").enqueue(number)')
    project.run("python manage.py nixie_worker --concurrency 2 --max-jobs 40")
    assert sorted(receiver.numbers) == list(range(40)) and project.queue.counts()["succeeded"] == 20
    project.append("test_requests.py", HTTPX_TEST)
    assert "2 passed" in project.run("python -m pytest --ds mysite.settings test_requests.py")
    assert receiver.numbers[40:] == list(range(40))


def test_running_tasks_share_no_connection_and_no_thread(project):
    send(project.queue, *["meets_the_others"] * 40)
    with project.worker("python manage.py nixie_worker --concurrency 40") as worker:
        project.wait(worker, succeeded=40)
    assert len(set(said(worker))) == 40


def test_the_loop_and_its_background_tasks_last_until_the_stop(project):
    project.queue.put(max_retries=1)
    send(project.queue, "healthy", "starts_in_background", "exits_in_a_child", "healthy")
    with project.worker() as worker:
        project.wait(worker, succeeded=3, dead=1)
        first, second = said(worker)
    assert first == second and said(worker)[2:] == ["cleaned up"]


@pytest.mark.parametrize("name", ["blocks", "blocks_in_a_child"])
def test_a_task_that_blocks_the_loop_costs_no_other_an_attempt(project, name):
    """The other queue has no time limit, so only the replacement of the loop frees its tasks."""
    project.append("mysite/settings.py", 'TASKS["default"]["QUEUES"] = ["default", "other"]\n')
    queue, other = project.queue, project.queue.client.queue("other")
    queue.put(max_retries=1, max_deliveries=1, max_attempt_seconds=3)
    other.put(max_retries=1, max_deliveries=2)
    with project.worker("python manage.py nixie_worker --concurrency 2") as worker:
        waiting = start(worker, other, "waits", "waiting")
        start(worker, queue, name, "blocking")
        send(queue, "healthy", "plain")
        project.wait(worker, succeeded=2, dead=1)
        worker.until(lambda: len(said(worker, "waiting")) == 2, lambda: said(worker))
        (project.folder / "finish").touch()
        worker.until(lambda: other.read(waiting)["status"] == "succeeded", other.all)
    assert len(said(worker, "healthy")) == 1
    assert python_library.causes(queue) == [
        ("attempt_timeout", "the attempt exceeded the time limit of 3 s", f"{'block' if name == 'blocks' else name} (tasks.py)")]


def test_a_task_within_its_time_limit_may_block_the_loop(project):
    project.append("mysite/settings.py", 'TASKS["default"]["QUEUES"] = ["default", "other"]\n')
    project.append("store/tasks.py", "import nixie\nnixie._runner.CLEANUP_SECONDS = -0.9  # checks the loop ten times a second\n")
    queue, other = project.queue, project.queue.client.queue("other")
    queue.put(max_retries=1, max_deliveries=1, max_attempt_seconds=1)
    with project.worker("python manage.py nixie_worker --concurrency 2") as worker:
        blocker = start(worker, other, "blocks", "blocking")
        [healthy] = send(queue, "healthy")
        worker.until(lambda: queue.read(healthy).get("deliveries") == 2 and queue.read(healthy)["status"] == "pending", queue.all)
        assert not said(worker, "healthy")
        (project.folder / "finish").touch()
        project.wait(worker, succeeded=1)
    assert (other.read(blocker)["status"], other.read(blocker)["deliveries"], len(said(worker, "healthy"))) == ("succeeded", 1, 1)


def test_the_wait_for_a_blocked_loop_is_not_taken_from_a_tasks_time_limit(project):
    """Each task is well within the limit, but all together are not."""
    project.append("store/tasks.py", '@task\nasync def blocks_briefly():\n    time.sleep(1.5)\n    say("done")\n')
    project.queue.put(max_retries=1, max_deliveries=1, max_attempt_seconds=8)
    send(project.queue, *["blocks_briefly"] * 8)
    with project.worker("python manage.py nixie_worker --concurrency 8") as worker:
        worker.until(lambda: (counts := project.queue.counts())["succeeded"] + counts["dead"] == 8, project.queue.counts)
    assert project.queue.counts()["succeeded"] == 8 and said(worker) == ["done"] * 8


def test_the_grace_period_ends_a_worker_whose_loop_is_blocked(project):
    project.queue.put(max_deliveries=1)
    with project.worker("python manage.py nixie_worker --concurrency 2 --grace-seconds 0.1") as worker:
        start(worker, project.queue, "blocks", "blocking")
        send(project.queue, "healthy")
        project.wait(worker, processing=2)
    project.queue.claim_many(2)
    assert [message["status"] for message in project.queue.all()] == ["dead", "processing"] and said(worker) == ["blocking"]
