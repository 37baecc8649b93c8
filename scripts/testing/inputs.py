"""The files that a step may read, and their hash.

Every step has the server and the build files. A pytest step also has the shared fixtures, its tests, the other files of their suites, and
every file that this code imports or names in a string. A step lists any further files in `Step.inputs`. It must list the libraries there,
because shared helpers name all of them. The hash omits the version number.
"""
import ast
import collections
import contextlib
import fnmatch
import functools
import hashlib
import json
import os
import pathlib
import re
import runpy
import subprocess
from collections.abc import Iterable, Iterator, Mapping

from .pytest_settings import IMPORT_PATH
from .results import RESULTS
from .steps import ROOT, Step

COMMON = ["src", "!src/*.md", "meson.build", "meson_options.txt", "Makefile", "scripts/setup",
          "dist/meson.build", "dist/nixie.*", "dist/nixie-backup*",  # `nixie init` embeds these
          "scripts/testing/runner.py", "scripts/testing/steps.py"]  # these two set the environment and judge the output
FIXTURES = ["LICENSE", "tests/lib", "tests/conftest.py", "tests/pytest.ini",
            "tests/crash/*.c", "tests/pubsub/*.c",  # libraries that inject disk faults
            "tests/*/requirements*.txt", "tests/*/package*.json", "tests/*/pom.xml",  # suites share their downloaded packages
            "!*.md"]
TEST_FILES = "tests/*/test_*.py"
NOT_HELPERS = [f"!{TEST_FILES}", "!*.md", "!tests/*/manual.py", "!tests/incidents/stability.py"]  # these two only generate pages

VERSION_SCRIPT = runpy.run_path(str(ROOT / "scripts/version"))
# What scripts/version writes in each file.
VERSION_PATTERNS = {file: f"({prefix}){VERSION_SCRIPT['VERSION']}" for file, prefix in VERSION_SCRIPT["PREFIXES"].items()} | {
    "debian/changelog": r"^()nixie \(.*\n\n  \* Release [\d.]+\n\n -- .*\n\n",
    "CHANGELOG.md": r"^()## \d+\.\d+\.\d+ - .*\n\n"}


def list_files(*options: str) -> list[str]:
    return subprocess.check_output(["git", "ls-files", "-z", *options], cwd=ROOT, text=True).split("\0")[:-1]


def without_version(name: str, content: bytes) -> bytes:
    return re.sub(VERSION_PATTERNS[name].encode(), rb"\1", content, flags=re.MULTILINE) if name in VERSION_PATTERNS else content


def file_versions() -> dict[str, str]:
    """The mode and the hash of each file that is not ignored, whether or not it is committed, except for the results."""
    versions = {entry.partition("\t")[2]: " ".join(entry.split()[:2]) for entry in list_files("--stage")}
    for name in [*list_files("--modified", "--others", "--exclude-standard"), *VERSION_PATTERNS]:
        path = ROOT / name
        if path.is_symlink():
            mode, content = "120000", os.fsencode(os.readlink(path))
        elif path.is_file():
            mode, content = "100755" if path.stat().st_mode & 0o100 else "100644", without_version(name, path.read_bytes())
        else:
            versions.pop(name, None)
            continue
        versions[name] = mode + " " + hashlib.sha1(b"blob %d\0" % len(content) + content).hexdigest()
    return {name: version for name, version in versions.items() if name != RESULTS}


def path_of(node: ast.AST) -> str:
    """A string, or the strings at the end of an expression such as ROOT / "scripts" / "man"."""
    if isinstance(node, ast.BinOp) and isinstance(node.op, ast.Div) and (last := path_of(node.right)):
        return f"{path_of(node.left)}/{last}".lstrip("/")
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else ""


