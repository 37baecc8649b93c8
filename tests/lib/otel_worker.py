"""Runs a worker with the settings and commands of the manual."""
import contextlib
import os
import re
import signal
import subprocess

from lib import runbook
from lib.access import GUEST, SERVER_TOKEN
from lib.client import Client
from lib.sdk import Worker
from lib.server import ROOT, Server

GUIDE = "docs/workers/reporting-errors.md"
# Only to save time: by default, spans are exported every five seconds and logs every second or more.
PROMPT_EXPORT = {"OTEL_BSP_SCHEDULE_DELAY": "100", "OTEL_BLRP_SCHEDULE_DELAY": "100"}


def sample(page, language):
    """The page's only block in that language."""
    text, = re.findall(rf"^```{language}\n(.*?)^```$", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)
    return text


def replace(text, old, new):
    assert old in text, f"{old} is not in:\n{text}"
    return text.replace(old, str(new))


@contextlib.contextmanager
def server_with_token(folder):
    """Yields an administrator's client."""
    server = Server(folder / "data", *GUEST, test_clock=False, amqp="127.0.0.1:0", env={"NIXIE_TOKEN": SERVER_TOKEN}).start()
    try:
        yield Client(server, token=SERVER_TOKEN)
    finally:
        server.stop()


@contextlib.contextmanager
def running(admin, command, folder, variables):
    """Creates a token and configures the exporter as the guide says, and then runs the shell command."""
    address = f"http://127.0.0.1:{admin.server.port}"
    output = runbook.run("Setup", {"NIXIE_SERVER": address, "NIXIE_TOKEN": SERVER_TOKEN}, page=GUIDE)
    token = re.search(r"nixie_\w+", output)[0]
    exports = replace(replace(runbook.blocks("Setup", GUIDE)[1], "http://127.0.0.1:8072", address), "TOKEN", token)
    env = {"PATH": os.environ["PATH"], "HOME": str(folder), "TMPDIR": str(folder), "LANG": "C.UTF-8", **PROMPT_EXPORT, **variables}
    with open(folder / "output", "wb") as log:
        process = subprocess.Popen(["sh", "-ec", exports + command], cwd=folder, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                   start_new_session=True)
    try:
        yield Worker(process, folder / "output")
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def cause_of(worker, admin, error):
    """Waits for the dead letter with that error, and returns it with its cause."""
    def found():
        return [letter for letter in admin.letters() if letter["last_error"] == error]

    def describe():
        metrics = [line for line in admin.get("/metrics").body.decode().splitlines() if line.startswith("nixie_otlp")]
        return f"no dead letter says {error!r}: {admin.letters()}\n{metrics}"

    worker.until(found, describe)
    letter, = found()
    return letter, admin.group(letter["death"]["group"])
