"""Steps, their commands, and how a command's output becomes a result."""
import dataclasses
import math
import os
import pathlib
import re
from collections.abc import Callable, Mapping, Sequence

ROOT = pathlib.Path(__file__).resolve().parents[2]
PYTHON = "/usr/bin/python3"
CORES = os.cpu_count() or 1

# The load of a step is the number of cores that the release check reserves for it.
BACKGROUND = 0.0  # computes without deadlines, so it runs at a low priority
WAITING = 0.6  # mostly waits for brokers and timeouts
ONE_PROCESS = 1.0
PARALLEL = 1.4
COMPILING = float(CORES)  # a compiler would make other tests miss their deadlines
ALONE = math.inf  # depends on timing, so not even a background step runs beside it

SKIPS_ALLOWED = (
    "Shoryuken is missing",  # Debian has no package of it
    "Google's Pub/Sub emulator is not installed",  # likewise
    "no IPv6 loopback here",
    "a breaking change in the changelog",  # tests/release/programs/breaks.tsv names it
    "memory of a sanitizer",  # the test also runs with the release build
    "the program was built without AMQP",  # likewise
)


@dataclasses.dataclass
class Result:
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    note: str = ""
    cpu_seconds: float = dataclasses.field(default=0, compare=False)

    def __add__(self, other: "Result") -> "Result":
        return Result(self.passed + other.passed, self.failed + other.failed, self.skipped + other.skipped,
                      ", ".join(filter(None, [self.note, other.note])), self.cpu_seconds + other.cpu_seconds)

    def __str__(self) -> str:
        return f"{self.passed} passed, {self.failed} failed" + (f", {self.skipped} skipped" if self.skipped else "")


@dataclasses.dataclass(frozen=True)
class Command:
    arguments: tuple[str, ...]  # paths are relative to the root, so that they are the same in every clone
    count: Callable[[int, str], Result]  # from the exit code and the output
    nixie: str = "build/nixie"


@dataclasses.dataclass(frozen=True)
class Step:
    """The unit that the release check stores. Its commands run in parallel, one for each core."""
    name: str
    commands: Mapping[str, Command]
    builds: Sequence[Command] = ()
    inputs: Sequence[str] = ()  # patterns of the files that it reads, besides those that inputs.py finds
    tests: Sequence[str] = ()  # the files and folders that pytest collects
    load: float = PARALLEL


def count_build(code: int, output: str) -> Result:
    """A build proves nothing by itself: it counts only when it fails."""
    return Result(failed=int(code != 0))


def with_exit_code(result: Result, code: int) -> Result:
    """A program fails if its exit code says so, or if it has counted nothing."""
    if result.failed == 0 and (code != 0 or result.passed + result.skipped == 0):
        return result + Result(failed=1, note=f"exit code {code}")
    return result


def count_totals(code: int, output: str) -> Result:
    if match := re.fullmatch(r"(\d+) passed, (\d+) failed", output.strip().rpartition("\n")[2]):
        return with_exit_code(Result(int(match[1]), int(match[2])), code)
    return Result(failed=1, note=f"no totals, exit code {code}")


def count_pytest(code: int, output: str) -> Result:
    closing = [line for line in output.splitlines() if re.search(r"\d (passed|failed|errors?|skipped)\b.* in [\d.]+s", line)]
    counts = {word.removesuffix("s"): int(n) for n, word in re.findall(r"(\d+) (\w+)", closing[-1])} if closing else {}
    result = Result(counts.get("passed", 0), counts.get("failed", 0) + counts.get("error", 0), counts.get("skipped", 0),
                    ", ".join(f"{n} {word}" for word, n in counts.items() if word in ("xfailed", "xpassed")))
    skips = re.findall(r"^SKIPPED \[(\d+)\] \S+: (.*)", output, re.MULTILINE)
    unlisted = result.skipped - sum(int(n) for n, reason in skips if reason.startswith(SKIPS_ALLOWED))
    if unlisted > 0 and os.environ.get("CI"):
        reasons = "; ".join(reason for _, reason in skips if not reason.startswith(SKIPS_ALLOWED))
        result += Result(failed=unlisted, skipped=-unlisted, note=f"skipped for an unlisted reason: {reasons}")
    return with_exit_code(result, code)


def build_command(*arguments: str) -> Command:
    return Command(arguments, count_build)


def totals(*arguments: object) -> Command:
    """A program whose last line is `N passed, N failed`."""
    return Command(tuple(map(str, arguments)), count_totals)


def single(name: str, command: Command, inputs: Sequence[str] = (), load: float = ONE_PROCESS) -> Step:
    return Step(name, {"": command}, inputs=inputs, load=load)


def build_step(command: Command) -> Step:
    return single(" ".join(command.arguments), command, load=BACKGROUND)


def pytest(*arguments: str, name: str = "", parts: int = 1, nixie: str = "build/nixie", inputs: Sequence[str] = (),
           load: float | None = None) -> list[Step]:
    """One step for each part. tests/conftest.py divides the tests."""
    tests = [argument for argument in arguments if argument.startswith("tests/")]

    def step(name: str, *part: str) -> Step:
        command = Command((PYTHON, "-m", "pytest", "-q", "-rsfE", *part, *arguments), count_pytest, nixie)
        return Step(name.strip(), {"": command}, inputs=inputs, tests=tests, load=load or (PARALLEL if "-n" in arguments else ONE_PROCESS))

    return [step(name)] if parts == 1 else [step(f"{name} {k}/{parts}", f"--part={k}/{parts}") for k in range(1, parts + 1)]
