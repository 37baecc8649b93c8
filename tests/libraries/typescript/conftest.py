"""A project outside the checkout, into which the library is installed with the commands of its guide."""
import contextlib
import itertools
import json
import pathlib
import shutil
import subprocess

import pytest
from lib import guides, runbook, sdk
from lib.node import modules
from lib.server import ROOT

HERE = pathlib.Path(__file__).resolve().parent


@pytest.fixture(scope="session")
def project(tmp_path_factory):
    """The folder with the installed package, the test programs and the guides' samples, compiled by `tsc --strict`."""
    sdk.need("npm")
    root = tmp_path_factory.mktemp("typescript")
    library, app = root / "clone/clients/typescript", root / "frameworks/app"
    shutil.copytree(ROOT / "clients/typescript", library, ignore=shutil.ignore_patterns("node_modules", "build"))
    shutil.copytree(HERE / "programs", app)
    (app / "package.json").write_text('{"type": "module"}')
    npm = {"npm_config_prefer_offline": "true", "npm_config_audit": "false", "npm_config_update_notifier": "false"}
    runbook.run("Install", page="docs/workers/typescript.md", cwd=app, env=npm, replace={"CLONE": root / "clone"})
    assert [path.name for path in (app / "node_modules").glob("[!.]*")] == ["nixie"]
    (app.parent / "node_modules").symlink_to(modules(HERE).parent)

    for page in ("typescript.md", "hooks.md#sqs-consumer", "hooks.md#amqplib", "web-frameworks.md"):
        for name, text in guides.files(page, "ts").items():
            (app / name).write_text(text)
    (app / "lambda.ts").write_text(guides.samples("hooks.md#aws-lambda", "ts")[0].replace("partial: false", "partial: true"))
    shutil.copy(ROOT / "examples/workers/worker.mjs", app / "example.mjs")
    options = {"strict": True, "exactOptionalPropertyTypes": True, "skipLibCheck": True, "module": "nodenext", "target": "es2022",
               "lib": ["es2022"], "types": ["node"]}
    (app / "tsconfig.json").write_text(json.dumps({"compilerOptions": options}))
    done = subprocess.run([library / "node_modules/.bin/tsc"], cwd=app, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr
    shutil.rmtree(root / "clone")
    return app


class Program(sdk.Worker):
    def lines(self, prefix=""):
        return [line for line in self.output.read_text(errors="replace").split("\n")[:-1] if line.startswith(prefix)]

    def wait_for(self, condition):
        self.until(condition, lambda: "the condition did not become true", 60)

    def finish(self, code=0):
        assert self.process.wait(60) == code, self.output.read_text()
        return self.lines()


@pytest.fixture
def node(project, tmp_path):
    """node(FILE, *arguments, **variables) starts a program of the project. With `code=`, it runs that as a module instead."""
    numbers = itertools.count()
    with contextlib.ExitStack() as stack:
        def run(file=None, *arguments, code=None, **variables):
            folder = tmp_path / f"node{next(numbers)}"
            folder.mkdir()
            if code:
                file = f"{tmp_path.name}-{folder.name}.mjs"
                (project / file).write_text("import assert from 'node:assert/strict';\nimport * as nixie from 'nixie';\n" + code)
            worker = stack.enter_context(sdk.running(["node", project / file, *arguments], folder, variables))
            return Program(worker.process, worker.output)
        yield run
