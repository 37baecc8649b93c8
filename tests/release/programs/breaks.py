"""The intended breaks: breaks.tsv names each skipped test, and the entry of the changelog that has its upgrade step."""
import pathlib
import re

from lib.server import ROOT

from ..conftest import PREVIOUS, VERSIONS

SKIP_REASON = "a breaking change in the changelog"  # scripts/testing/steps.py allows this reason


def listed_breaks():
    """Returns the entries' titles by test."""
    lines = (pathlib.Path(__file__).parent / "breaks.tsv").read_text().splitlines()
    rows = [line.split("\t") for line in lines if line and not line.startswith("#")]
    assert all(len(row) == 2 for row in rows), "each line of breaks.tsv has a test, one tab, and the title of a changelog entry"
    return {test.removeprefix("tests/release/programs/"): title.removesuffix(".") for test, title in rows}


def announced_breaks(changelog=None):
    """Returns the titles of the breaking changes since the previous release that give an upgrade step."""
    text = changelog or (ROOT / "CHANGELOG.md").read_text()
    since_release = text.partition(f"\n## {VERSIONS[PREVIOUS]}.")[0]
    sections = re.findall(r"^### Breaking changes\n(.*?)(?=^#|\Z)", since_release, re.MULTILINE | re.DOTALL)
    entries = [" ".join(entry.split()) for section in sections for entry in section.split("\n- ")]
    return {match[1] for entry in entries if (match := re.match(r"\*\*(.+?)\.?\*\* .*Upgrade: \S", entry))}
