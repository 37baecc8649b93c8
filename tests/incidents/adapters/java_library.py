"""The Java library, as in docs/workers/java.md."""
from incidents.adapter import PROGRAMS
from incidents.adapters import python_library
from lib import libraries


class Consumer(python_library.Consumer):
    patience_seconds = 120  # a JVM starts slowly on a busy machine

    @classmethod
    def install(cls):
        return libraries.java(PROGRAMS / "java/Shop.java")

    def command(self):
        return self.install()
