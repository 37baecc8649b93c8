"""The code blocks of the previous release's manual, and the rules of manual_rules.toml that apply to each."""
import collections
import dataclasses
import functools
import pathlib
import re
import textwrap
import tomllib

from ..conftest import PREVIOUS, sources

TREE = sources(PREVIOUS)
TABLE = tomllib.loads((pathlib.Path(__file__).parent / "manual_rules.toml").read_text())
LIBRARY_PAGES = re.compile(r"workers/(python|typescript|go|java)\.md")  # test_libraries.py has these, and the samples in their languages
LIBRARY_LANGUAGES = {"python", "ts", "go", "java"}
PART = re.compile(r"^#+ (?P<heading>[^\n]*)$|^(?P<margin> *)```(?P<language>\w*)\n(?P<fenced>.*?)^(?P=margin)```$"
                  r"|(?<=\n\n)(?P<indented>(?: {4}[^\n]*\n|\n(?= {4}))+)", re.MULTILINE | re.DOTALL)


@dataclasses.dataclass
class Example:
    id: str
    language: str
    text: str
    outputs: tuple[str, ...] = ()  # what a walkthrough shows as its output

    @functools.cached_property
    def rules(self):
        subject = f"{self.id} ({self.language})\n{'' if self.outputs else self.text}"  # a walkthrough makes its own scene
        return [rule for rule in TABLE["rule"] if re.search(rule["match"], subject, re.MULTILINE)]

    def values(self, key):
        return [rule[key] for rule in self.rules if key in rule]

    def filled(self):
        text = self.text
        for pattern, value in TABLE["placeholders"].items():
            text = re.sub(pattern, value, text, flags=re.MULTILINE)
        return text


def blocks(page):
    """Yields the anchor of the section, the language and the text of each code block."""
    anchor = ""
    for part in PART.finditer(page.read_text()):
        if part["heading"]:
            anchor = re.sub(r"[^\w -]", "", part["heading"].lower()).replace(" ", "-")
        else:
            language = "indented" if part["indented"] else part["language"] or "text"
            yield anchor, language, textwrap.dedent(part["indented"] or part["fenced"])


def commands_of(language, text):
    """Splits a help text into its examples, and reduces a transcript to its commands. Other `text` blocks are output."""
    if language == "text":
        section = re.search(r"^examples?:\n((?:  .*\n)+)", text, re.MULTILINE | re.IGNORECASE)
        return re.findall(r"^  ((?:.*\\\n)*.*\n)", section[1], re.MULTILINE) if section else []
    return ["".join(re.findall(r"^\$ (.*\n)", text, re.MULTILINE))] if text.startswith("$ ") else [text]


def examples_of(page):
    found, counts = list(blocks(page)), collections.Counter()
    name = str(page.relative_to(TREE)).removeprefix("docs/")
    if page in [TREE / path for path in TABLE["walkthroughs"]]:
        script = "".join(text for _, language, text in found if language == "sh")
        yield Example(name, "walkthrough", script, tuple(text for _, language, text in found if language == "text"))
        found = [block for block in found if block[1] != "sh"]
    for anchor, language, text in found:
        for commands in commands_of(language, text) if language not in LIBRARY_LANGUAGES else []:
            counts[anchor] += 1
            yield Example(f"{name}#{anchor}-{counts[anchor]}", "sh" if language == "text" else language, commands)


PAGES = [TREE / "README.md", *sorted(TREE.glob("docs/**/*.md"))]
EXAMPLES = [example for page in PAGES if not LIBRARY_PAGES.search(str(page)) for example in examples_of(page)]
