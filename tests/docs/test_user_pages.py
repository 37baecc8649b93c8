"""The users' pages have short paths through them, and explain their own terms without the design pages."""
import re

from lib.server import ROOT

FOR_CONTRIBUTORS = {"storage-format.md", "cluster-format.md"}
# The index of the design pages, and the instructions for building a release.
ALLOWED_TARGETS = {"README.md", "releasing.md"}


def test_no_user_page_links_to_a_design_page():
    pages = [page for page in ROOT.glob("docs/**/*.md") if page.parent.name != "design" and page.name not in FOR_CONTRIBUTORS]
    links = [(page.name, target) for page in pages for target in re.findall(r"\]\([./]*design/([\w.-]+)", page.read_text())]
    assert ("README.md", "README.md") in links
    assert [(page, target) for page, target in links if target not in ALLOWED_TARGETS] == []


def test_the_manual_opens_with_three_short_paths_that_end_at_the_checklist():
    opening = (ROOT / "docs/README.md").read_text().partition("\n## ")[0]
    paths = [re.findall(r"\]\((\S+\.md)\)", text) for text in re.split(r"^\*\*.*\*\*$", opening, flags=re.MULTILINE)[1:]]
    assert [(len(pages) <= 6, pages[-1]) for pages in paths] == [(True, "operations/production.md")] * 3
