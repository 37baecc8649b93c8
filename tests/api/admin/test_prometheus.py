"""A real Prometheus watches a real server: it reads every series and rule, is silent while all is well, and tells of trouble."""
import json
import pathlib
import re
import subprocess
import time
import urllib.parse
import urllib.request

import pytest

from lib.client import Client
from lib.server import ROOT, Server, environment


def listening_port(pid):
    """The port of the process that listens, once it does."""
    inodes = {link.readlink().name for link in pathlib.Path(f"/proc/{pid}/fd").iterdir() if link.is_symlink()}
    for line in open(f"/proc/{pid}/net/tcp").readlines()[1:]:
        fields = line.split()
        if fields[3] == "0A" and f"socket:[{fields[9]}]" in inodes:
            return int(fields[1].split(":")[1], 16)
    return None


def until(what, why, seconds=60):
    end = time.monotonic() + seconds
    while not (found := what()):
        assert time.monotonic() < end, why() if callable(why) else why
        time.sleep(0.1)
    return found


class Prometheus:
    """With the rules of dist/, which fire at once instead of after a while."""

    def __init__(self, folder, target):
        (folder / "alerts.yml").write_text(re.sub(r"\n +for: .*", "", (ROOT / "dist" / "alerts.yml").read_text()))
        (folder / "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": "1s", "scrape_timeout": "1s", "evaluation_interval": "1s"}, "rule_files": ["alerts.yml"],
            "scrape_configs": [{"job_name": "queues", "static_configs": [{"targets": [target]}]}]}))
        self.log = open(folder / "prometheus.log", "wb")
        self.process = subprocess.Popen(
            ["prometheus", f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/tsdb", "--web.listen-address=127.0.0.1:0"],
            stdout=self.log, stderr=self.log, env=environment())
        self.port = until(lambda: listening_port(self.process.pid), lambda: (folder / "prometheus.log").read_text())
        # It listens first, and answers 503 until its database is open.
        until(lambda: "Server is ready" in (folder / "prometheus.log").read_text(), lambda: (folder / "prometheus.log").read_text())

    def get(self, path, **query):
        url = f"http://127.0.0.1:{self.port}/api/v1/{path}?{urllib.parse.urlencode(query)}"
        with urllib.request.urlopen(url, timeout=10) as reply:
            return json.load(reply)["data"]

    def value(self, expr):
        found = self.get("query", query=expr)["result"]
        return float(found[0]["value"][1]) if found else None

    def firing(self):
        return {a["labels"]["alertname"] for a in self.get("alerts")["alerts"] if a["state"] == "firing"}

    def stop(self):
        self.process.terminate()
        self.process.wait(30)
        self.log.close()


@pytest.fixture
def watched(tmp_path):
    server = Server(tmp_path / "data", "--payload-max", "512K", "--segment-bytes", "1M", "--data-max-bytes", "16M", test_clock=False).start()
    # Where it was, so that Prometheus finds it after a restart.
    server.http = f"127.0.0.1:{server.port}"
    prometheus = Prometheus(tmp_path, server.http)
    yield server, prometheus
    prometheus.stop()
    if server.process is not None:
        server.stop()


def test_it_is_silent_until_there_is_trouble(watched):
    server, prometheus = watched
    client = Client(server)
    queue = client.queue("q")
    queue.enqueue("x")
    queue.succeed(queue.claim())
    assert client.get("/queues/none").status == 404
    until(lambda: (prometheus.value("count_over_time(up[1m])") or 0) >= 4, "it is not scraped")
    until(lambda: all(r["health"] != "unknown" for r in prometheus.get("rules")["groups"][0]["rules"]), "the rules are not evaluated")
    rules = prometheus.get("rules")["groups"][0]["rules"]
    assert len(rules) >= 20 and all(r["health"] == "ok" for r in rules), rules
    assert prometheus.value("up") == 1 and prometheus.value("nixie_log_sync_seconds_count") > 0
    assert prometheus.firing() == set()

    refused = 0
    while refused < 20:
        refused += client.post("/queues/q/messages", {"payload": "x" * 400000}).status == 507
    client.close()
    until(lambda: {"NixieLogFull", "NixieServerErrors", "NixieDiskNearlyFull"} <= prometheus.firing(), lambda: prometheus.get("alerts"))
    assert not {"NixieDown", "NixieRestarts", "NixieBalanceBroken"} & prometheus.firing()

    for _ in range(3):
        before = prometheus.value("nixie_start_time_seconds")
        until(lambda was=before: time.time() > was + 1, "the time stands")  # it is told in whole seconds
        server.restart()
        until(lambda was=before: prometheus.value("nixie_start_time_seconds") not in (was, None), "its restart is not seen")
    until(lambda: "NixieRestarts" in prometheus.firing(), lambda: prometheus.get("alerts"))

    server.stop()
    until(lambda: "NixieDown" in prometheus.firing(), lambda: prometheus.get("alerts"))
