"""Runs the commands of steps, prints their results, and stops them on a signal."""
import concurrent.futures
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Sequence

from .steps import PYTHON, ROOT, Command, Result, Step, build_step

COMMAND_SECONDS_MAX = 2400
LOW_PRIORITY_FACTOR = 5  # such a command mostly waits for idle time
SUPERVISE = str(ROOT / "scripts/testing/supervise.py")
UNDECLARED = "undeclared.txt"
SUMMARY_LINES_MAX = 20  # of each failed command
SHOWN_PREFIXES = ("| ", "SKIPPED ", "ok     ")  # of the lines that a successful command shows: tables, skips and the linters' times
SANITIZERS = {
    "ASAN_OPTIONS": "detect_stack_use_after_return=1:strict_string_checks=1:handle_sigill=1",
    "UBSAN_OPTIONS": "print_stacktrace=1",
    "TSAN_OPTIONS": f"halt_on_error=1:second_deadlock_stack=1:suppressions={ROOT / 'scripts/tsan-suppressions'}",
}


def file_name(name: str) -> str:
    return re.sub(r"\W+", "-", name)


def summarize(output: str) -> list[str]:
    """The lines of a failed command that name a cause: those of pytest and the sanitizers, or else the last ones."""
    lines = output.splitlines()
    causes = [line for line in lines if re.match(r"(E|>|FAILED|ERROR|SUMMARY:) ", line)]
    return ["  " + line[:300] for line in (causes or lines)[-SUMMARY_LINES_MAX:]]


class Runner:
    """With a `lock` descriptor, each command runs under supervise.py, which holds the lock until all its processes have ended.

    It also makes the files unreadable that are listed beside the command's log.
    """

    def __init__(self, lock: int | None = None) -> None:
        self.locks = [] if lock is None else [lock]
        self.mutex = threading.Lock()
        self.running: set[int] = set()
        self.is_stopped = False
        self.failures: list[str] = []  # repeated at the end of a run, because a long log is often cut

    def stop(self) -> None:
        with self.mutex:
            self.is_stopped = True
            for pid in self.running:
                self.end(pid, signal.SIGTERM)

    def end(self, pid: int, number: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(pid, signal.SIGTERM if self.locks else number)

    def start(self, command: Command, log: pathlib.Path) -> subprocess.Popen[bytes]:
        supervisor = [PYTHON, "-IS", SUPERVISE, str(os.getpid()), str(log.with_name(UNDECLARED))] if self.locks else []
        env = {**SANITIZERS, **os.environ, "NIXIE": str(ROOT / command.nixie), "PYTHONDONTWRITEBYTECODE": ""}
        log.parent.mkdir(parents=True, exist_ok=True)
        with self.mutex, log.open("wb") as output:
            if self.is_stopped:
                raise InterruptedError
            process = subprocess.Popen([*supervisor, *command.arguments], cwd=ROOT, env=env, start_new_session=True, pass_fds=self.locks,
                                       stdin=subprocess.DEVNULL, stdout=output, stderr=output)
            self.running.add(process.pid)
        # Where Linux shares the processor out by session, the priority of a process has no effect on other sessions.
        if niceness := os.nice(0):
            with contextlib.suppress(OSError):
                pathlib.Path(f"/proc/{process.pid}/autogroup").write_text(str(niceness))
        return process

    def execute(self, command: Command, log: pathlib.Path) -> tuple[Result, float]:
        """Also returns the processor time of the command and of the descendants that it waited for."""
        try:
            process = self.start(command, log)
        except (FileNotFoundError, PermissionError) as error:
            return Result(failed=1, note=str(error)), 0
        seconds_max = COMMAND_SECONDS_MAX * (LOW_PRIORITY_FACTOR if os.nice(0) > 0 else 1)
        deadline = time.monotonic() + seconds_max
        timeout = threading.Timer(seconds_max, self.end, [process.pid, signal.SIGKILL])
        timeout.start()
        _, status, usage = os.wait4(process.pid, 0)
        timeout.cancel()
        process.returncode = os.waitstatus_to_exitcode(status)
        with self.mutex:
            self.running.remove(process.pid)
            if self.is_stopped:
                raise InterruptedError
        result = command.count(process.returncode, log.read_text(errors="replace"))
        if time.monotonic() >= deadline:
            result = Result(failed=1, note=f"killed after {seconds_max} s")
        return result, usage.ru_utime + usage.ru_stime

    def run_command(self, name: str, command: Command, logs: pathlib.Path) -> Result:
        start, log = time.monotonic(), logs / f"{file_name(name)}.log"
        result, cpu_seconds = self.execute(command, log)
        output = log.read_text(errors="replace")
        shown = [output.rstrip()] if result.failed else ["  " + line for line in output.splitlines() if line.startswith(SHOWN_PREFIXES)]
        line = f"{name:<35} {'done' if result == Result() else result}  {time.monotonic() - start:.1f} s, CPU {cpu_seconds:.1f} s"
        line += f"  ({result.note})" if result.note else ""
        print("\n".join([*shown, line, ""]), end="", flush=True)  # one write, because commands finish concurrently
        if result.failed:
            self.failures.append("\n".join([line, *summarize(output)]))
        return result + Result(cpu_seconds=cpu_seconds)

    def run(self, step: Step, logs: pathlib.Path, undeclared: Sequence[str] = ()) -> Result:
        """Writes each command's output to the folder `logs`. Raises InterruptedError after stop()."""
        if self.locks:
            logs.mkdir(parents=True, exist_ok=True)
            (logs / UNDECLARED).write_text("".join(f"{file}\n" for file in undeclared))
        with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
            futures = [pool.submit(self.run_command, f"{step.name} {name}".strip(), command, logs)
                       for name, command in step.commands.items()]
        return sum((future.result() for future in futures), Result())

    def build(self, command: Command, logs: pathlib.Path) -> Result:
        return self.run(build_step(command), logs)

    def stop_on_signals(self) -> None:
        """The commands have sessions of their own, so the terminal's signals do not reach them."""
        def stop(number: int, frame: object) -> None:
            handle_signals(signal.SIG_IGN)
            self.stop()
            sys.exit(128 + number)

        handle_signals(stop)


def handle_signals(handler: Callable[[int, object], None] | signal.Handlers) -> None:
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, handler)
