"""Every file that states the version agrees with the program, which takes it from meson.build."""
import json
import re

import pytest

from lib.server import ROOT, run


def version():
    return json.loads(run("version", "--json").stdout)["version"]


@pytest.mark.parametrize("path, pattern", [
    ("debian/changelog", r"\Anixie \((.*?)\)"),
    ("dist/helm/nixie/Chart.yaml", r'^(?:version: |appVersion: ")([\d.]+)'),
    ("src/api/openapi.json", r'^  "version": "(.*)"'),
    ("docs/operations/high-availability.md", r"^\w +(?:leader|standby) +\d+ +(\S+)"),
])
def test_files_state_the_version_of_the_program(path, pattern):
    assert set(re.findall(pattern, (ROOT / path).read_text(), re.MULTILINE)) == {version()}
