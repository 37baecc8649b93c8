"""MkDocs hooks that turn the manual, which is written for a Git host, into a site. With --strict, a warning fails the build."""
import html.parser
import json
import logging
import os
import pathlib
import re
import urllib.parse
from typing import Any

log = logging.getLogger("mkdocs.hooks")


def read_index(config: Any) -> dict[str, list[tuple[str, str]]]:
    """Returns the sections of the manual's index, each with the title and path of its pages."""
    sections = pathlib.Path(config["docs_dir"], "README.md").read_text().split("\n## ")[1:]
    return {text.partition("\n")[0]: re.findall(r"\[([^]]+)\]\(([^)]+\.md)\)", text) for text in sections}


def github_anchor(heading: str, separator: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", separator)


def on_config(config: Any) -> None:
    sections = [{name: [{title: path} for title, path in pages]} for name, pages in read_index(config).items()]
    config["nav"] = [{"Contents": "README.md"}, *sections]
    config["mdx_configs"]["toc"]["slugify"] = github_anchor


def on_page_markdown(markdown: str, page: Any, config: Any, files: Any) -> str:
    """Replaces each link to a file outside the manual with that file's path."""
    docs = pathlib.Path(config["docs_dir"])

    def replace(link: re.Match[str]) -> str:
        target = pathlib.Path(os.path.normpath(pathlib.Path(page.file.abs_src_path).parent / link[2]))
        if docs in target.parents or not target.exists():
            return link[0]
        return f"{link[1]} (`{os.path.relpath(target, docs.parent)}`)"

    return re.sub(r"\[([^\[\]]+)\]\((\.\./[^)#\s]+)[^)\s]*\)", replace, markdown)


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


def limit_search(site: pathlib.Path, config: Any) -> None:
    """Keeps only the pages of the index searchable, so that a search finds no redirect page."""
    listed = {path.removesuffix(".md") + ".html" for pages in read_index(config).values() for _, path in pages}
    file = site / "search/search_index.json"
    index = json.loads(file.read_text())
    index["docs"] = [entry for entry in index["docs"] if entry["location"].partition("#")[0] in listed]
    file.write_text(json.dumps(index))


def on_post_build(config: Any) -> None:
    site = pathlib.Path(config["site_dir"])
    limit_search(site, config)
    check_links(site)
