"""Installation from a Git URL, with the guides' commands. The other tests install the built packages."""
import importlib.metadata
import json
import sys

import pytest
from lib import runbook, sdk


@pytest.mark.parametrize("block", [0, 1], ids=["git", "clone"])
def test_python(clone, git_url, version, tmp_path, block):
    pip = f"{sys.executable} -m pip install --no-index --no-cache-dir --no-build-isolation --target {tmp_path}"
    source = {"CLONE": clone} if block else {"URL": git_url}
    runbook.run("Install", block=block, page="docs/workers/python.md", replace={"pip install": pip, **source})
    distribution, = importlib.metadata.distributions(path=[str(tmp_path)])
    assert (distribution.name, distribution.version) == ("nixie-queue", version)
    assert runbook.run_commands(f"{sys.executable} -S -c 'import nixie; print(nixie.__version__)'", cwd=tmp_path).strip() == version


def test_typescript(git_url, version, tmp_path):
    sdk.need("npm")
    (tmp_path / "package.json").write_text("{}")
    runbook.run("Install", block=1, page="docs/workers/typescript.md", cwd=tmp_path, replace={"URL": git_url},
                env={"npm_config_prefer_offline": "true", "npm_config_audit": "false"})
    for manifest in "package.json", "clients/typescript/package.json":
        assert json.loads((tmp_path / "node_modules/nixie" / manifest).read_text())["version"] == version
    runbook.run_commands("""node -e "require('nixie').createMessage(''); import('nixie').then((esm) => esm.createMessage(''))" """, cwd=tmp_path)
