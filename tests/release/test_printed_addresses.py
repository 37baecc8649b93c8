"""The list of printed addresses is complete. tests/docs/test_links.py checks that the manual still has each of them."""
import re
import subprocess

import pytest

from lib.server import ROOT

from .conftest import RELEASES

LISTED = set((ROOT / "tests/docs/printed_addresses.txt").read_text().split())
SHIPPED = ["src", "clients", "dist", "man", "debian", "Containerfile", ":!*.d.ts"]
STRING_OR_COMMENT = re.compile(r"""("(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*')|/\*.*?\*/|//[^\n]*""", re.DOTALL)


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True)


def addresses(name: str, text: str) -> set[str]:
    """Omits the comments of C, and joins its adjacent literals. In other files, a comment counts as printed too."""
    if name.endswith((".c", ".h")):
        text = re.sub(r'"\s+"', "", STRING_OR_COMMENT.sub(lambda match: match[1] or " ", text))
    return set(re.findall(r"\bdocs/([\w/-]+\.md(?:#[\w-]+)?)", text))


def test_a_split_literal_is_found_and_a_comment_is_not():
    source = '/* docs/a.md */ puts("http://host; see docs/"\n    "b.md#c"); // docs/d.md'
    assert addresses("main.c", source) == {"b.md#c"}


@pytest.mark.parametrize("commit", RELEASES)
def test_every_address_of_a_release_is_listed(commit):
    files = git("grep", "-I", "--files-with-matches", "--fixed-strings", "docs/", commit, "--", *SHIPPED).split()
    printed = {address for file in files for address in addresses(file, git("show", file))}
    assert printed and printed - LISTED == set()
