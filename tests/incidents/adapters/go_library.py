"""The Go library, as in docs/workers/go.md."""
from incidents.adapter import PROGRAMS
from incidents.adapters import python_library
from lib import libraries


class Consumer(python_library.Consumer):
    @classmethod
    def install(cls):
        return libraries.go(PROGRAMS / "go")

    def command(self):
        return self.install()
