"""Runs the steps of the release check side by side, as far as their loads allow, and each of their builds once."""
import concurrent.futures
import os
from collections.abc import Callable, Sequence

from .steps import ALONE, BACKGROUND, CORES, Step, build_step

BACKGROUND_NICENESS = 10


def fits(load: float, running: Sequence[float]) -> bool:
    """Whether a step may start beside the steps with these loads."""
    if ALONE in (load, *running):
        return not running
    if load == BACKGROUND:
        return BACKGROUND not in running
    return not any(running) or sum(running) + load <= CORES


def builds_for(steps: Sequence[Step]) -> list[Step]:
    return [build_step(command) for command in dict.fromkeys(command for step in steps for command in step.builds)]


def run(steps: Sequence[Step], build: Callable[[Step], bool], attempt: Callable[[Step], bool]) -> None:
    """Starts every step that fits and whose builds have succeeded, in the given order. Both functions return whether they succeeded."""
    builds = builds_for(steps)
    waiting = [*builds, *steps]
    running: dict[concurrent.futures.Future[bool], Step] = {}
    succeeded: set[str] = set()
    # A thread's priority passes to the threads and processes that it starts.
    with (concurrent.futures.ThreadPoolExecutor(len(steps) + 1) as foreground,
          concurrent.futures.ThreadPoolExecutor(1, initializer=os.nice, initargs=(BACKGROUND_NICENESS,)) as background):
        while True:
            for step in list(waiting):
                is_built = all(build_step(command).name in succeeded for command in step.builds)
                if is_built and fits(step.load, [other.load for other in running.values()]):
                    waiting.remove(step)
                    pool = background if step.load == BACKGROUND else foreground
                    running[pool.submit(build if step in builds else attempt, step)] = step
            if not running:
                return
            for future in concurrent.futures.wait(running, return_when=concurrent.futures.FIRST_COMPLETED).done:
                step = running.pop(future)
                if future.result():
                    succeeded.add(step.name)
                elif step in builds:
                    possible = [other for other in steps if step not in builds_for([other])]
                    needed = [*builds_for(possible), *possible]
                    waiting = [other for other in waiting if other in needed]
