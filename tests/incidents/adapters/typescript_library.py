"""The TypeScript library, as in docs/workers/typescript.md."""
from incidents.adapter import PROGRAMS
from incidents.adapters import python_library
from lib import sdk
from lib.node import modules
from lib.packages import install
from lib.server import ROOT

LIBRARY = ROOT / "clients/typescript"


def compile_library():
    """Compiles the library if a source has changed."""
    newest, main = max(LIBRARY.glob("src/**/*.ts"), key=lambda path: path.stat().st_mtime), LIBRARY / "build/esm/index.js"
    install(newest, main, modules(LIBRARY) / "tsc", "--noCheck", "--project", LIBRARY)


class Consumer(python_library.Consumer):
    @classmethod
    def install(cls):
        compile_library()

    def command(self):
        return [sdk.need("node"), PROGRAMS / "library_worker.mjs"]
