"""docs/reference/stability.md gives every connector, dialect and protocol page a level, which agrees with the program's."""
import re

from lib.server import ROOT

PAGE = (ROOT / "docs/reference/stability.md").read_text()


def documented(kind):
    """Returns whether each named part of this kind is stable."""
    rows = re.findall(rf"^\| \[?{kind}\b[^|]*\| ([^|]+) \| (Stable|Experimental) \|", PAGE, re.MULTILINE)
    return {name: level == "Stable" for parts, level in rows for name in re.findall(r"`(.+?)`", parts)}


def declared(text):
    """The same for the C initializers in the text."""
    return {name: bool(flag) for name, flag in re.findall(r'\.name = "(.+?)",(\s+(?:\.schemes = .*\s+)?\.is_stable = true)?', text)}


def test_sources():
    names = re.findall(r"&(\w+)_connector", (ROOT / "src/sources/connectors.c").read_text())
    definitions = [(ROOT / f"src/sources/{name}/{name}.c").read_text().partition(f"{name}_connector = ")[2] for name in names]
    assert len(names) >= 6 and documented("Source") == declared("".join(definitions))


def test_dialects():
    dialects = declared((ROOT / "src/model/dialect/table.c").read_text())
    assert len(dialects) >= 21 and documented("Dialect") == dialects


def test_protocols():
    pages = {page.name for page in ROOT.glob("docs/protocols/*.md")} - {"features-by-protocol.md"}
    assert set(re.findall(r"^\| Protocol \| \[.+?\]\(\.\./protocols/([\w-]+\.md)", PAGE, re.MULTILINE)) == pages
