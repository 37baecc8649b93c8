"""The tracked file with the latest result of each step of the release check."""
import dataclasses
import os

from .steps import ROOT, Result

RESULTS = "tests/release-check.tsv"
COMMENT = "# Written only by scripts/release_check. See scripts/README.md."
COLUMNS = "step\tinputs\tresult\tfailures\tseconds\tcpu_seconds"


@dataclasses.dataclass(frozen=True)
class Record:
    inputs: str = ""  # their hash
    result: str = "pending"  # otherwise "passed" or "failed"
    failures: int = 0  # the failed attempts on these inputs
    seconds: int = 0
    cpu_seconds: int = 0

    def state(self, inputs: str) -> str:
        if inputs != self.inputs:
            return "pending"
        return "flaky" if self.result == "passed" and self.failures else self.result

    def after_attempt(self, inputs: str, result: Result, seconds: float) -> "Record":
        failures = (self.failures if inputs == self.inputs else 0) + (1 if result.failed else 0)
        return Record(inputs, "failed" if result.failed else "passed", failures, round(seconds), round(result.cpu_seconds))


@dataclasses.dataclass
class Results:
    analyzed_commit: str  # `scripts/lint --quick` reads only the files that differ from it
    records: dict[str, Record]  # by the step's name

    @staticmethod
    def load() -> "Results":
        _, (_, commit), _, *rows = (line.split("\t") for line in (ROOT / RESULTS).read_text().splitlines())
        return Results(commit, {name: Record(inputs, result, *map(int, numbers)) for name, inputs, result, *numbers in rows})

    def of(self, name: str) -> Record:
        return self.records.get(name, Record())

    def save(self) -> None:
        rows = ["\t".join(map(str, [name, *dataclasses.astuple(record)])) for name, record in sorted(self.records.items())]
        temporary = ROOT / ".cache/release-check.tsv"  # Git ignores it, so it cannot become an input
        temporary.parent.mkdir(exist_ok=True)
        with temporary.open("w") as file:
            print(COMMENT, f"analyzed_commit\t{self.analyzed_commit}", COLUMNS, *rows, sep="\n", file=file, flush=True)
            os.fsync(file)
        temporary.replace(ROOT / RESULTS)
