import argparse
import asyncio
from typing import Any

from django.core.management import BaseCommand, CommandError
from django.tasks import DEFAULT_TASK_BACKEND_ALIAS, task_backends

from nixie import NixieError, Worker
from nixie.django import NixieBackend, run_task


async def run_all(workers: list[Worker]) -> None:
    """A fatal error of one worker stops the others, so that no queue is left unserved by a process that looks alive."""
    runs = [asyncio.create_task(worker.run_async()) for worker in workers]
    await asyncio.wait(runs, return_when=asyncio.FIRST_COMPLETED)
    for worker in workers:
        worker.stop()
    await asyncio.wait(runs)
    await asyncio.gather(*runs)


class Command(BaseCommand):
    help = "Runs the tasks in Nixie's queues until SIGTERM or SIGINT."

    def add_arguments(self, parser: argparse.ArgumentParser) -> None:
        parser.add_argument("queues", nargs="*", metavar="QUEUE", help="default: the backend's QUEUES")
        parser.add_argument("--backend", default=DEFAULT_TASK_BACKEND_ALIAS, help="the entry in TASKS")
        parser.add_argument("--concurrency", type=int, default=1, metavar="N", help="tasks of each queue that run at once (default: 1)")
        parser.add_argument("--grace-seconds", type=float, metavar="S", help="the longest wait for running tasks in a shutdown")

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
            workers = [Worker(queue, run_task, client=backend.worker_client(), concurrency=options["concurrency"],
                              grace_seconds=options["grace_seconds"]) for queue in queues]
            self.stdout.write(f"Running the tasks of: {', '.join(queues)}")
            self.stdout.flush()
            asyncio.run(run_all(workers))
        except (NixieError, ValueError) as error:
            raise CommandError(error) from error
