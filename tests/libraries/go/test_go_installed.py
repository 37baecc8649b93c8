"""A program that `go install MODULE@VERSION` has built has the same causes as one that was built from its source folder."""
import zipfile

from lib import libraries, runbook, sdk
from lib.server import ROOT

SHOP = {
    "go.mod": "module a.test/Shop\n\ngo 1.22\n\nrequire (\n\ta.test/money v1.0.0\n\tnixie.internal/nixie v1.0.0\n)\n",
    "prices/prices.go": 'package prices\n\nimport "a.test/money"\n\nfunc Total() { money.Add() }\n',
    "main.go": """package main

import (
	"context"

	"a.test/Shop/prices"
	"nixie.internal/nixie"
)

func main() {
	client, _ := nixie.NewClient(nixie.Config{})
	panic(client.Work(context.Background(), "orders", func(context.Context, *nixie.Message) error {
		prices.Total()
		return nil
	}, nixie.WorkerConfig{}))
}
"""}
MONEY = {"go.mod": "module a.test/money\n\ngo 1.22\n", "money.go": 'package money\n\nfunc Add() { panic("no exchange rate") }\n'}


def publish(proxy, module, files):
    folder = proxy / module.replace("S", "!s") / "@v"
    folder.mkdir(parents=True)
    for name, text in {"list": "v1.0.0\n", "v1.0.0.info": '{"Version": "v1.0.0"}', "v1.0.0.mod": files["go.mod"]}.items():
        (folder / name).write_text(text)
    with zipfile.ZipFile(folder / "v1.0.0.zip", "w") as archive:
        for name, text in files.items():
            archive.writestr(f"{module}@v1.0.0/{name}", text)


def test_an_installed_program(orders, tmp_path):
    library = {file.name: file.read_text() for file in (ROOT / "clients/go").iterdir() if file.suffix in (".go", ".mod")}
    for module, files in {"a.test/Shop": SHOP, "a.test/money": MONEY, "nixie.internal/nixie": library}.items():
        publish(tmp_path / "proxy", module, files)
    (tmp_path / "source/prices").mkdir(parents=True)
    for name, text in SHOP.items():
        (tmp_path / "source" / name).write_text(text)
    env = {"PATH": libraries.GO_PATH, "GOMODCACHE": tmp_path / "cache", "GOFLAGS": "-modcacherw -buildvcs=false", "GOBIN": tmp_path,
           "GOPROXY": (tmp_path / "proxy").as_uri(), "GOSUMDB": "off"}
    queue = orders()
    queue.put(max_retries=1)

    def is_declared(command):
        runbook.run_commands(command, env, tmp_path / "source", timeout=480)
        message = queue.enqueue()
        (folder := tmp_path / f"worker{message}").mkdir()
        with sdk.running([tmp_path / "Shop"], folder, {"NIXIE_SERVER": queue.url}) as worker:
            worker.until(lambda: queue.read(message)["status"] == "dead", queue.counts)
            assert "no exchange rate" in worker.output.read_text() and "nixie-application" not in worker.output.read_text()
        return queue.read(message)["detail"].startswith("nixie-application ")

    assert is_declared("go install a.test/Shop@v1.0.0")
    assert is_declared("go install -trimpath a.test/Shop@v1.0.0")
    assert not is_declared("go mod tidy && go install .")
    assert [cause["culprit"] for cause in queue.groups()] == ["a.test/Shop/prices.Total (prices.go)"]
