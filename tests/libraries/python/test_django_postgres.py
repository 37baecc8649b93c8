"""Stock Wagtail, a small connection pool and the outbox, on a real PostgreSQL. All are set up from the guide alone."""
import json
import re

import pytest

from lib import outbox, postgres, runbook
from lib.django_project import PAGE, TRANSACTION_TASKS, Project
from lib.kafka import free_ports
from lib.observe import eventually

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
ENQUEUE_DURING_OUTAGE = """
from datetime import timedelta
from asgiref.sync import async_to_sync
from django.utils import timezone

with transaction.atomic():
    print(print_id.enqueue().id, async_to_sync(print_id.aenqueue)().id)
    with transaction.atomic():
        print_id.enqueue()
        transaction.set_rollback(True)
for minutes in 30, 120:
    print(print_id.using(run_after=timezone.now() + timedelta(minutes=minutes)).enqueue().id)
print(record.enqueue("x" * 1024 * 1024).id)
"""
# Cancels each task at a random time around the source's next poll, and reads its status until then.
CANCEL_DURING_POLLS = """
import concurrent.futures, json, random, time
from django.tasks import default_task_backend

def enqueue_and_cancel(number):
    with transaction.atomic():
        result = print_id.enqueue()
    deadline = time.monotonic() + random.Random(number).choice([0, 0, 0.02, 0.05, 0.1, 0.15])
    while time.monotonic() < deadline:
        result.refresh()
    with transaction.atomic():
        return result.id, default_task_backend.cancel(result.id)

with concurrent.futures.ThreadPoolExecutor(8) as pool:
    print(json.dumps(dict(pool.map(enqueue_and_cancel, range(400)))))
"""
# The source can read and store the row, but its deletion waits for the lock.
CANCEL_A_STORED_ROW = """
import subprocess
from django.db import connection
from django.tasks import default_task_backend

result = print_id.enqueue()
with transaction.atomic(), connection.cursor() as cursor:
    cursor.execute("SELECT FROM nixie_outbox FOR UPDATE")
    subprocess.run(["nixie", "source", "resume", "shop"], check=True, capture_output=True)
    print(default_task_backend.cancel(result.id), print_id.get_result(result.id).status)
    cursor.execute("SELECT count(*) FROM nixie_outbox")
    print(*cursor.fetchone())
"""
CANCEL_UNREAD_ROWS = """
import nixie
from django.tasks import default_task_backend

with transaction.atomic():
    kept = print_id.enqueue()
    own = print_id.enqueue()
    with transaction.atomic():
        print(default_task_backend.cancel(own.id))
        transaction.set_rollback(True)
try:
    default_task_backend.cancel(kept.id)
except nixie.UnavailableError:
    print(print_id.get_result(kept.id).status, kept.id)
"""


@pytest.fixture
def database():
    with postgres.running(free_ports(1)[0]) as server:
        yield server


def settings_of(database, **more):
    default = {"ENGINE": "django.db.backends.postgresql", "HOST": database.host, "PORT": database.port, "USER": "postgres", "NAME": "postgres"}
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
    with project.worker(runbook.blocks("Run a worker", PAGE)[0]) as worker:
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
    (project.folder / "supervisor").write_text(f"while true; do {runbook.blocks('Run a worker', PAGE)[0]} done")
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
    secrets = outbox.write_secrets(tmp_path / "secrets", **{"shop-db": outbox.PASSWORD})
    server = start(*secrets, "--payload-max", "1M", test_clock=False)
    project = Project(tmp_path, site, server, variant="-wagtail")
    project.append("mysite/settings.py", settings_of(database))
    project.append("store/tasks.py", TRANSACTION_TASKS)
    project.use_outbox()
    return project


@pytest.fixture
def connected(outbox_project, database):
    """A project whose outbox the server reads."""
    database.query(f"CREATE ROLE nixie LOGIN PASSWORD $${outbox.PASSWORD}$$")
    runbook.run("Connect the outbox", outbox_project.env, outbox_project.folder, page=PAGE,
                replace={"db/shop": f"127.0.0.1:{database.port}/postgres"})
    outbox_project.server.http = f"127.0.0.1:{outbox_project.server.port}"
    return outbox_project


def test_the_outbox_under_the_fixture(outbox_project):
    assert " 58 passed" in outbox_project.run_cases("outbox_cases.py")


def test_the_worker_reports_an_outbox_that_nobody_reads(outbox_project, database):
    outbox_project.run("python manage.py migrate nixie_outbox")
    database.query("INSERT INTO nixie_outbox (queue, message, created_at) VALUES ('default', '{}', now() - interval '4 min')")
    assert "has waited" not in outbox_project.shell("from nixie.django._outbox_watch import report_overdue_row\nreport_overdue_row('default')")
    database.query("UPDATE nixie_outbox SET created_at = now() - interval '1 hour'")
    with outbox_project.worker() as worker:
        worker.until(lambda: "has waited for 60 minutes" in worker.output.read_text(), lambda: "no error was logged", 60)


