"""Reads exemptions.txt, whose header describes the format, and applies its patches to released tests."""
import dataclasses
import re

from .modules import definitions

REASON = re.compile(r"(?:corrected|added|changed|harness)( \(client\))?: \S.*\n(?:  \S.*\n)*")
PATCH = re.compile(r"@ (\S+)::(\w+)((?: \d+\.\d+)+)\n((?:- .*\n)+)((?:\+ .*\n)*)")


@dataclasses.dataclass
class Patch:
    program: str  # whose behavior differs: "client" or "server"
    file: str
    definition: str
    releases: list[str]
    old: str
    new: str

    def apply(self, source):
        where = f"{self.file}::{self.definition}"
        nodes = definitions(source).get(self.definition)
        assert nodes, f"{where} does not exist"
        node, lines = nodes[0], source.split("\n")
        span = slice(min(part.lineno for part in [node, *getattr(node, "decorator_list", [])]) - 1, node.end_lineno)
        text = "\n".join(lines[span])
        assert text.count(self.old) == 1, f"{where} has {text.count(self.old)} occurrences of {self.old!r}"
        lines[span] = [text.replace(self.old, self.new)]
        return "\n".join(lines)


def fragment(lines):
    return "\n".join(line[2:] for line in lines.splitlines())


def parse(text):
    patches = []
    for paragraph in re.findall(r"(?:.+\n)+", re.sub(r"(?m)^#.*\n", "", text + "\n")):
        assert re.fullmatch(f"{REASON.pattern}(?:{PATCH.pattern})+", paragraph), f"malformed exemption:\n{paragraph}"
        program = "client" if REASON.match(paragraph)[1] else "server"
        patches += [Patch(program, file, definition, releases.split(), fragment(old), fragment(new))
                    for file, definition, releases, old, new in PATCH.findall(paragraph)]
    return patches
