"""Relative links in the Markdown files, and the pages that the program and its alerts refer to, must exist."""
import re

from lib.server import ROOT

FOLDERS = ["bench", "dist", "docs", "examples", "scripts", "src", "tests"]
PAGES = [*ROOT.glob("*.md"), ROOT / "clients/README.md", *ROOT.glob("clients/*/README.md"),
         *(page for folder in FOLDERS for page in (ROOT / folder).rglob("*.md") if "node_modules" not in page.parts)]


def prose(page):
    return re.sub(r"^```.*?^```", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


def anchors(page):
    """Returns the anchors that GitHub generates for the page's headings."""
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in re.findall(r"^#+ (.*)", prose(page), re.MULTILINE)}


def relative_links(page):
    return re.findall(r"\]\((?!\w+:)([^)\s]+)\)", re.sub(r"`[^`\n]*`", "", prose(page)))


def resolves(page, link):
    path, _, anchor = link.partition("#")
    target = page.parent / path if path else page
    return target.exists() and (not anchor or anchor in anchors(target))


def broken_links(page):
    return [link for link in relative_links(page) if not resolves(page, link)]


def test_checker_detects_missing_files_and_anchors(tmp_path):
    page = tmp_path / "page.md"
    page.write_text("# The `x-death` header\n```\n# comment\n```\n"
                    "[a](page.md#the-x-death-header) [b](https://example.org) [c](missing.md) [wrapped\ntext](#comment)\n")
    assert broken_links(page) == ["missing.md", "#comment"]


def test_relative_links_resolve():
    broken = [f"{page.relative_to(ROOT)}: {link}" for page in PAGES for link in broken_links(page)]
    assert not broken, "\n".join(broken)


def test_references_in_sources_and_alerts_resolve():
    patterns = ["src/**/*.[ch]", "src/**/*.tsv", "src/desk/page/**/*.ts*", "src/api/openapi.json", "man/*.1", "dist/alerts.yml",
                "dist/nixie*", "dist/helm/**/*.yaml", "ARCHITECTURE.md", "CONTRIBUTING.md"]
    texts = [re.sub(r'"\s+"', "", source.read_text()) for pattern in patterns for source in ROOT.glob(pattern)]  # joins C's literals
    links = {link for text in texts for link in re.findall(r"docs/[\w/-]+\.md(?:#[\w-]+)?", text)}
    assert "docs/runbook.md#nixiedown" in links
    assert [link for link in links if not resolves(ROOT / "README.md", link)] == []


def test_references_to_maintainers_notes_name_a_section():
    sources = [ROOT / "meson.build", *ROOT.glob("src/**/*.[ch]"), *ROOT.glob("tests/**/*.[ch]"), *ROOT.glob("tests/**/test_*.py")]
    cited = r"""(?<!["`])\b(?:src|scripts)/[\w/]*README\.md(?:#[\w-]+)?"""  # a quoted path is a test's data
    links = {link for source in sources for link in re.findall(cited, source.read_text())}
    assert links
    assert [link for link in links if "#" not in link or not resolves(ROOT / "README.md", link)] == []


def test_the_index_of_maintainers_notes_lists_every_page_below_src():
    index = ROOT / "src/README.md"
    pages = {str(page.relative_to(index.parent)) for page in index.parent.rglob("*.md")}
    assert pages - set(relative_links(index)) == {index.name}


def test_index_lists_every_page():
    pages = {str(page.relative_to(ROOT / "docs")) for page in ROOT.glob("docs/**/*.md")}
    assert pages - {"README.md"} - set(relative_links(ROOT / "docs/README.md")) == set()
