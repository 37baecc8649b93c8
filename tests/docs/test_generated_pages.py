"""The references that scripts/reference generates equal their sources, and those sources are complete."""
import re
import shutil
import subprocess

import pytest

from lib.client import Client
from lib.server import ROOT


def check(root):
    return subprocess.run([root / "scripts/reference", "--check"], capture_output=True, text=True, check=False)


def test_pages_are_current():
    result = check(ROOT)
    assert result.returncode == 0, result.stderr


@pytest.fixture(scope="module")
def copy(tmp_path_factory):
    root = tmp_path_factory.mktemp("copy")
    for folder in "src", "scripts", "docs":
        shutil.copytree(ROOT / folder, root / folder, ignore=shutil.ignore_patterns("*.h", "*.png", "desk"))
    return root


@pytest.mark.parametrize("source, old, new, complaint", [
    ("src/api/openapi.json", "Renew the lease", "Prolong the lease", "messages.md is stale"),
    ("src/api/openapi.json", '"operationId": "hurry"', '"operationId": "rush"', "LAYOUT in scripts/reference: rush"),
    ("src/api/admin/metrics_server.c", "Bytes written.", "Bytes stored.", "metrics.md is stale"),
    ("src/doctor/live/masks.c", '"D30"', '"D999"', "differ in D30, D999"),
    ("src/alerts/paging.c", '{"D63", PROBLEM_SOURCE_LOSS},', "", "src/alerts/paging.c differ in D63"),
    ("src/alerts/paging.c", '{"D63", PROBLEM_SOURCE_LOSS},', '{"D63", NO_PAGE},', "doctor.md is stale"),
])
def test_a_changed_source_fails_the_check(copy, source, old, new, complaint):
    (copy / source).write_text((ROOT / source).read_text().replace(old, new))
    result = check(copy)
    shutil.copy(ROOT / source, copy / source)
    assert result.returncode == 1 and complaint in result.stderr


def test_the_page_has_the_metrics_that_a_server_exports(start):
    client = Client(start(amqp="127.0.0.1:0"))
    client.queue("orders").dead("x")
    client.post("/tokens", {"name": "expiring", "roles": ["read"], "expires_seconds": 60})
    exported = re.findall(r"^# HELP (\w+) (.*)\n# TYPE \1 (\w+)$", client.get("/metrics").body.decode(), re.MULTILINE)
    page = (ROOT / "docs/reference/metrics.md").read_text()
    assert len(exported) > 100
    assert [name for name, text, kind in exported if f"| `{name}` | {kind} | {text} |" not in page] == []


def test_the_page_has_the_metrics_that_need_a_cluster_or_a_broker():
    sources = [*ROOT.glob("src/api/admin/*.c")]
    names = {name for path in sources for name in re.findall(r'"(nixie_(?:cluster|node|source|credentials|push)_\w+)', path.read_text())}
    assert names and names <= set(re.findall(r"`(nixie_\w+)`", (ROOT / "docs/reference/metrics.md").read_text()))
