"""Sending after the commit, without an outbox."""
import json

import pytest

from lib.django_project import TRANSACTION_TASKS


@pytest.fixture(autouse=True)
def tasks(project):
    project.append("store/tasks.py", TRANSACTION_TASKS)


def test_transactions_under_the_fixture(project):
    assert " 48 passed" in project.run_cases("on_commit_cases.py")


def test_the_id_names_the_task_in_the_worker_and_on_the_command_line(project):
    id = project.shell("with transaction.atomic():\n    print(print_id.enqueue().id)").strip()
    assert "store.tasks.print_id" in project.run(f"nixie show default {id}")
    with project.worker() as worker:
        assert f"running {id}" in project.wait(worker, succeeded=1)


def test_without_options_a_task_waits_for_its_transaction(project):
    project.append("mysite/settings.py", 'del TASKS["default"]["OPTIONS"]\n')
    id = project.shell("with transaction.atomic():\n    record.enqueue(1)\n    transaction.set_rollback(True)\nprint(record.enqueue(2).id)")
    [message] = project.queue.all()
    assert (message["id"], message["payload"]) == (int(id), '{"task": "store.tasks.record", "args": [2], "kwargs": {}}')


def test_a_second_database_without_autocommit_holds_back_no_task(project):
    project.append("mysite/settings.py", 'DATABASES["other"] = DATABASES["default"] | {"NAME": "other", "AUTOCOMMIT": False}\n')
    project.shell("from django.db import connections\nconnections['other'].cursor().execute('SELECT 1')\nrecord.enqueue(1)")
    assert len(project.queue.all()) == 1


def test_a_database_without_autocommit(project):
    project.append("mysite/settings.py", 'DATABASES["default"]["AUTOCOMMIT"] = False\n')
    project.shell("record.enqueue(1)\nwith transaction.atomic():\n    record.enqueue(2)\ntransaction.commit()\nrecord.enqueue(3)")
    assert [json.loads(message["payload"])["args"] for message in project.queue.all()] == [[1], [2]]


def test_an_outage_after_the_commit_is_raised_and_logged_for_each_task(project, refusing):
    project.append("mysite/settings.py", f'TASKS["default"]["OPTIONS"] |= {{"server": "{refusing}", "enqueue_seconds": 1}}\n')
    output = project.shell("""
import nixie
try:
    with transaction.atomic():
        record.enqueue(1)
        record.enqueue(2)
except nixie.UnavailableError:
    print("raised to the caller")
""")
    assert output.count("cannot send the task store.tasks.record") == 2 and "raised to the caller" in output


def test_wrong_options_are_named(project):
    output = project.shell("""
from nixie.django import NixieBackend
for options in {"on_commit": True}, {"on_commit": "missing"}, {"deploy_seconds": -1}, {"deploy_seconds": "9"}:
    try:
        NixieBackend("default", {"OPTIONS": options})
    except Exception as error:
        print(type(error).__name__, error)
""")
    assert [line.split()[:2] for line in output.splitlines()] == [["ImproperlyConfigured", name] for name in ["on_commit"] * 2 + ["deploy_seconds"] * 2]
