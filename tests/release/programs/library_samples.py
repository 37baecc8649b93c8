"""The code blocks of the previous release's manual, and the function that checks each of them."""
import collections
import re
from typing import NamedTuple

from ..conftest import PREVIOUS, sources

TREE = sources(PREVIOUS)
LANGUAGES = {"python", "py", "ts", "typescript", "js", "javascript", "go", "java"}


def read_blocks():
    """Yields each block's name and text. The second Go block under "Enqueue" in docs/workers/go.md is workers/go#enqueue-2.go."""
    for page in TREE / "README.md", *sorted(TREE.glob("docs/**/*.md")):
        path, counts, anchor = str(page.relative_to(TREE).with_suffix("")).removeprefix("docs/"), collections.Counter(), ""
        for heading, language, text in re.findall(r"^#+ ([^\n]+)|^ *```(\w*)[^\n]*\n(.*?)^ *```$", page.read_text(), re.M | re.S):
            if heading:
                anchor = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
            else:
                counts[anchor, language] += 1
                number = f"-{counts[anchor, language]}" if counts[anchor, language] > 1 else ""
                yield f"{path}#{anchor}{number}.{language}", text


BLOCKS = dict(read_blocks())
SAMPLES = [name for name in BLOCKS if name.rpartition(".")[2] in LANGUAGES]


class Check(NamedTuple):
    sample: str
    function: object
    variant: str  # tells apart several checks of one sample
    uses_library: bool
    flags: tuple  # of the server


CHECKS = []


def check(*samples, variant="", uses_library=True, flags=()):
    """Registers a function that gets a library_trial.Trial, runs its sample, and checks the effect."""
    def register(function):
        CHECKS.extend(Check(sample, function, variant, uses_library, flags) for sample in samples)
        return function
    return register
