"""The part that all consumers of another broker share."""
import contextlib
import subprocess

from incidents.adapter import Adapter

OBSERVE_SECONDS = 10  # shortened, but long enough for a failure to return on a loaded machine
STOP_SECONDS = 30


class SourceAdapter(Adapter):
    is_attached = True
    observe_options = ("--observe", OBSERVE_SECONDS)
    restart_seconds = 4 * OBSERVE_SECONDS  # includes the time that Nixie allows a broker's statistics to catch up
    patience_seconds = 6 * OBSERVE_SECONDS
    traffic_delay_seconds_max = 5 * OBSERVE_SECONDS  # longer than a restart, and shorter than the patience

    def __init__(self, drill):
        super().__init__(drill)
        self.secrets = drill.folder / "secrets"
        self.secrets.mkdir()
        self.server_flags = ("--secrets-dir", self.secrets)

    def add_source(self, url, *options):
        self.drill.cli("source", "add", self.queue, url, "--allow", f"{self.queue}*", *self.observe_options, "--yes", *options)

    @contextlib.contextmanager
    def running(self, folder, variables):
        """Stops the consumer as a deployment does. After a kill, the broker could redeliver an order that is already a dead letter."""
        with super().running(folder, variables) as worker:
            yield worker
            worker.process.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                worker.process.wait(STOP_SECONDS)
