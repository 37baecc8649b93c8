"""The TypeScript library, as in docs/workers/typescript.md."""
from incidents.adapter import PROGRAMS
from incidents.adapters import python_library
from lib import libraries


class Consumer(python_library.Consumer):
    @classmethod
    def install(cls):
        return libraries.typescript(PROGRAMS / "library_worker.mjs")

    def command(self):
        return self.install()
