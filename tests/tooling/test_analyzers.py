"""The release check's analyzers read only what has changed since the analyzed commit."""
import os
import shutil
import subprocess

import pytest
from testing import layers

from lib.server import ROOT

PROJECT = r"""
mkdir -p src tests tools build-lint/clang
touch .clang-tidy build-lint/clang/build.ninja src/a.c src/a.h src/b.c
for tool in cppcheck clang-tidy ninja; do
    echo '#!/bin/sh
for file; do case $file in src/?.c) echo "${0##*/} $file" >>read.log; ! grep -q fault $file || exit 1 ;; esac; done' >tools/$tool
done
chmod +x tools/*
git init -q; git add .; git -c user.name=test -c user.email=test@example.com commit -qm analyzed
printf 'analyzed_commit\t%s\n' "$(git rev-parse HEAD)" >tests/release-check.tsv
touch read.log
"""


@pytest.mark.parametrize(("change", "cppcheck", "tidy", "status"), [
    (":", "", "", 0), ("echo >src/b.c", "b", "b", 0), ("echo >src/a.h", "a", "a", 0), ("touch src/c.c", "c", "c", 0),
    ("echo >.clang-tidy", "", "ab", 0), ("echo fault >src/b.c", "b", "b", 1),
    ("printf 'analyzed_commit\\tmissing\\n' >tests/release-check.tsv", "", "", 1),
])
def test_the_analyzers_trust_the_analyzed_commit(tmp_path, change, cppcheck, tidy, status):
    (tmp_path / "scripts").mkdir()
    shutil.copy(ROOT / "scripts/lint", tmp_path / "scripts")
    subprocess.run(["sh", "-ec", PROJECT + change], cwd=tmp_path, check=True)
    [step] = [step for step in layers.lint() if step.name == "analyzers"]
    done = subprocess.run(step.commands[""].arguments, cwd=tmp_path, env={**os.environ, "PATH": f"{tmp_path}/tools:{os.environ['PATH']}"})
    expected = [f"{tool} src/{name}.c" for tool, names in (("clang-tidy", tidy), ("cppcheck", cppcheck)) for name in names]
    assert (done.returncode, sorted((tmp_path / "read.log").read_text().splitlines())) == (status, expected)
