"""A temporary PostgreSQL server. It listens on a Unix socket, and on loopback if it is given a port."""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Sequence

from lib import sdk
from lib.observe import eventually

USER = "nobody" if os.getuid() == 0 else None  # the server refuses to run as root


def programs() -> pathlib.Path:
    """Debian keeps the server's programs off the PATH."""
    found = shutil.which("initdb") or max(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None) or sdk.missing("PostgreSQL")
    return pathlib.Path(found).resolve().parent


class Postgres:
    """`host` is the folder of the socket, on which no user needs a password. On loopback, each logs in with SCRAM."""

    def __init__(self, host: str, port: int | None = None, settings: Sequence[str] = ()) -> None:
        self.host, self.port = host, port or 5432
        self.settings = [f"listen_addresses={'127.0.0.1' if port else ''}", *settings]
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        command = [str(programs() / "postgres"), "-D", "data", "-k", self.host, "-p", str(self.port), *(f"-c{s}" for s in self.settings)]
        self.process = subprocess.Popen(command, cwd=self.host, user=USER, stdin=subprocess.DEVNULL)
        eventually(lambda: self.run("pg_isready").returncode == 0, 60)

    def kill(self) -> None:
        """Ends all its processes at once, so the next start recovers from a crash."""
        self.stop(signal.SIGQUIT)

    def stop(self, mode: signal.Signals = signal.SIGINT) -> None:
        if self.process is not None:
            self.process.send_signal(mode)
            self.process.wait()
            self.process = None

    def add_file(self, name: str, source: pathlib.Path) -> None:
        """Copies a file into the data directory, with the permissions that the server requires of a key."""
        target = pathlib.Path(shutil.copy(source, f"{self.host}/data/{name}"))
        target.chmod(0o600)
        if USER:
            shutil.chown(target, USER)

    def run(self, program: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([programs() / program, "--host", self.host, "--port", str(self.port), "--username", "postgres", *arguments],
                              capture_output=True, text=True, timeout=60)

    def query(self, sql: str, database: str = "postgres") -> str:
        done = self.run("psql", "--no-psqlrc", "--tuples-only", "--no-align", "--dbname", database, "--command", sql)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()


@contextlib.contextmanager
def running(port: int | None = None, identity: tuple[pathlib.Path, pathlib.Path] | None = None,
            settings: Sequence[str] = ("fsync=off",)) -> Iterator[Postgres]:
    """With `identity`, a certificate and its key, the server offers TLS."""
    with tempfile.TemporaryDirectory(prefix="postgres-") as folder:
        if USER:
            shutil.chown(folder, USER)
        subprocess.run([programs() / "initdb", "--pgdata", "data", "--username", "postgres", "--auth-local", "trust", "--auth-host",
                        "scram-sha-256", "--encoding", "UTF8", "--no-locale", "--no-sync"],
                       cwd=folder, user=USER, stdout=subprocess.DEVNULL, check=True, timeout=120)
        server = Postgres(folder, port, [*settings, f"ssl={'on' if identity else 'off'}"])
        if identity:
            server.add_file("server.crt", identity[0])
            server.add_file("server.key", identity[1])
        try:
            server.start()
            yield server
        finally:
            server.kill()


@contextlib.contextmanager
def replica_of(primary: Postgres, port: int) -> Iterator[Postgres]:
    """A replica that is already streaming."""
    with tempfile.TemporaryDirectory(prefix="postgres-") as folder:
        if USER:
            shutil.chown(folder, USER)
        subprocess.run([programs() / "pg_basebackup", "--pgdata", "data", "--host", primary.host, "--port", str(primary.port),
                        "--username", "postgres", "--write-recovery-conf", "--checkpoint", "fast", "--no-sync"],
                       cwd=folder, user=USER, check=True, timeout=120)
        server = Postgres(folder, port, ["fsync=off"])
        try:
            server.start()
            eventually(lambda: primary.query("SELECT state FROM pg_stat_replication") == "streaming", 60)
            yield server
        finally:
            server.kill()
