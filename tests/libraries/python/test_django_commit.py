"""The option `on_commit`."""
import json

import pytest

from lib.django_project import TRANSACTION_TASKS


@pytest.fixture(autouse=True)
def tasks(project):
    project.append("store/tasks.py", TRANSACTION_TASKS)


def test_transactions_under_the_fixture(project):
    assert "36 passed" in project.run_cases("on_commit_cases.py")


def test_the_id_names_the_task_in_the_worker_and_on_the_command_line(project):
    id = project.shell("with transaction.atomic():\n    print(print_id.enqueue().id)").strip()
    assert "store.tasks.print_id" in project.run(f"nixie show default {id}")
    with project.worker() as worker:
        assert f"running {id}" in project.wait(worker, succeeded=1)


def test_without_the_option_a_task_is_sent_at_once(project):
    project.append("mysite/settings.py", 'del TASKS["default"]["OPTIONS"]\n')
    id = project.shell("with transaction.atomic():\n    print(record.enqueue(1).id)\n    transaction.set_rollback(True)")
    assert project.queue.read(int(id))["payload"] == '{"task": "store.tasks.record", "args": [1], "kwargs": {}}'


def test_a_database_without_autocommit(project):
    project.append("mysite/settings.py", 'DATABASES["default"]["AUTOCOMMIT"] = False\n')
    project.shell("record.enqueue(1)\nwith transaction.atomic():\n    record.enqueue(2)\ntransaction.commit()\nrecord.enqueue(3)")
    assert [json.loads(message["payload"])["args"] for message in project.queue.all()] == [[1], [2]]


def test_an_outage_after_the_commit_is_logged_for_each_task(project, refusing):
    project.append("mysite/settings.py", f'TASKS["default"]["OPTIONS"] |= {{"server": "{refusing}", "enqueue_seconds": 1}}\n')
    output = project.shell("with transaction.atomic():\n    record.enqueue(1)\n    record.enqueue(2)\nprint('committed')")
    assert output.count("cannot send the task store.tasks.record") == 2 and "committed" in output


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
