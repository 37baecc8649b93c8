"""The example service and its OpenTelemetry recipe, with the real SDK of each language."""
import json
import pathlib
import shutil
import subprocess

import pytest

from lib import libraries, sdk
from lib.node import modules
from lib.packages import install
from lib.server import ROOT

HERE = pathlib.Path(__file__).resolve().parent
SHOP = ROOT / "examples/shop"
TRACE, PARENT = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"


def python(_folder):
    env, packages, *interpreter, _ = sdk.python(HERE)
    return [env, f"{packages}:{libraries.CLIENTS}/nixie-queue", "PYTHONDONTWRITEBYTECODE=1", *interpreter, SHOP / "python/shop.py"]


def typescript(folder):
    libraries.compile_typescript()
    app = shutil.copytree(SHOP / "typescript", folder / "app")
    (app / "node_modules").mkdir()
    (app / "node_modules/nixie").symlink_to(libraries.CLIENTS / "typescript")
    (app / "node_modules/@opentelemetry").symlink_to(modules(HERE).parent / "@opentelemetry")
    return [sdk.need("node"), app / "shop.mjs"]


def go(folder):
    return sdk.go(SHOP / "go", folder)


def java(folder):
    sdk.need("mvn")
    install(HERE / "pom.xml", HERE / "build-java", "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=build-java")
    subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-Xlint:all,-path,-classfile", "-Werror", "-cp", f"{HERE}/build-java/*",
                    "-d", folder, *SHOP.glob("java/*.java"), *libraries.CLIENTS.glob("java/src/main/java/nixie/*.java")], check=True)
    return [*libraries.JAVA, "-cp", f"{folder}:{HERE}/build-java/*", "Shop"]


@pytest.mark.parametrize("build", [python, typescript, go, java])
def test_each_kind_of_job_runs_in_its_producers_trace(orders, tmp_path, build):
    server = orders()
    queue = server.client.queue("shop")
    queue.put(max_retries=1)
    headers = {"traceparent": f"00-{TRACE}-{PARENT}-01", "tenant": 7}
    queue.enqueue(json.dumps({"kind": "order", "email": "ada@example.com"}), headers=headers)
    postponed = queue.enqueue('{"kind": "restock"}')
    with sdk.running(build(tmp_path), tmp_path, {"NIXIE_SERVER": server.url}) as worker:
        worker.until(lambda: queue.counts()["succeeded"] == 2 and "available_at" in queue.read(postponed), queue.counts)
        assert "receipt to ada@example.com" in worker.output.read_text() and "exception.message" not in worker.output.read_text()
        failed = [queue.enqueue(json.dumps({"kind": kind})) for kind in ("receipt", "refund")]
        worker.until(lambda: queue.counts()["dead"] == 2, queue.counts)
    assert [queue.read(m)["reason"] for m in failed] == ["permanent", "max_retries"]
    assert queue.all()[2]["key"] == "receipt"
    _, trace, span, _ = queue.all()[2]["headers"]["traceparent"].split("-")
    spans = worker.output.read_text()
    assert trace == TRACE and span != PARENT
    assert spans.count("process shop") == 5 and spans.count("exception.message") == 2
    assert PARENT in spans and spans.count(span) == 2  # as the order's span, and as the parent of the receipt's
