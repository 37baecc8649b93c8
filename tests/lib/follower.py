"""`nixie backup --follow` as a child process."""
import json
import subprocess

from .client import Client
from .observe import eventually
from .server import NIXIE, environment


def log_end(description):
    return description["last_segment"], description["last_segment_bytes"]


class Follower:
    def __init__(self, url, folder, *flags, env=None, log=None):
        self.folder, self.env, self.process = folder, env, None
        self.log = log or folder.with_suffix(".log")
        self.command = [NIXIE, "backup", str(folder), "--follow", "--server", url, *map(str, flags)]

    def start(self):
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stderr=log, env=environment(self.env))
        return self

    def kill(self):
        self.process.kill()
        self.process.wait()

    def stderr(self):
        return self.log.read_text()

    def manifest(self):
        try:
            return json.loads((self.folder / "backup.json").read_text())
        except FileNotFoundError:
            return None

    def wait(self, condition):
        """Waits for a condition, while the follower must keep running."""
        def is_met():
            assert self.process.poll() is None, self.stderr()
            return condition()
        eventually(is_met, timeout=120)

    def catch_up(self, server):
        """Waits until the backup has everything that the server has now."""
        end = log_end(json.loads(Client(server).raw("GET", "/backup").body))
        self.wait(lambda: (manifest := self.manifest()) and log_end(manifest) >= end)

    def __enter__(self):
        return self.start()

    def __exit__(self, kind, *_):
        self.kill()
        if kind is not None:
            print(self.stderr()[-4000:])
