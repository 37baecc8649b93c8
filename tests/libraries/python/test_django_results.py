"""The option `results` and cancellation, on SQLite. test_django_postgres.py has the tests with a real source."""
import pytest

from lib import access, guides, runbook
from lib.django_project import PAGE, TRANSACTION_TASKS

READ = """
from django.tasks import default_task_backend
for id in ids:
    try:
        result = charge.get_result(id)
        print(result.status, result.errors[-1].exception_class_path if result.errors else result.return_value, default_task_backend.cancel(id))
    except Exception as error:
        print(type(error).__name__)
"""


@pytest.mark.parametrize("option", ["on_commit", "outbox"])
def test_results_under_the_fixture(project, option):
    project.append("store/tasks.py", TRANSACTION_TASKS)
    if option == "outbox":
        project.use_outbox()
    assert " 47 passed" in project.run_cases("result_cases.py", with_transaction_cases=False)


def test_the_token_of_the_guide_runs_its_example_and_track_alone_reads_the_results(project):
    project.server.flags = [*project.server.flags, "--token", access.SERVER_TOKEN]
    project.server.http = f"127.0.0.1:{project.server.port}"
    project.server.restart()
    project.queue.client.token = access.SERVER_TOKEN
    project.queue.client.connect()
    runbook.run("Create a token", project.env | {"NIXIE_TOKEN": access.SERVER_TOKEN}, project.folder, page=PAGE)
    project.env["NIXIE_TOKEN_FILE"] = "shop.token"
    assert project.shell(*guides.samples("django.md#results", "python")).split() == ["READY", "True"]
    ids = project.shell("print(charge.enqueue(1, 'EUR').id, charge.enqueue(2, 'CHF').id)").split()
    with project.worker() as worker:
        project.wait(worker, succeeded=2, dead=1)
    project.env["NIXIE_TOKEN"] = access.grant(project.queue.client, "track").token
    ids += ["7c9e6679-7425-40de-944b-e07fc1f90ae7", "1"]
    assert project.shell(f"ids = {ids}{READ}").splitlines() == [
        "SUCCESSFUL {'rate': 1.0} False", "FAILED builtins.KeyError False", "TaskResultDoesNotExist", "TaskResultDoesNotExist"]
    project.env["NIXIE_TOKEN"] = access.grant(project.queue.client, "produce").token
    assert project.shell(f"ids = {ids[:1]}{READ}").split() == ["ApiError"]


def test_the_option_must_be_a_boolean(project):
    project.append("mysite/settings.py", 'TASKS["default"]["OPTIONS"]["results"] = "default"\n')
    assert "results of TASKS['default'] must be True or False" in project.run("! python manage.py check")
