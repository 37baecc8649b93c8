"""The users' pages have short paths through them, and explain their own terms without the maintainers' notes."""
import re

from lib.server import ROOT

# The index of the notes, the instructions for building a release, and the storage format.
ALLOWED_TARGETS = {"src/README.md", "scripts/README.md", "src/log/FORMAT.md"}


def test_no_user_page_links_to_the_maintainers_notes():
    notes = r"\]\((?:\.\./)+((?:src|scripts|dist)/[\w/]+\.md|clients/README\.md)"
    links = [(page.name, target) for page in ROOT.glob("docs/**/*.md") for target in re.findall(notes, page.read_text())]
    assert ("README.md", "src/README.md") in links
    assert [(page, target) for page, target in links if target not in ALLOWED_TARGETS] == []


def test_the_manual_opens_with_three_short_paths_that_end_at_the_checklist():
    opening = (ROOT / "docs/README.md").read_text().partition("\n## ")[0]
    paths = [re.findall(r"\]\((\S+)\)", text) for text in re.split(r"^\*\*.*\*\*$", opening, flags=re.MULTILINE)[1:]]
    assert [(len(pages) <= 4, pages[-1]) for pages in paths] == [(True, "operations/production.md")] * 3
