"""Runs the contract's handler as a Django task, through `manage.py nixie_worker`. The other calls are those of program.py."""
import functools
import logging
import sys

import django
import program
from django.conf import settings
from django.core.management import CommandError, call_command
from django.tasks import task

settings.configure(INSTALLED_APPS=["nixie.django"], TASKS={"default": {"BACKEND": "nixie.django.NixieBackend", "QUEUES": []}},
                   LOGGING_CONFIG=None)
django.setup()

import nixie.django  # noqa: E402
from nixie.django.management.commands import nixie_worker  # noqa: E402

logging.getLogger("django.tasks").disabled = True  # Django's own error for each failed attempt
# The contract's payloads name no task.
nixie.django._handler.read_call = lambda message: {"task": "__main__.handle", "args": [], "kwargs": {}, "id": str(message.id)}


@task
def handle():
    program.handle(nixie.django.current_message())


class Calls(program.Calls):
    def run(self, queues, options, concurrency=1, grace=None):
        """The command has no flags for the client's timeouts, nor for `options`."""
        nixie.django.NixieBackend.worker_client = lambda _: self.client
        nixie_worker.Worker = functools.partial(nixie.Worker, **options)
        try:
            call_command("nixie_worker", *queues, concurrency=concurrency, grace_seconds=grace, stdout=sys.stderr)
        except CommandError as error:
            raise error.__cause__ from None

    def work(self, queue, concurrency=1, grace=None, **options):
        self.run([queue], program.renamed(options), concurrency, grace)

    def work_together(self, queues):
        self.run(queues, {"lease_seconds": 3600}, concurrency=2)


program.serve(Calls())
