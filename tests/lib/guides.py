"""Extracts the code samples of the manual, so that tests run a page's own text."""
import re

from lib.server import ROOT


def samples(page, language):
    return re.findall(rf"^```{language}\n(.*?)^```$", (ROOT / "docs/workers" / page).read_text(), re.MULTILINE | re.DOTALL)


def files(page, language):
    """Returns the samples whose first line is a comment with a file name, by that name."""
    return {match[1]: text for text in samples(page, language) if (match := re.match(r"(?://|#) ([\w/-]+\.\w+)\n", text))}


def replaced(text, old, new):
    assert old in text, f"{old} is not in:\n{text}"
    return text.replace(old, new)