def imported_modules(node: ast.AST, file: pathlib.PurePath) -> Iterator[str]:
    """The paths, without a suffix, that an import statement may refer to."""
    if isinstance(node, ast.Import):
        yield from (f"{folder}/{alias.name.replace('.', '/')}" for folder in IMPORT_PATH for alias in node.names)
    elif isinstance(node, ast.ImportFrom):
        for folder in [str(file.parents[node.level - 1])] if node.level else IMPORT_PATH:
            module = str(pathlib.PurePath(folder, *(node.module or "").split(".")))
            yield from (module, *(f"{module}/{alias.name}" for alias in node.names))


class Project:
    """The files of the working tree at one moment."""

    def __init__(self, versions: Mapping[str, str]) -> None:
        self.versions = versions
        self.matching = functools.cache(self._matching)
        self.references = functools.cache(self._references)
        self.by_name = collections.defaultdict(set)  # the files that each end of a file's or a folder's path stands for
        for file in versions:
            parts = file.split("/")
            for start in range(len(parts)):
                if start < len(parts) - 1 or file.endswith(".md"):
                    self.by_name["/".join(parts[start:])].add(file)
                if not fnmatch.fnmatch(file, TEST_FILES):
                    for end in range(start + 2, len(parts)):
                        self.by_name["/".join(parts[start:end])].add(file)

    def _matching(self, pattern: str) -> set[str]:
        return set(filter(re.compile(f"{fnmatch.translate(pattern)}|{fnmatch.translate(pattern + '/*')}").match, self.versions))

    def select(self, patterns: Iterable[str]) -> set[str]:
        """A pattern matches files or folders, and its * also matches slashes. One that starts with ! removes earlier matches."""
        files: set[str] = set()
        for pattern in patterns:
            files = files - self.matching(pattern[1:]) if pattern.startswith("!") else files | self.matching(pattern)
        return files

    def _references(self, file: str) -> set[str]:
        """The files that a Python file imports or names. A string names a page by its last part, and other paths by at least two."""
        path = pathlib.PurePath(file)
        found = {f"{folder}/__init__.py" for folder in path.parents}
        if fnmatch.fnmatch(file, TEST_FILES):
            found |= {f"{folder}/conftest.py" for folder in path.parents}
        with contextlib.suppress(SyntaxError, FileNotFoundError):  # the step then fails, or stays pending
            for node in ast.walk(ast.parse((ROOT / file).read_bytes())):
                if name := path_of(node).partition("#")[0]:
                    found |= {name} if name in self.versions else self.by_name.get(name, set())
                found.update(f"{module}.py" for module in imported_modules(node, path))
        return {name for name in found if name in self.versions}

    def with_references(self, files: set[str]) -> set[str]:
        found, pending = set(files), list(files)
        while pending:
            if (file := pending.pop()).startswith("tests/") and file.endswith(".py"):
                pending += self.references(file) - found
                found |= self.references(file)
        return found

    def link_targets(self, files: set[str]) -> set[str]:
        links = [file for file in files if self.versions[file].startswith("120000")]
        return self.select(os.path.relpath(os.path.realpath(ROOT / link), ROOT) for link in links)

    def inputs(self, step: Step) -> set[str]:
        files = self.select(COMMON) | self.select(step.inputs) | self.select(step.tests)
        if tests := self.select(step.tests) & self.matching(TEST_FILES):
            helpers = self.select([*{"tests/" + test.split("/")[1] for test in tests}, *NOT_HELPERS])
            named = self.with_references(tests | helpers)
            files |= self.select(FIXTURES) | (named | self.link_targets(named)) - self.matching("clients")
        return files

    def digest(self, step: Step) -> str:
        commands = [(command.arguments, command.nixie) for command in [*step.builds, *step.commands.values()]]
        files = {file: self.versions[file] for file in self.inputs(step)}
        return hashlib.sha256(json.dumps([commands, files], sort_keys=True).encode()).hexdigest()[:20]

    def undeclared(self, step: Step) -> list[str]:
        return sorted(self.versions.keys() - self.inputs(step))
