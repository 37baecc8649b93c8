"""The outbox on SQLite. test_django_postgres.py has the tests with a real source."""
import pytest

from lib.django_project import TRANSACTION_TASKS

ENQUEUE = """
try:
    record.enqueue(1)
except Exception as error:
    print(type(error).__name__, error)
"""
KEEP_A_MAIL = """
from django.core.mail.backends.locmem import EmailBackend
EmailBackend()
"""
ROUTER = """
class Router:
    def allow_migrate(self, db, app_label, **hints):
        return app_label != "nixie_outbox"

DATABASE_ROUTERS = [Router()]
"""


@pytest.fixture(autouse=True)
def tasks(project):
    project.append("store/tasks.py", TRANSACTION_TASKS)


@pytest.mark.parametrize("options, count", [("", 58), ("--no-migrations -k 'delay or WithCommits'", 4)], ids=["migrated", "unmigrated"])
def test_transactions_under_the_fixture(project, options, count):
    project.use_outbox()
    assert f" {count} passed" in project.run_cases("outbox_cases.py", options)


def test_only_its_application_has_a_migration(project):
    assert "nixie" not in project.run("python manage.py showmigrations")
    project.use_outbox()
    project.run("python manage.py makemigrations --check nixie_outbox")
    assert "nixie_outbox.0001_initial... OK" in project.run("python manage.py migrate")


def test_sqlite_is_refused_outside_tests(project):
    project.use_outbox()
    project.run("python manage.py migrate")
    for earlier in "", KEEP_A_MAIL, f"import django.test\n{KEEP_A_MAIL}":
        assert "ImproperlyConfigured the server reads an outbox only from PostgreSQL" in project.shell(earlier + ENQUEUE)


def test_a_missing_application_is_named(project):
    project.append("mysite/settings.py", 'TASKS["default"]["OPTIONS"] = {"outbox": "default"}\n')
    advice = 'the option outbox of TASKS needs "nixie.django.outbox" in INSTALLED_APPS'
    assert f"(nixie.E001) {advice}" in project.run("! python manage.py check")
    assert f"ImproperlyConfigured {advice}" in project.shell(ENQUEUE)


def test_a_router_that_forbids_the_migration_is_named(project):
    project.use_outbox()
    project.append("mysite/settings.py", ROUTER)
    assert "(nixie.E002) DATABASE_ROUTERS" in project.run("! python manage.py check")


@pytest.mark.parametrize("options, error", [({"outbox": True}, "outbox of TASKS['default'] must be an alias in DATABASES"),
                                            ({"outbox": "default", "on_commit": "default"}, "has both on_commit and outbox")])
def test_wrong_options_are_named(project, options, error):
    project.append("mysite/settings.py", f'TASKS["default"]["OPTIONS"] = {options}\n')
    assert error in project.run("! python manage.py check")
