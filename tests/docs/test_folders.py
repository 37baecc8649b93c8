"""ARCHITECTURE.md shows every folder of src/, and scripts/check_source.py finds forbidden includes and imports."""
import itertools
import re
import runpy

import pytest
from lib.server import ROOT

FRONT_ENDS = sorted(path.name for path in (ROOT / "src/protocols").iterdir() if path.is_dir() and path.name != "grpc")


@pytest.fixture(scope="module")
def findings():
    """Runs one rule on a tree of one file."""
    script = runpy.run_path(ROOT / "scripts/check_source.py")["main"].__globals__

    def run(rule, name, text):
        script.update(tree=lambda pattern: [name], text_of={name: text}.get)
        return list(script[rule]())
    return run


def test_the_map_names_each_folder_once():
    table = (ROOT / "ARCHITECTURE.md").read_text().partition("| Group |")[2].partition("\n\n")[0]
    assert sorted(re.findall(r"`(\w+)/`", table)) == sorted(path.name for path in (ROOT / "src").iterdir() if path.is_dir())


@pytest.mark.parametrize(("folder", "header"), [
    *((f"protocols/{one}", f"protocols/{other}/{other}.h") for one, other in itertools.permutations(FRONT_ENDS, 2)),
    ("protocols/grpc", "protocols/pubsub/pubsub.h"),
    ("api", "protocols/amqp/amqp.h"),
    ("model", "diagnosis/fingerprint/cause.h"),
    ("model", "protection/breaker.h"),
    ("model/stacktrace", "model/message.h"),
    ("diagnosis/differences", "engine/queues.h"),
    ("protection", "health/health.h"),
    ("health", "engine/health.h"),
    ("doctor", "engine/queues.h"),
    ("doctor", "doctor/live/server.h"),
    ("doctor/live", "api/view.h"),
    ("doctor/live", "alerts/alerts.h"),
    ("engine", "doctor/doctor.h"),
    ("sources/kafka", "sources/runner/session.h"),
    ("sources/runner", "api/view.h"),
    *((f"cli/{folder}", "doctor/live/server.h") for folder in ("edit", "jobs", "policy", "transfer")),
])
def test_a_planted_include_is_found(findings, folder, header):
    assert (ROOT / "src" / folder).is_dir() and (ROOT / "src" / header).is_file()
    [finding] = findings("includes_follow_the_layers", f"src/{folder}/planted.c", f'#include "base/bytes.h"\n#include "{header}"\n')
    assert finding.endswith(f'may not include "{header}"')


@pytest.mark.parametrize(("folder", "allowed", "cycle"), [
    ("model", "diagnosis/fingerprint/cause.h", {"model", "diagnosis"}),
    ("doctor/live", "alerts/alerts.h", {"doctor", "alerts"}),
    ("outbound", "service/service.h", {"outbound", "service"}),
    ("protocols/grpc", "protocols/pubsub", {"protocols/grpc", "protocols/pubsub"}),
    ("push", "backup", {"push", "backup", "api", "alerts", "doctor"}),
    ("desk", "cli", set()),
])
def test_a_permission_that_closes_a_cycle_is_found(folder, allowed, cycle):
    script = runpy.run_path(ROOT / "scripts/check_source.py")["main"].__globals__
    script["MAY_INCLUDE"][folder] |= {allowed}
    found = [set(line.rpartition(": ")[2].split(" -> ")) for line in script["folders_have_no_cycle"]()]
    assert found == ([cycle] if cycle else [])


@pytest.mark.parametrize(("text", "count"), [
    ("from test_a import b", 1),
    ("from .test_a import b", 1),
    ("from api.queues.test_a import b", 1),
    ("from api import (b,\n                 test_a as c)", 1),
    ("def f():\n    import api.test_a", 1),
    ("from lib.a import test_files  # as in test_a", 0),
])
def test_an_import_of_a_test_is_found(findings, text, count):
    assert len(findings("no_test_is_imported", "tests/api/test_a.py", text)) == count