def test_the_migration_creates_the_table_of_the_manual(outbox_project, database):
    def schema(name):
        done = database.run("pg_dump", "--schema-only", "--no-privileges", "--table", "nixie_outbox*", name)
        assert "GENERATED ALWAYS" in done.stdout, done.stderr
        return [line for line in done.stdout.splitlines() if not line.startswith("\\")]  # these have a random key

    outbox_project.run("python manage.py migrate")
    assert schema("postgres") == schema(outbox.Database(database).name)
    outbox_project.run("python manage.py migrate nixie_outbox zero")
    database.query(outbox.table_sql())
    assert "FAKED" in outbox_project.run("python manage.py migrate --fake-initial")


def test_the_outbox_keeps_the_committed_tasks_while_the_server_is_down(connected, database):
    project, server = connected, connected.server
    server.kill()
    ids = project.shell(ENQUEUE_DURING_OUTAGE).split()
    assert database.query("SELECT count(*) FROM nixie_outbox") == "5"
    database.query("UPDATE nixie_outbox SET created_at = created_at - interval '1 hour'")

    server.start()
    eventually(lambda: database.query("SELECT count(*) FROM nixie_outbox") == "0", 120)
    project.queue.client.connect()
    with project.worker() as worker:
        output = project.wait(worker, succeeded=3, pending=1, processing=0)
    assert re.findall(r"running (\S+)", output) == ids[:3]
    assert "store.tasks.print_id" in project.run(f"nixie show default {ids[3]}")
    [oversized] = project.queue.client.queue("shop").letters()
    assert (oversized["error_class"], oversized["source"]["offset"]) == ("MessageTooLarge", ids[4])
    assert project.shell(f"print(record.get_result({ids[4]!r}).status)").strip() == "FAILED"


def set_enqueue_seconds(project, seconds):
    project.append("mysite/settings.py", f'TASKS["default"]["OPTIONS"]["enqueue_seconds"] = {seconds}\n')


@pytest.mark.parametrize("isolation", ["read committed", "repeatable read"])
def test_a_task_runs_exactly_if_its_cancellation_returned_false(connected, database, isolation):
    """Each `refresh` also shows that a task is always in the table or on the server."""
    database.query(f"ALTER ROLE postgres SET default_transaction_isolation = '{isolation}'")
    set_enqueue_seconds(connected, 120)
    with connected.worker() as worker:
        cancelled = json.loads(connected.shell(CANCEL_DURING_POLLS))
        eventually(lambda: database.query("SELECT count(*) FROM nixie_outbox") == "0", 120)
        output = connected.wait(worker, pending=0, processing=0)
    assert sorted(re.findall(r"running (\S+)", output)) == sorted(id for id, is_cancelled in cancelled.items() if not is_cancelled)
    assert len(cancelled) == 400


def test_every_task_without_a_worker_can_be_cancelled_directly_after_its_commit(connected):
    set_enqueue_seconds(connected, 120)
    assert list(json.loads(connected.shell(CANCEL_DURING_POLLS.replace("400", "80"))).values()) == [True] * 80
    assert connected.queue.counts()["pending"] == 0


def test_a_row_that_is_stored_but_not_yet_deleted_is_cancelled_on_the_server(connected, database):
    set_enqueue_seconds(connected, 120)
    connected.run("nixie source pause shop")
    connected.server.restart()  # ends a poll that began before the pause
    assert connected.shell(CANCEL_A_STORED_ROW).split() == ["True", "FAILED", "1"]
    connected.server.restart(kill=True)
    eventually(lambda: database.query("SELECT count(*) FROM nixie_outbox") == "0", 120)
    connected.queue.client.connect()
    assert connected.queue.counts()["pending"] == 0


@pytest.mark.parametrize("outage", ["server", "source"])
def test_an_unread_row_is_ready_and_only_its_own_transaction_cancels_it(connected, database, outage):
    set_enqueue_seconds(connected, 1)
    if outage == "source":
        connected.run("nixie source pause shop")
    connected.server.kill()
    if outage == "source":
        connected.server.start()
    is_cancelled, status, kept = connected.shell(CANCEL_UNREAD_ROWS).split()
    assert (is_cancelled, status, database.query("SELECT uuid FROM nixie_outbox")) == ("True", "READY", kept)


def test_results_under_the_fixture(outbox_project):
    assert " 47 passed" in outbox_project.run_cases("result_cases.py", with_transaction_cases=False)
