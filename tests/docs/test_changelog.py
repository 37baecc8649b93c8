"""The changelog has its documented form, gets a section from scripts/version, and is linked in the installed manual."""
import re
import runpy
import shutil
import subprocess

from lib.server import ROOT

CHANGELOG = (ROOT / "CHANGELOG.md").read_text()


def test_its_form():
    unreleased, *releases = re.findall(r"^## (.*)", CHANGELOG, re.MULTILINE)
    assert unreleased == "Unreleased"
    assert [heading for heading in releases if not re.fullmatch(r"\d+\.\d+\.\d+ - \d{4}-\d\d-\d\d", heading)] == []
    assert set(re.findall(r"^### (.*)", CHANGELOG, re.MULTILINE)) <= {"Breaking changes", "Added", "Changed", "Fixed"}
    sections = re.findall(r"^### Breaking changes\n(.*?)(?=^#|\Z)", CHANGELOG, re.MULTILINE | re.DOTALL)
    breaks = [" ".join(entry.split()) for section in sections for entry in section.split("\n- ")[1:]]
    assert [entry for entry in breaks if not re.fullmatch(r"\*\*.+?\.\*\* .+ Upgrade: .+", entry)] == []


def test_a_new_version_gets_the_unreleased_entries(tmp_path):
    for file in ["scripts/version", "debian/changelog", "debian/control", *runpy.run_path(str(ROOT / "scripts/version"))["PREFIXES"]]:
        (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / file, tmp_path / file)
    changelog, entries = tmp_path / "CHANGELOG.md", "### Fixed\n\n- A fault.\n"
    changelog.write_text(f"# Changelog\n\n## Unreleased\n\n{entries}")
    for arguments in (["12.34.5"], ["12.34.5"], ["--check", "12.34.5"]):
        subprocess.run([tmp_path / "scripts/version", *arguments], check=True)
        assert re.sub(r"\d{4}-\d\d-\d\d", "DATE", changelog.read_text()) == f"# Changelog\n\n## Unreleased\n\n## 12.34.5 - DATE\n\n{entries}"


def test_the_installed_manual_and_the_changelog_link_to_each_other(tmp_path):
    manual = shutil.copytree(ROOT / "docs", tmp_path / "nixie")
    shutil.copy(ROOT / "CHANGELOG.md", manual)
    subprocess.run([ROOT / "dist/rewrite-links", manual], check=True)
    assert "[Changelog](CHANGELOG.md)" in (manual / "README.md").read_text()
    assert "[changelog](../CHANGELOG.md)" in (manual / "operations/upgrading.md").read_text()
    assert "[upgrade](operations/upgrading.md)" in (manual / "CHANGELOG.md").read_text()
