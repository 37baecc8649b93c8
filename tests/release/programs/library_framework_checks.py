"""The samples for web frameworks and Django's tasks."""
import json
import shutil
import socket
import urllib.request

from lib import django_project, postgres
from lib.guides import replaced
from lib.http_proxy import reserved_port
from lib.python_hooks import packages

from .library_builds import TESTS, write
from .library_protocol_checks import add_outbox_source
from .library_samples import BLOCKS, check
from .library_trial import expect

SETTINGS, TASKS = BLOCKS["workers/django#set-up.python"], BLOCKS["workers/django#run-a-worker.python"]
SQLITE = {"ENGINE": "django.db.backends.sqlite3", "NAME": "db.sqlite"}
MANAGE = "import django.core.management\ndjango.core.management.execute_from_command_line()\n"


def order_twice(trial, command, queue):
    """The service must run one job, and recognize the second request as a duplicate."""
    def is_listening():
        with socket.socket() as connection:
            return connection.connect_ex(("127.0.0.1", port)) == 0

    def is_duplicate():
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{port}/orders/7", b"", 120) as reply:
            return json.load(reply)["duplicate"]

    with reserved_port() as port:
        service = trial.start(command, PORT=str(port))
        service.until(is_listening, lambda: "the service does not listen")
    assert [is_duplicate(), is_duplicate()] == [False, True]
    expect(service, trial.client.queue(queue))
    assert trial.jobs(queue) == [{"order": 7}]


@check("workers/web-frameworks#fastapi.python")
def fastapi(trial):
    order_twice(trial, trial.program(trial.text, TESTS / "libraries/python/web/app", packages("libraries/python/web"),
                                     command="python -m uvicorn main:app --host 127.0.0.1 --port $PORT"), "charges")


@check("workers/web-frameworks#express.ts")
def express(trial):
    order_twice(trial, trial.program(trial.text), "orders")


@check("workers/java#spring-boot.java")
def spring_boot(trial):
    service = """package shop;
@org.springframework.stereotype.Service
public class OrderService { void place(String order) { Integer.parseInt(order); } }"""
    program = trial.start(trial.program(trial.text, service, packages="libraries/java/spring"))
    expect(program, trial.queue("orders", "invalid", "1", max_retries=1), dead="invalid")


@check("workers/web-frameworks#django.python", "workers/web-frameworks#django-2.python")
def django_5(trial):
    app = shutil.copytree(TESTS / "libraries/python/web/app", trial.build.new_folder() / "app")
    write(app, {"store/views.py": BLOCKS["workers/web-frameworks#django.python"],
                "store/management/commands/worker.py": BLOCKS["workers/web-frameworks#django-2.python"]})
    queue = trial.queue("charges", '{"order": 404}')
    command = trial.program(MANAGE, app, packages("libraries/python/web"), command="""python main.py migrate --run-syncdb
        python main.py shell -c 'from store import views; views.place(None)'
        python main.py worker""")
    [letter] = expect(trial.start(command, DJANGO_SETTINGS_MODULE="store.settings"), queue, dead="does not exist")
    assert letter["reason"] == "permanent"


def django_6(trial, database, settings=SETTINGS, **files):
    """Returns the prefix of a command in a project with the guide's settings and task. Wagtail's packages include psycopg."""
    settings = f"SECRET_KEY = 'test'\nUSE_TZ = True\nINSTALLED_APPS = ['store']\nDATABASES = {{'default': {database}}}\n{settings}"
    files = {"manage.py": MANAGE, "settings.py": settings, "store/__init__.py": "", "store/tasks.py": TASKS, **files}
    return trial.program("", django_project.packages(), django_project.packages("-wagtail"), files=files,
                         interpreter=django_project.interpreter(), command="export DJANGO_SETTINGS_MODULE=settings\n")


def django_with_outbox(trial, **files):
    database = trial.enter_context(postgres.running())
    project = django_6(trial, {"ENGINE": "django.db.backends.postgresql", "HOST": database.host, "USER": "postgres", "NAME": "postgres"},
                       **files)
    trial.run(project + "python manage.py migrate")
    database.query("CREATE ROLE nixie LOGIN; GRANT SELECT, DELETE ON nixie_outbox TO nixie")
    add_outbox_source(trial, database, "default")
    return project


def run_tasks(trial, project):
    queue = trial.queue("default", max_retries=1)
    trial.run(project + BLOCKS["workers/django#from-a-bug-to-the-redrive.sh"])
    expect(trial.start(project + BLOCKS["workers/django#run-a-worker.sh"]), queue, dead="'CHF'")
    assert [group["title"] for group in queue.groups()] == ["[task store.tasks.charge] KeyError: 'CHF'"]
    [task] = queue.all(status="succeeded")
    assert json.loads(queue.read(task)["result"]) == {"rate": 1.0}


@check("workers/django#set-up.python", "workers/django#run-a-worker.python")
def django_tasks(trial):
    run_tasks(trial, django_with_outbox(trial))


@check("workers/django#set-up.python", variant="other-databases")
def django_tasks_on_commit(trial):
    run_tasks(trial, django_6(trial, SQLITE, replaced(replaced(SETTINGS, ', "nixie.django.outbox"', ""), '"outbox"', '"on_commit"')))


@check("workers/django#results.python")
def django_results(trial):
    """The worker starts after the sample, so that the sample's output is certain. Another process then reads the result."""
    project = django_with_outbox(trial, sample=f"from store.tasks import charge\n{trial.text}print(result.id)")
    queue = trial.queue("default")
    *output, id = trial.run(project + "python manage.py shell -v 0 <sample").split()
    assert output == ["READY", "True"]
    expect(trial.start(project + BLOCKS["workers/django#run-a-worker.sh"]), queue)
    assert queue.counts()["pending"] == 0
    read = f'from store.tasks import charge; print(charge.get_result("{id}").return_value)'
    assert trial.run(project + f"python manage.py shell -v 0 -c '{read}'") == "{'rate': 1.0}\n"


@check("workers/django#tests.python")
def django_test(trial):
    assert "1 passed" in trial.run(django_6(trial, SQLITE, **{"test_charge.py": trial.text}) + "python -m pytest")
