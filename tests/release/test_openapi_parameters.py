"""Generated clients can take parameters by position, so a new one must follow the released ones."""
import json
import subprocess

import pytest

from lib.server import ROOT

from .conftest import releases_since

DESCRIPTION = "src/api/openapi.json"


def parameters(description):
    return {(method, path): [parameter.get("name") or parameter["$ref"] for parameter in operation.get("parameters", [])]
            for path, operations in json.loads(description)["paths"].items()
            for method, operation in operations.items() if method != "parameters"}


@pytest.mark.parametrize("commit", releases_since("0160b8b8"))
def test_released_parameters_keep_their_positions(commit):
    released = parameters(subprocess.check_output(["git", "show", f"{commit}:{DESCRIPTION}"], cwd=ROOT))
    current = parameters((ROOT / DESCRIPTION).read_text())
    assert {operation: current[operation][:len(names)] for operation, names in released.items()} == released
