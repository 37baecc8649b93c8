"""Stock Wagtail, a small connection pool and the outbox, on a real PostgreSQL. All are set up from the guide alone."""
import json

import pytest

from lib import postgres, runbook
from lib.django_project import PAGE, TRANSACTION_TASKS, Project

# Edits and publishes pages through the admin site. Each save pauses before its commit, so that a task that was sent early would run early.
EDIT_PAGES = """
import time
from django.contrib.auth.models import User
from django.db.models.signals import post_save
from django.test import Client
from home.models import HomePage

def pause(instance, **_):
    if isinstance(instance, HomePage):
        time.sleep(0.3)

browser, home = Client(), HomePage.objects.get(slug="home")
browser.force_login(User.objects.create_superuser(word))
pages = [home.add_child(instance=HomePage(title="Draft", slug=f"{word[0].lower()}-{number}")) for number in range(10)]
post_save.connect(pause)
for number, page in enumerate(pages):
    reply = browser.post(f"/admin/pages/{page.pk}/edit/", {"title": f"{word} {number}", "slug": page.slug, "action-publish": "yes"})
    assert reply.status_code == 302, reply.status_code
"""
SEARCH = """
from django.test import Client
print(Client().get("/search/", {"query": word}).content.decode().count(f">{word} "))
"""
POOL_TASKS = '''
import threading
from django.db import connection, transaction


@task
def hang():
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("INSERT INTO ledger VALUES (-1)")
        threading.Event().wait()


@task
def healthy(number):
    with connection.cursor() as cursor:
        cursor.execute("INSERT INTO ledger VALUES (%s)", [number])
'''


@pytest.fixture
def database():
    with postgres.running() as server:
        yield server


def settings_of(database, **more):
    default = {"ENGINE": "django.db.backends.postgresql", "HOST": database.host, "PORT": 5432, "USER": "postgres", "NAME": "postgres"}
    return f"DATABASES = {{'default': {default | more}}}\n"


def test_wagtail_finds_every_edited_page(tmp_path, site, start, database):
    """With and without ATOMIC_REQUESTS in one test, because the migrations take most of its time."""
    settings = "mysite/settings/base.py"
    project = Project(tmp_path, site, start(test_clock=False), variant="-wagtail", create="python -m wagtail.bin.wagtail start mysite .",
                      settings=settings)
    project.queue.delete()
    project.append(settings, settings_of(database) + 'INSTALLED_APPS += ["django.contrib.postgres"]\n')
    project.run("python manage.py migrate")
    found = {}
    with project.worker(runbook.blocks("Set up", PAGE)[0]) as worker:
        worker.until(lambda: project.queue.client.get(project.queue.path).status == 200, lambda: "the worker creates no queue")
        project.run(runbook.blocks("Time limit", PAGE)[0])
        for word, atomic_requests in ("Aardvark", False), ("Bison", True):
            project.append(settings, f'DATABASES["default"]["ATOMIC_REQUESTS"] = {atomic_requests}\n')
            project.shell(f"word = {word!r}{EDIT_PAGES}")
            project.wait(worker, pending=0, processing=0)
            found[atomic_requests] = int(project.shell(f"word = {word!r}{SEARCH}"))
    assert found == {False: 10, True: 10}
    assert project.queue.counts()["dead"] == 0 and project.queue.counts()["succeeded"] >= 40


def test_two_hung_tasks_do_not_exhaust_a_pool_of_four_connections(tmp_path, site, start, database):
    """Their six attempts would hold more connections than the pool has."""
    project = Project(tmp_path, site, start(test_clock=False), variant="-wagtail")
    project.append("mysite/settings.py", settings_of(database, OPTIONS={"pool": {"min_size": 4, "max_size": 4}}))
    project.append("store/tasks.py", POOL_TASKS)
    database.query("CREATE TABLE ledger (number int)")
    runbook.run("Time limit", project.env, page=PAGE, replace={"600": 3})
    project.shell("hang.enqueue()\nhang.enqueue()")
    (project.folder / "supervisor").write_text(f"while true; do {runbook.blocks('Set up', PAGE)[0]} done")
    with project.start("sh supervisor") as supervisor:
        for failures in range(7):
            supervisor.until(lambda failures=failures: sum(message["retry_count"] for message in project.queue.all()) >= failures,
                             project.queue.counts)
            project.queue.batch([{"payload": json.dumps({"task": "store.tasks.healthy", "args": [failures]})}] * 10)
        project.wait(supervisor, pending=0, processing=0)
    assert [(message["status"], message["retry_count"]) for message in project.queue.all()] == [("dead", 3)] * 2 + [("succeeded", 0)] * 70
    assert database.query("SELECT count(*) FROM ledger") == "70"


@pytest.fixture
def outbox_project(tmp_path, site, start, database):
    project = Project(tmp_path, site, start(test_clock=False), variant="-wagtail")
    project.append("mysite/settings.py", settings_of(database))
    project.append("store/tasks.py", TRANSACTION_TASKS)
    project.use_outbox()
    return project


def test_the_outbox_under_the_fixture(outbox_project):
    assert " 48 passed" in outbox_project.run_cases("outbox_cases.py")
