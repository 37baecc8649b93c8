import argparse
import asyncio
import functools
from typing import Any

from django.core.management import BaseCommand, CommandError
from django.tasks import DEFAULT_TASK_BACKEND_ALIAS, task_backends

from nixie import NixieError, Worker
from nixie._worker import run_together
from nixie.django import NixieBackend, run_task
from nixie.django._handler import run_task_and_keep_thread
from nixie.django._outbox_watch import watching


class Command(BaseCommand):
    help = "Runs the tasks in Nixie's queues until SIGTERM or SIGINT."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("queues", nargs="*", metavar="QUEUE", help="default: the backend's QUEUES")
        parser.add_argument("--backend", default=DEFAULT_TASK_BACKEND_ALIAS, help="the entry in TASKS")
        parser.add_argument("--concurrency", type=int, default=1, metavar="N", help="tasks of each queue that run at once (default: 1)")
        parser.add_argument("--reuse-threads", action="store_true",
                            help="keep thread-local values, such as storage clients, instead of starting a thread for each task")
        parser.add_argument("--grace-seconds", type=float, metavar="S", help="the longest wait for running tasks in a shutdown")
        parser.add_argument("--max-abandoned", type=int, metavar="N",
                            help="exit with an error when more than N threads still run after their time limit")
        parser.add_argument("--max-jobs", type=int, metavar="N", help="exit after N attempts")

    def handle(self, *_: Any, **options: Any) -> None:
        alias = options["backend"]
        backend = task_backends[alias] if alias in task_backends else None
        if not isinstance(backend, NixieBackend):
            raise CommandError(f'TASKS[{alias!r}] must have the BACKEND "nixie.django.NixieBackend"')
        queues = sorted(set(options["queues"]) or backend.queues)
        if not queues:
            raise CommandError(f"TASKS[{alias!r}] lists no QUEUES, so name them as arguments")
        if backend.queues and (unknown := [queue for queue in queues if queue not in backend.queues]):
            raise CommandError(f"the queue {unknown[0]!r} is not among the QUEUES of TASKS[{alias!r}]")
        try:
            arguments: dict[str, Any] = {name: options.get(name) for name in ("grace_seconds", "max_abandoned", "max_jobs")}
            handler = functools.partial(run_task_and_keep_thread if options.get("reuse_threads") else run_task, backend=alias)
            workers = [Worker(queue, handler, client=backend.worker_client(), concurrency=options["concurrency"], **arguments)
                       for queue in queues]
            self.stdout.write(f"Running the tasks of: {', '.join(queues)}")
            self.stdout.flush()
            with watching(backend.outbox_database):
                asyncio.run(run_together(workers))
        except (NixieError, ValueError) as error:
            raise CommandError(error) from error
