"""MkDocs hooks that turn the manual, which is written for a Git host, into a site. With --strict, a warning fails the build."""
import html.parser
import logging
import os
import pathlib
import re
import urllib.parse
from typing import Any

from mkdocs.structure.files import File

log = logging.getLogger("mkdocs.hooks")
CHANGELOG = "CHANGELOG.md"  # in the root of the repository, and beside the index on the site


def read_index(config: Any) -> dict[str, list[tuple[str, str]]]:
    """Returns the sections of the manual's index, each with the title and path of its pages."""
    sections = pathlib.Path(config["docs_dir"], "README.md").read_text().split("\n## ")[1:]
    return {text.partition("\n")[0]: re.findall(r"\[([^]]+)\]\(([^)]+\.md)\)", text) for text in sections}


def github_anchor(heading: str, separator: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", separator)


def on_config(config: Any) -> None:
    sections = [{name: [{title: path.removeprefix("../")} for title, path in pages]} for name, pages in read_index(config).items()]
    config["nav"] = [{"Contents": "README.md"}, *sections]
    config["mdx_configs"]["toc"]["slugify"] = github_anchor


def on_files(files: Any, config: Any) -> None:
    files.append(File(CHANGELOG, os.path.dirname(config["docs_dir"]), config["site_dir"], config["use_directory_urls"]))


def on_page_markdown(markdown: str, page: Any, config: Any, files: Any) -> str:
    """Adapts the links between the manual and the changelog, and replaces each link to another file outside the manual with its path."""
    docs = pathlib.Path(config["docs_dir"])

    def replace(link: re.Match[str]) -> str:
        target = pathlib.Path(os.path.normpath(pathlib.Path(page.file.abs_src_path).parent / link[2]))
        if not target.exists():
            return link[0]
        on_site = docs / CHANGELOG if target == docs.parent / CHANGELOG else target
        if docs in on_site.parents:
            return f"[{link[1]}]({os.path.relpath(on_site, (docs / page.file.src_path).parent)}{link[3]})"
        return f"{link[1]} (`{os.path.relpath(target, docs.parent)}`)"

    return re.sub(r"\[([^\[\]]+)\]\(((?:\.\.|docs)/[^)#\s]+)([^)\s]*)\)", replace, markdown)


class Page(html.parser.HTMLParser):
    """The anchors and links of a built page, and the resources that a browser loads for it."""

    def __init__(self, path: pathlib.Path) -> None:
        super().__init__()
        self.anchors = {""}
        self.links: set[str] = set()
        self.resources: set[str] = set()
        self.feed(path.read_text())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if name == "id" and value:
                self.anchors.add(value)
            elif name in ("href", "src") and value:
                (self.links if tag == "a" else self.resources).add(value)


def check_links(site: pathlib.Path) -> None:
    pages = {str(path): Page(path) for path in site.rglob("*.html") if path.name != "404.html"}
    for path, page in pages.items():
        for link in sorted(page.links | page.resources):
            url = urllib.parse.urlsplit(link)
            if url.scheme or url.netloc:
                if link in page.resources:
                    log.warning("%s loads %s from the network", os.path.relpath(path, site), link)
                continue
            target = os.path.normpath(os.path.join(os.path.dirname(path), urllib.parse.unquote(url.path))) if url.path else path
            if not (url.fragment in pages[target].anchors if target in pages else os.path.exists(target)):
                log.warning("%s has a broken link: %s", os.path.relpath(path, site), link)


def on_post_build(config: Any) -> None:
    check_links(pathlib.Path(config["site_dir"]))
