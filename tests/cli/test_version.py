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


def test_export_names_releases_by_number_and_accepts_their_commits(cli):
    [message_id] = cli.put("x")
    cli.ok("claim", cli.queue)
    cli.ok("fail", cli.queue, str(message_id), "--permanent")
    for number, commit in [("0.1", "0d395d0"), ("0.2", "5a42c74"), ("0.3", "d9e4408e"), ("0.4", "22a81d51"),
                           ("0.5", "2b1f3a20"), ("0.6", "21e1b961"), ("0.7", "0160b8b8"), ("0.8", "fc12afc5"), ("0.9", "651b0673"),
                           ("0.10", "1c7c6cb1"), ("0.11", "c09350311")]:
        by_number, by_commit = (cli.run("export", cli.queue, "--release", name) for name in (number, commit))
        assert by_number.returncode == by_commit.returncode == 0
        assert by_number.stdout.splitlines()[1] == by_commit.stdout.splitlines()[1]
    assert "must be 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9, 0.10 or 0.11" in cli.fails(2, "export", cli.queue, "--release", "0.12")
