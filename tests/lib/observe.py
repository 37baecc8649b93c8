"""Reads a running server's metrics and findings, and waits for them to change."""
import signal
import time


def eventually(condition, timeout=60):
    deadline = time.monotonic() + timeout
    while not condition():
        assert time.monotonic() < deadline, "the condition did not become true"
        time.sleep(0.02)


def metric(client, series):
    return next(float(line.split()[-1]) for line in client.get("/metrics").body.decode().splitlines() if line.startswith(series + " "))


def findings(client):
    """The doctor's findings as {code: severity}."""
    return {f["code"]: f["severity"] for f in client.get("/doctor").json["findings"]}


def reload(server):
    """Sends SIGHUP and returns the log lines that report the result."""
    before = len(server.stderr())
    server.process.send_signal(signal.SIGHUP)
    eventually(lambda: "SIGHUP" in server.stderr()[before:])
    return server.stderr()[before:]
