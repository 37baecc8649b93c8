"""Builds and runs small Java programs: a folder with a pom.xml and the source files."""
import contextlib
import subprocess

from .kafka import JAVA
from .packages import install


def compile_folder(source, classes, *flags):
    """Returns the class path. The dependencies are downloaded once, into the folder's build/."""
    install(source / "pom.xml", source / "build", "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=build")
    jars = f"{source}/build/*"
    subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", *flags, "-cp", jars, "-d", classes, *source.glob("*.java")],
                   check=True)
    return f"{classes}:{source}:{jars}"


@contextlib.contextmanager
def running(classpath, directory, *args):
    """Yields a function that returns the complete lines of output, and fails if the program has exited."""
    output, log = directory / "java.out", directory / "java.log"

    def lines():
        assert process.poll() is None, log.read_text()[-4000:]
        return output.read_text().split("\n")[:-1]

    with output.open("wb") as stdout, log.open("ab") as stderr:
        process = subprocess.Popen([*JAVA, "-cp", classpath, *args], cwd=directory, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr)
    try:
        yield lines
    finally:
        process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(60)
        process.kill()
        process.wait()
