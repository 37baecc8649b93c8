"""Extracts the code samples of the manual, so that tests run a page's own text."""
import pathlib
import re

from lib.server import ROOT

WORKERS = pathlib.PurePath("docs", "workers")  # as one string, it would make all its pages inputs of every step that imports this module


def read(address, folder=WORKERS):
    """Returns a page, or for PAGE#ANCHOR its section with that second-level heading."""
    page, _, anchor = address.partition("#")
    text = (ROOT / folder / page).read_text()
    if not anchor:
        return text
    sections = {section.partition("\n")[0].lower().replace("/", "").replace(" ", "-"): section for section in text.split("\n## ")}
    return sections[anchor]


def samples(address, language, folder=WORKERS):
    return re.findall(rf"^```{language}\n(.*?)^```$", read(address, folder), re.MULTILINE | re.DOTALL)


def files(page, language):
    """Returns the samples whose first line is a comment with a file name, by that name."""
    return {match[1]: text for text in samples(page, language) if (match := re.match(r"(?://|#) ([\w/-]+\.\w+)\n", text))}


def replaced(text, old, new):
    assert old in text, f"{old} is not in:\n{text}"
    return text.replace(old, new)
