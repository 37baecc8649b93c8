"""The results of the release check. An attempt is a folder STEP/HASH/TIME with logs, and with result.json once it has finished."""
import dataclasses
import datetime
import json
import os
import pathlib

from .inputs import Inputs, digest
from .runner import file_name
from .steps import Result, Step

FOLDER = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "nixie/release-check")


@dataclasses.dataclass
class Attempt:
    folder: pathlib.Path
    result: Result
    seconds: float
    manual: dict[str, str]

    def save(self) -> None:
        with open(self.folder / "result.tmp", "w") as file:
            json.dump({"result": dataclasses.asdict(self.result), "seconds": self.seconds, "manual": self.manual}, file)
            file.flush()
            os.fsync(file)
        os.replace(file.name, self.folder / "result.json")


def load(folder: pathlib.Path) -> list[Attempt]:
    """The finished attempts below a folder, oldest first."""
    stored = {path.parent: json.loads(path.read_text()) for path in sorted(folder.rglob("result.json"), key=lambda path: path.parent.name)}
    return [Attempt(path, Result(**values["result"]), values["seconds"], values["manual"]) for path, values in stored.items()]


def folder_of(step: Step, inputs: Inputs) -> pathlib.Path:
    commands = [(command.arguments, command.nixie) for command in step.commands.values()]
    return FOLDER / file_name(step.name) / digest([inputs.code, commands])


def new_folder(step: Step, inputs: Inputs) -> pathlib.Path:
    return folder_of(step, inputs) / datetime.datetime.now(datetime.UTC).strftime("%Y%m%dT%H%M%S.%f")


def attempts(step: Step, inputs: Inputs) -> list[Attempt]:
    return [attempt for attempt in load(folder_of(step, inputs)) if inputs.has_manual(attempt.manual)]


def latest(step: Step) -> Attempt | None:
    """On any inputs."""
    return next(reversed(load(FOLDER / file_name(step.name))), None)


def state(step: Step, inputs: Inputs) -> str:
    failures = [attempt.result.failed for attempt in attempts(step, inputs)]
    if not failures:
        return "pending"
    if failures[-1]:
        return "failed"
    return "flaky" if any(failures) else "passed"
