"""Renamed, moved and new tasks, and the messages of earlier releases."""
import json

from lib.client import at, seconds
from lib.django_project import Project


def send(project, name, **fields):
    return project.queue.enqueue(json.dumps({"task": name, "args": [], "kwargs": {}}), **fields)


def test_a_task_is_found_under_each_of_its_names(project):
    project.append("store/mail.py", "from django.tasks import task\n@task\ndef moved(): print('ran moved')\ndef plain(): print('ran plain')\n")
    project.append("store/lazy.py", "print('imported by a message')\n")
    project.append("store/tasks.py", """
import importlib.util, sys
from django.utils.functional import SimpleLazyObject
from store.mail import moved, plain

renamed = moved
declared_here = task(plain)
lazy_object = SimpleLazyObject(lambda: importlib.import_module("store.lazy"))

def __getattr__(name):
    if name == "lazy_attribute":
        importlib.import_module("store.lazy")
    raise AttributeError(name)

spec = importlib.util.find_spec("store.lazy")
spec.loader = importlib.util.LazyLoader(spec.loader)
sys.modules["store.lazy"] = importlib.util.module_from_spec(spec)
spec.loader.exec_module(sys.modules["store.lazy"])
""")
    project.append("mysite/settings.py", 'del TASKS["default"]["OPTIONS"]\n')
    for name in "mail.moved", "tasks.moved", "tasks.renamed", "mail.plain", "tasks.declared_here":
        send(project, f"store.{name}")
    for name in "tasks.plain", "tasks.lazy_object", "tasks.lazy_attribute", "lazy.anything":
        send(project, f"store.{name}")
    with project.worker("python -u manage.py nixie_worker") as worker:
        output = project.wait(worker, succeeded=5, dead=4)
    assert (output.count("ran moved"), output.count("ran plain")) == (3, 2) and "imported by a message" not in output


def test_a_new_task_waits_for_a_newer_worker(project):
    message = send(project, "store.tasks.welcome", max_retries=1)
    with project.worker() as old:
        old.until(lambda: "available_at" in project.queue.read(message), project.queue.counts)
    project.append("store/tasks.py", "@task\ndef welcome(): pass\n")
    with project.worker() as new:
        project.wait(new, succeeded=1)
    assert project.queue.read(message)["retry_count"] == 0


def test_the_wait_begins_with_the_first_delivery_and_ends_after_deploy_seconds(tmp_path, site, start):
    def has_settled():
        return project.queue.read(message).get("deliveries", 0) > len(delays) and project.queue.read(message)["status"] != "processing"

    project, now, delays = Project(tmp_path, site, start()), 7200, []
    project.queue.client.now = at(0)
    project.queue.put(max_deliveries=3, backoff={"kind": "fixed", "base_seconds": 0})  # the waits use none
    message = send(project, "store.tasks.missing", delay_seconds=3600)
    project.queue.client.now = at(now)
    project.queue.counts()
    with project.worker() as worker:
        while now < 7200 + 900:
            worker.until(has_settled, project.queue.all)
            waiting = project.queue.read(message)
            assert waiting["retry_count"] == 0
            delays.append(int(seconds(waiting["available_at"], at(now))))
            now += delays[-1]
            project.queue.client.now = at(now)
        project.wait(worker, dead=1)
    assert delays == [5, 10, 20, 40, *[60] * 13, 45]
    assert [(letter["error_class"], letter["retry_count"]) for letter in project.queue.letters()] == [("UnknownTask", 3)]


def test_a_message_of_release_0_8_keeps_its_id_and_its_declared_priority(project):
    project.append("store/tasks.py", """
@task(takes_context=True, priority=20)
def report(context):
    print("running", context.task_result.id, context.task_result.task.priority, flush=True)
""")
    message = send(project, "store.tasks.report", key="store.tasks.report", priority=7)
    with project.worker() as worker:
        assert f"running {message['id']} 20" in project.wait(worker, succeeded=1)


def test_the_applications_own_id_in_a_payload_is_not_the_id_of_the_result(project):
    project.append("store/tasks.py", """
@task(takes_context=True)
def report(context):
    print("running", context.task_result.id, flush=True)
""")
    message = project.queue.enqueue(json.dumps({"task": "store.tasks.report", "id": "nightly"}))
    with project.worker() as worker:
        assert f"running {message['id']}\n" in project.wait(worker, succeeded=1)
