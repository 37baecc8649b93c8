"""What others make of /openapi.json: a linter finds nothing to say, and a generated client works."""
import json
import pathlib
import shutil
import subprocess

import pytest

from lib.node import modules
from lib.server import environment

HERE = pathlib.Path(__file__).resolve().parent
QUIET = {"REDOCLY_TELEMETRY": "off", "REDOCLY_SUPPRESS_UPDATE_NOTICE": "true", "NO_COLOR": "1"}  # it would talk to its makers
STRICT = ["--strict", "--noUncheckedIndexedAccess", "--target", "es2022", "--module", "nodenext", "--types", "node", "--skipLibCheck"]


@pytest.fixture
def run(tmp_path):
    """Runs a program in a folder that has the packages."""
    commands = modules(HERE)
    (tmp_path / "node_modules").symlink_to(HERE / "node_modules")

    def one(name, *arguments, code=0):
        done = subprocess.run([commands / name if (commands / name).exists() else name, *arguments], cwd=tmp_path, env=environment(QUIET),
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, timeout=100)
        assert done.returncode == code, f"{name} ended with {done.returncode}\n{done.stdout[-6000:]}\n{done.stderr[-3000:]}"
        return done.stdout

    return one


def complaints(output):
    return [f"{p['severity']} {p['ruleId']} at {p['location'][0].get('pointer')}: {p['message']}" for p in json.loads(output)["problems"]]


def test_a_linter_finds_nothing(run, live_client, tmp_path):
    api = live_client.get("/openapi.json").json
    (tmp_path / "openapi.json").write_text(json.dumps(api))
    assert complaints(run("redocly", "lint", "--format=json", "openapi.json")) == []

    del api["paths"]["/queues/{queue}"]["parameters"]
    (tmp_path / "openapi.json").write_text(json.dumps(api))
    assert any("path-parameters-defined" in c for c in complaints(run("redocly", "lint", "--format=json", "openapi.json", code=1)))


def test_a_generated_client_does_a_whole_cycle(run, live, tmp_path):
    url = f"http://{live.host}:{live.port}"
    for name in ("package.json", "cycle.ts"):
        shutil.copy(HERE / name, tmp_path)
    run("openapi-typescript", f"{url}/openapi.json", "--output", "nixie.ts")
    run("tsc", *STRICT, "cycle.ts")
    assert run("node", "cycle.js", url) == "done\n"
