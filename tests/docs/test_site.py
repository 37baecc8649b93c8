"""The site that `make docs` builds."""
import json
import re
import shutil
import subprocess
import sys

import pytest

from lib.server import ROOT

pytestmark = pytest.mark.heavy


def build(root, site):
    return subprocess.run([sys.executable, "-B", "-m", "mkdocs", "build", "--strict", "--site-dir", site], cwd=root,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def test_manual_builds_and_is_searchable(tmp_path):
    result = build(ROOT, tmp_path)
    assert result.returncode == 0, result.stdout
    entries = json.loads((tmp_path / "search/search_index.json").read_text())["docs"]
    assert any(entry["location"].endswith("delivery.html#attempt-limits") for entry in entries)
    assert any(entry["location"] == "CHANGELOG.html#unreleased" for entry in entries)
    navigation = re.findall(r'<a href="([^"]+)" class="md-(?:nav|tabs)__link', (tmp_path / "index.html").read_text())
    assert {"reference/stability.html", "CHANGELOG.html"} <= set(navigation)
    assert '<a href="../CHANGELOG.html">changelog</a>' in (tmp_path / "operations/upgrading.html").read_text()


def test_broken_links_and_remote_resources_fail_the_build(tmp_path):
    shutil.copy(ROOT / "mkdocs.yml", tmp_path)
    (tmp_path / "scripts").symlink_to(ROOT / "scripts")
    (tmp_path / "CHANGELOG.md").write_text("# Changelog\n")
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs/README.md").write_text("# Manual\n\n## Guides\n\n| [Page](page.md) |\n")
    (tmp_path / "docs/page.md").write_text("# The `x-death` header\n\n[a](#the-x-death-header) [b](../mkdocs.yml) [c](README.md#missing)\n"
                                           "[d](missing.md) [e](../missing.txt) ![f](https://example.org/logo.png)\n")
    result = build(tmp_path, tmp_path / "site")
    assert result.returncode != 0
    broken = [line.split("broken link: ")[1] for line in result.stdout.splitlines() if "broken link: " in line]
    assert broken == ["../missing.txt", "index.html#missing", "missing.md"], result.stdout
    assert "loads https://example.org/logo.png from the network" in result.stdout
