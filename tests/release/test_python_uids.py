"""Python's and Django's producers, workers and queued tasks of release 0.9, which has no uids, in every combination with today's."""
import contextlib
import json
import re

import pytest

from lib import outbox, postgres
from lib.client import Client
from lib.django_project import Project
from lib.kafka import free_ports
from lib.observe import eventually
from lib.server import NIXIE, ROOT

from .conftest import Released

pytestmark = pytest.mark.parametrize("release", ["651b0673"], indirect=True)

VERSIONS = ["old", "new", "results"]  # the last is today's library with that option. Each worker serves the queue of its name
SETTINGS = """
import os
INSTALLED_APPS += ["nixie.django.outbox"]
results = {"results": True} if os.environ["VERSION"] == "results" else {}
TASKS = {alias: {"BACKEND": "nixie.django.NixieBackend", "QUEUES": ["default", "old", "new", "results"], "OPTIONS": options | results}
         for alias, options in [("default", {}), ("commit", {"on_commit": "default"}), ("outbox", {"outbox": "default"})]}
"""
TASKS = """
@task(takes_context=True)
def answer(context):
    print("running", context.task_result.id, flush=True)
    return 42
"""
ENQUEUE = """
import datetime, json
from django.db import transaction

tomorrow = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=1)
with transaction.atomic():
    print(json.dumps([{"queue": queue, "is_delayed": bool(run_after),
                       "id": answer.using(backend=backend, queue_name=queue, run_after=run_after).enqueue().id}
                      for backend in ("default", "commit", "outbox") for queue in ("old", "new", "results") for run_after in (None, tomorrow)]))
"""
READ_RESULTS = """
import json

def read(id):
    result = answer.get_result(id)
    try:
        return [result.status, result.return_value]
    except ValueError:
        return [result.status, None]

print(json.dumps([read(task["id"]) for task in tasks]))
"""
CANCEL = {
    "old": "import nixie\nprint(*(nixie.Client().cancel(task['queue'], task['id']) for task in tasks))",
    "results": "from django.tasks import task_backends\nprint(*(task_backends['outbox'].cancel(task['id']) for task in tasks))",
}
CANCEL["new"] = CANCEL["old"]
PLAIN_ENQUEUE = """
import nixie, os
for queue in "old", "new", "results":
    nixie.Client().enqueue(queue, "x", **({} if os.environ["VERSION"] == "old" else {"uid": os.environ["VERSION"]}))
"""
PLAIN_WORK = """
import nixie, os
version = os.environ["VERSION"]
nixie.Worker(version, lambda message: "x" * 100_000 if message.headers.get("nixie-uid") == "new" else "done", max_jobs=3,
             **({"results": True} if version == "results" else {})).run()
"""


class Site:
    """One project and server, on which each command chooses its library."""

    def __init__(self, release, project, server_version):
        self.project, self.server, self.server_version = project, project.server, server_version
        self.packages = project.env["PYTHONPATH"].partition(":")[2]
        self.libraries = {version: (release if version == "old" else ROOT) / "clients/python" for version in VERSIONS}

    def using(self, version):
        self.project.env |= {"VERSION": version, "PYTHONPATH": f"{self.libraries[version]}:{self.packages}"}
        return self.project

    def upgrade_if_planned(self):
        if self.server_version == "upgraded":
            self.server.program, self.server.http = str(NIXIE), f"127.0.0.1:{self.server.port}"
            self.server.restart()

    def counts(self, queue):
        with contextlib.closing(Client(self.server)) as client:
            return client.queue(queue).counts()


@pytest.fixture(params=["old", "new", "upgraded"])
def site(request, release, tmp_path):
    """An upgraded server is the old one until the tasks are queued."""
    program = NIXIE if request.param == "new" else release / "build/nixie"
    with Released(program, tmp_path / "data", *outbox.write_secrets(tmp_path / "secrets"), test_clock=False) as server:
        project = Project(tmp_path, ROOT / "clients/python", server, variant="-wagtail")
        project.append("mysite/settings.py", SETTINGS)
        project.append("store/tasks.py", TASKS)
        yield Site(release, project, request.param)


@pytest.fixture
def database(site):
    with postgres.running(free_ports(1)[0]) as server:
        database = outbox.Database(server)
        settings = {"ENGINE": "django.db.backends.postgresql", "HOST": server.host, "PORT": server.port, "USER": "postgres", "NAME": database.name}
        site.project.append("mysite/settings.py", f"DATABASES = {{'default': {settings}}}\n")
        outbox.Shop(site.server, database).add(allow=VERSIONS)
        yield database


def test_djangos_tasks(site, database):
    tasks = [task for version in VERSIONS for task in json.loads(site.using(version).shell(ENQUEUE))]
    database.wait_until_empty()
    site.upgrade_if_planned()
    due, delayed = ([task for task in tasks if task["is_delayed"] == is_delayed] for is_delayed in (False, True))

    for version in VERSIONS:
        with site.using(version).worker(f"python manage.py nixie_worker {version}") as worker:
            eventually(lambda version=version: site.counts(version)["succeeded"] == 9)
        assert sorted(re.findall(r"running (\S+)", worker.output.read_text())) == sorted(task["id"] for task in due if task["queue"] == version)
        own = [task for task in delayed if task["queue"] == version]
        assert site.using(version).shell(f"tasks = {own}\n{CANCEL[version]}").split() == ["True"] * 9
        assert site.counts(version)["pending"] == 0

    stores_results = site.server_version != "old"
    assert json.loads(site.using("results").shell(f"tasks = {due + delayed}{READ_RESULTS}")) == [
        *(["SUCCESSFUL", 42 if stores_results and task["queue"] == "results" else None] for task in due), *[["FAILED", None]] * 27]


def test_plain_messages(site):
    for version in VERSIONS:
        site.using(version).shell(PLAIN_ENQUEUE)
    site.upgrade_if_planned()
    for version in VERSIONS:
        site.using(version).shell(PLAIN_WORK)
        with contextlib.closing(Client(site.server)) as client:
            messages = [client.queue(version).read(message) for message in client.queue(version).all()]
        assert [(message["status"], message["deliveries"]) for message in messages] == [("succeeded", 1)] * 3
        expected = ["done", "too_large", "done"] if version == "results" and site.server_version != "old" else [None] * 3
        assert [message.get("result") or message.get("result_omitted") for message in messages] == expected

    output = site.using("new").shell("import nixie\ntry:\n    print(nixie.Client().outcome('results', 'results').result)\n"
                                     "except nixie.ApiError as error:\n    print(type(error).__name__)")
    assert output.strip() == {"old": "ApiError", "upgraded": "NotFoundError", "new": "done"}[site.server_version]
