"""Builds the four libraries of a tree, and programs that use them. All output goes to temporary folders."""
import functools
import re
import shlex
import shutil
import sys

import pytest

from lib import python_library, runbook, sdk
from lib.libraries import CLIENTS, GO_PATH, JACKSON, JAVA
from lib.node import modules
from lib.packages import install
from lib.server import ROOT

from .library_samples import TREE

TESTS = ROOT / "tests"
FRAMEWORKS = TESTS.joinpath("libraries", "typescript")  # as one string, it would make that whole folder an input of the step
JAVAC = "javac -J-XX:TieredStopAtLevel=1 -proc:none"
TSC_FLAGS = "--strict --experimentalDecorators --skipLibCheck --module nodenext --target es2022 --lib es2022 --types node"


def run(commands, folder):
    runbook.run_commands(commands, {"PATH": GO_PATH, "npm_config_update_notifier": "false"}, folder, timeout=480)


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def compiler():
    """The folder with tsc and the types of Node.js."""
    return modules(CLIENTS / "typescript").parent


class Libraries:
    """Each library is built on first use. A language's method builds a program in a new folder, and returns its shell command.

    `packages` names a folder of tests/ that lists the program's other dependencies.
    """

    def __init__(self, clients, new_folder):
        self.clients, self.new_folder = clients, new_folder

    @functools.cached_property
    def site(self):
        return python_library.install(self.new_folder(), self.clients / "nixie-queue")

    @functools.cached_property
    def npm_package(self):
        source = shutil.copytree(self.clients / "typescript", self.new_folder() / "source",
                                 ignore=shutil.ignore_patterns("node_modules", "build"))
        (source / "node_modules").symlink_to(compiler())
        run("npm pack && tar -xf nixie-*.tgz -C ..", source)
        return source.with_name("package")

    @functools.cached_property
    def classes(self):
        folder = self.new_folder()
        run(f"{JAVAC} -cp {JACKSON} -d . $(find {self.clients}/java/src/main/java -name '*.java')", folder)
        return folder

    def python(self, source, *paths, files=None, command="exec python main.py", interpreter=sys.executable):
        folder = self.new_folder()
        write(folder, {"main.py": source, "shop.py": python_library.SHOP, **(files or {})})
        (folder / "python").symlink_to(interpreter)
        return f"cd {folder}; export PATH={folder}:$PATH PYTHONPATH={':'.join(map(str, [folder, self.site, *paths]))}\n{command}"

    def ts(self, source, packages=FRAMEWORKS, tsc_flags=""):
        app = self.new_folder() / "app"
        write(app, {"main.ts": source, "package.json": '{"type": "module"}',
                    "orders.ts": (TESTS / "libraries/typescript/programs/orders.ts").read_text()})
        shutil.copytree(self.npm_package, app / "node_modules/nixie")
        app.with_name("node_modules").symlink_to(modules(TESTS / packages).parent)
        run(f"{compiler()}/.bin/tsc {TSC_FLAGS} {tsc_flags} main.ts", app)
        return f"exec node {app}/main.js"

    def go(self, source, packages=None, test=None):
        folder = self.new_folder()
        write(folder, {"main.go": source, "go.mod": "module shop\n\ngo 1.22\n"} | ({"main_test.go": test} if test else {}))
        if packages:
            shutil.copytree(TESTS / packages, folder, dirs_exist_ok=True)
        run(f"go mod edit -require nixie.internal/nixie@v0.0.0 -replace nixie.internal/nixie={self.clients}/go\n"
            f"go {'test -c -vet=off' if test else 'build'} {shlex.join(sdk.GO_FLAGS)} -o program", folder)
        return f"exec {folder}/program"

    def java(self, *sources, packages=None):
        """The first source has the main class."""
        folder, path = self.new_folder(), f".:{self.classes}:{JACKSON}"
        names = ["/".join(re.findall(r"^(?:package|public (?:final )?class) (\w+)", source, re.M)) for source in sources]
        write(folder, {f"{name}.java": source for name, source in zip(names, sources, strict=True)})
        if packages:
            pom = TESTS / packages / "pom.xml"
            install(pom, pom.with_name("build"), sdk.need("mvn"), "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=build")
            path += f":{pom.parent}/build/*"
        run(f"{JAVAC} -cp '{path}' {' '.join(f'{name}.java' for name in names)}", folder)
        return f"cd {folder}; exec {' '.join(JAVA)} -cp '{path}' {names[0]}"


@pytest.fixture(scope="session")
def libraries(tmp_path_factory):
    def new_folder():
        return tmp_path_factory.mktemp("program")

    return {"released": Libraries(TREE / "clients", new_folder), "current": Libraries(CLIENTS, new_folder)}
