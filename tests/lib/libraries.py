"""Builds programs against the libraries in clients/. Each function returns a command, and rebuilds only after a change."""
import os
import pathlib
import shutil
import sys

from lib import sdk
from lib.node import modules
from lib.packages import install
from lib.server import ROOT

CLIENTS = ROOT / "clients"
# scripts/setup installs Go there if the system's is too old.
GO_PATH = f"{os.environ.get('XDG_CACHE_HOME') or pathlib.Path.home() / '.cache'}/nixie/go-1.26/bin:{os.environ['PATH']}"
JACKSON = ":".join(f"/usr/share/java/jackson-{name}.jar" for name in ("annotations", "core", "databind"))
# With two processors, Java 17 does not use its common pool for futures.
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xshare:auto", "-Xmx256m", "-XX:ActiveProcessorCount=4"]


def newest(*paths):
    """Opens each file, so that an earlier build cannot hide from the release check that a step depends on it."""
    for path in paths:
        path.open("rb").close()
    return max(paths, key=lambda path: path.stat().st_mtime)


def python(program):
    return ["env", f"PYTHONPATH={CLIENTS / 'nixie-queue'}", sys.executable, program]


def compile_typescript():
    library = CLIENTS / "typescript"
    install(newest(*library.glob("src/**/*.ts")), library / "build/esm/index.js", modules(library) / "tsc", "--noCheck", "--project", library)


def typescript(program):
    """The program imports clients/typescript/build/esm/index.js."""
    compile_typescript()
    return [sdk.need("node"), program]


def go(folder):
    """The folder is a module that replaces the library with clients/go."""
    program = folder / "build/program"
    install(newest(*folder.glob("*.go"), *CLIENTS.glob("go/*.go")), program, shutil.which("go", path=GO_PATH) or sdk.missing("go"),
            "build", "-C", folder, "-buildvcs=false", "-o", program)
    return [program]


def java(program, launcher=JAVA):
    """The program is one source file. It is compiled with the library, and with Debian's Jackson."""
    sources, classes = [program, *CLIENTS.glob("java/src/main/java/nixie/*.java")], program.parent / "build"
    install(newest(*sources), classes / f"{program.stem}.class", sdk.need("javac"), "-J-XX:TieredStopAtLevel=1", "-Xlint:all,-path",
            "-Werror", "-cp", JACKSON, "-d", classes, *sources)
    return [*launcher, "-cp", f"{classes}:{JACKSON}", program.stem]
