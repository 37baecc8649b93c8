"""A temporary PostgreSQL server that listens only on a Unix socket."""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator

from lib import sdk
from lib.observe import eventually


def programs() -> pathlib.Path:
    """Debian keeps the server's programs off the PATH."""
    found = shutil.which("initdb") or max(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None) or sdk.missing("PostgreSQL")
    return pathlib.Path(found).resolve().parent


class Postgres:
    """`host` is the folder of the socket. The user `postgres` needs no password."""

    def __init__(self, host: str) -> None:
        self.host = host

    def run(self, program: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([programs() / program, "--host", self.host, "--port", "5432", "--username", "postgres", *arguments],
                              capture_output=True, text=True, timeout=60)

    def query(self, sql: str, database: str = "postgres") -> str:
        done = self.run("psql", "--no-psqlrc", "--tuples-only", "--no-align", "--dbname", database, "--command", sql)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()


@contextlib.contextmanager
def running() -> Iterator[Postgres]:
    user = "nobody" if os.getuid() == 0 else None  # the server refuses to run as root
    with tempfile.TemporaryDirectory(prefix="postgres-") as folder:
        if user:
            shutil.chown(folder, user)
        subprocess.run([programs() / "initdb", "--pgdata", "data", "--username", "postgres", "--auth", "trust", "--encoding", "UTF8",
                        "--no-locale", "--no-sync"], cwd=folder, user=user, stdout=subprocess.DEVNULL, check=True, timeout=120)
        command = [programs() / "postgres", "-D", "data", "-k", folder, "-h", "", "-p", "5432", "-F"]
        with subprocess.Popen(command, cwd=folder, user=user, stdin=subprocess.DEVNULL) as process:
            try:
                server = Postgres(folder)
                eventually(lambda: server.run("pg_isready").returncode == 0, 60)
                yield server
            finally:
                process.send_signal(signal.SIGQUIT)
