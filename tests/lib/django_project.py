"""A new Django 6 project, set up from the guide alone."""
import contextlib
import itertools
import os
import pathlib
import shutil
import sys

from lib import guides, runbook, sdk
from lib.client import Client
from lib.packages import install
from lib.server import ROOT

PAGE = "docs/workers/django.md"
PACKAGES = ROOT / "tests/libraries/python/django6"
TRANSACTION_TASKS = '''
from django.contrib.auth.models import User
from django.db import transaction

calls = []


@task
def record(value):
    calls.append(value)


@task
def parent():
    with transaction.atomic():
        record.enqueue("child")


@task
async def count_users():
    calls.append(await User.objects.acount())


@task(takes_context=True)
def print_id(context):
    print("running", context.task_result.id, flush=True)
'''


def interpreter():
    """Django 6 needs Python 3.12."""
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
    return sys.executable if sys.version_info >= (3, 12) else sdk.need(cache / "nixie/python-3.13/bin/python3")


def packages(variant=""):
    """Installs requirements{variant}.txt, and returns the folder for PYTHONPATH."""
    requirements, folder = PACKAGES / f"requirements{variant}.txt", PACKAGES / f"build{variant}"
    install(requirements, folder, interpreter(), "-m", "pip", "install", "--quiet", "--upgrade", "--no-deps", "--target", folder,
            "-r", requirements)
    return folder


class Project:
    def __init__(self, folder, site, server, *, variant=None, create="python -m django startproject mysite .", settings="mysite/settings.py"):
        self.folder, self.server, self.numbers = folder / "project", server, itertools.count()
        self.queue = Client(server).queue("default")
        self.queue.put(backoff={"kind": "fixed", "base_seconds": 0})
        self.folder.mkdir()
        (folder / "bin").mkdir()
        (folder / "bin/python").symlink_to(interpreter())
        paths = [site, packages(), *([packages(variant)] if variant else [])]
        self.env = {"PATH": f"{folder}/bin:{os.environ['PATH']}", "PYTHONPATH": ":".join(map(str, paths)), "PYTHONDONTWRITEBYTECODE": "1",
                    "NIXIE_SERVER": f"http://127.0.0.1:{server.port}"}
        self.run(f"{create} && python manage.py startapp store")
        # A new project has SQLite, so it gets the page's variant for other databases.
        recommended = guides.samples("django.md", "python")[0]
        self.append(settings, 'INSTALLED_APPS += ["store"]\n'
                    + recommended.replace(', "nixie.django.outbox"', ""))
        for name, text in guides.files("django.md", "python").items():
            self.append(name, text)

    def append(self, name, text):
        with open(self.folder / name, "a") as file:
            file.write(text)

    def run(self, commands):
        return runbook.run_commands(commands, self.env, self.folder, timeout=300)

    def shell(self, source):
        (self.folder / "script").write_text("from store.tasks import *\n" + source)
        return self.run("python manage.py shell -v 0 <script")

    def run_cases(self, name, options="", with_transaction_cases=True):
        """Runs transaction_cases.py and another file of tests in the project, which needs TRANSACTION_TASKS."""
        self.append("mysite/settings.py", 'DATABASES["other"] = DATABASES["default"] | {"NAME": "other"}\nTASKS["default"]["QUEUES"] = []\n')
        for file in "case_fixtures.py", "transaction_cases.py", name:
            shutil.copy(PACKAGES / file, self.folder)
        (self.folder / "conftest.py").write_text("from case_fixtures import *\n")
        return self.run(f"python -m pytest --ds mysite.settings {options} {'transaction_cases.py' * with_transaction_cases} {name}")

    def use_outbox(self):
        [settings] = [text for text in guides.samples("django.md", "python") if "nixie.django.outbox" in text]
        self.append("mysite/settings.py", settings + "INSTALLED_APPS = list(dict.fromkeys(INSTALLED_APPS))\n")

    def start(self, command):
        folder = self.folder.parent / f"worker{next(self.numbers)}"
        folder.mkdir()
        return sdk.running_group(["sh", "-c", f"cd '{self.folder}' && exec {command}"], folder, self.env)

    @contextlib.contextmanager
    def worker(self, command="python manage.py nixie_worker"):
        with self.start(command) as worker:
            yield worker
            worker.process.terminate()
            assert worker.process.wait(60) == 0

    def wait(self, worker, **counts):
        worker.until(lambda: counts.items() <= self.queue.counts().items(), self.queue.counts, 60)
        return worker.output.read_text()
