"""Outside the checkout, the module installs with the commands of docs/workers/go.md, and that page's code runs."""
import shutil
import signal
import threading

import pytest

from lib import guides, libraries, runbook, sdk
from lib.observe import eventually

PRODUCER = """package main

import (
	"context"
	"log"

	"nixie.internal/nixie"
)

func handle(body string) error { panic(body) }

func main() {
	ctx, messageID, body := context.Background(), "order-1", "no exchange rate"
	client, _ := nixie.NewClient(nixie.Config{})
	%s
	log.Print("enqueued ", result.ID, " ", err)
	%s
	log.Print("reported ", err)
}
"""


@pytest.mark.parametrize("block", [0, 1, 2], ids=["clone", "package", "git"])
def test_the_guide(clone, git_url, version, orders, proxy, refusing, tmp_path, block):
    server, app, source = orders(), tmp_path / "app", tmp_path / "clone"
    (app / "producer").mkdir(parents=True)
    _, enqueue, _, report = guides.samples("go.md", "go")
    files = {"go.mod": "module shop\n\ngo 1.22\n", "producer/main.go": PRODUCER % (enqueue, report)}
    for name, text in (files | guides.files("go.md", "go")).items():
        (app / name).write_text(text)
    env = {"PATH": libraries.GO_PATH, "GOMODCACHE": tmp_path / "cache", "GOFLAGS": "-modcacherw -buildvcs=false", "GOPROXY": f"http://{refusing}",
           "NIXIE_SERVER": server.url}
    runbook.run_commands(f"git clone -q {clone} {source}")
    if block == 2:  # Go needs a host name and TLS, so Git rewrites the URL
        env |= {"GIT_CONFIG_COUNT": 1, "GIT_CONFIG_KEY_0": f"url.{git_url.partition('/shop')[0]}.insteadOf", "GIT_CONFIG_VALUE_0": "https://git.test"}
    runbook.run("Install", block=block, page="docs/workers/go.md", cwd=app, env=env,
                replace={"REPOSITORY": "git.test/shop/nixie"} if block == 2 else {"CLONE": source})
    if block == 1:
        shutil.rmtree(source)
        assert runbook.run_commands("go list -m all", env, app).split() == ["shop", "nixie.internal/nixie", f"v{version}"]
    output = runbook.run_commands("go test . && go build -o worker && go run ./producer", env, app, timeout=480)
    assert "enqueued 1 <nil>" in output and "reported panic: no exchange rate" in output and "not reported" not in output

    queue = server.client.queue("emails")
    invalid = queue.enqueue("{")
    with sdk.running([app / "worker"], tmp_path, {"NIXIE_SERVER": server.url}) as worker:
        worker.until(lambda: queue.counts()["succeeded"] == queue.counts()["dead"] == 1, queue.counts)
        worker.process.terminate()
        assert worker.process.wait(120) == 0 and "sending to ada@example.com" in worker.output.read_text()
    assert (queue.read(invalid)["reason"], queue.read(invalid)["death"]["worker_version"]) == ("permanent", "1.4.2")

    claimed, end = threading.Event(), threading.Event()
    proxy.intercept = lambda _path, _forward: claimed.set() or end.wait() and None  # the shutdown waits for this claim
    with sdk.running([app / "worker"], app, {"NIXIE_SERVER": proxy.address}) as worker:
        try:
            worker.until(claimed.is_set, lambda: "no claim")
            eventually(lambda: worker.process.terminate() or worker.process.poll() is not None, 120)
        finally:
            end.set()
        assert worker.process.returncode == -signal.SIGTERM
