"""The manual, the man pages and the descriptions in the release files."""
import email
import gzip
import re
import zipfile

import pytest

from lib.machine import output
from lib.release_files import ARCHITECTURES, DEB, DIST, VERSION, wheel


def assert_links_resolve(manual):
    links = [(page, path) for page in manual.rglob("*.md")
             for path in re.findall(r"\]\((?!\w+:)([^)#\s]+)", re.sub(r"(?s)```.*?```|`[^`\n]*`", "", page.read_text()))]
    assert (manual / "README.md", "guides/tutorial.md") in links
    assert {(manual / "README.md", "CHANGELOG.md"), (manual / "CHANGELOG.md", "operations/upgrading.md")} <= set(links)
    assert [f"{page.name}: {path}" for page, path in links if not (page.parent / path).exists()] == []
    assert "`src/README.md` in the source tree" in (manual / "README.md").read_text()


@pytest.mark.parametrize("arch", ARCHITECTURES)
def test_the_links_in_an_archive_resolve(archives, arch):
    assert_links_resolve(archives[arch] / "share/doc/nixie")


def test_the_links_in_the_debian_package_resolve(tmp_path):
    output("dpkg-deb", "--extract", DEB, tmp_path)
    assert_links_resolve(tmp_path / "usr/share/doc/nixie")


def test_the_man_pages_name_files_relative_to_the_prefix(archives):
    prefix = archives["x86_64"]
    text = "".join(gzip.decompress(page.read_bytes()).decode() for page in prefix.glob("share/man/*/*.gz"))
    paths = re.findall(r"\S*\bshare/\S+", text)
    assert paths and all(path.startswith("share/") and (prefix / path).exists() for path in paths), paths


@pytest.mark.parametrize(("file", "example"), [*((wheel(arch), "nixie serve") for arch in ARCHITECTURES),
                                               (DIST / f"nixie_queue-{VERSION}-py3-none-any.whl", "import nixie")])
def test_a_wheel_says_what_it_is_and_how_to_start(file, example):
    with zipfile.ZipFile(file) as archive:
        [name] = [name for name in archive.namelist() if name.endswith(".dist-info/METADATA")]
        description = email.message_from_bytes(archive.read(name)).get_payload()
    assert "durable message queue" in description and example in description
