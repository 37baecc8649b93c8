"""The code of docs/workers/java.md and docs/workers/go.md, with a shorter lease and, for slow machines, a longer timeout for reports."""
import collections
import json
import pathlib
import shutil
import subprocess

import pytest

from lib import guides, sdk
from lib.client import T0, Client, at, seconds
from lib.observe import eventually
from lib.packages import install
from lib.sqs import Raw

HERE = pathlib.Path(__file__).resolve().parent
Recipe = collections.namedtuple("Recipe", "worker consumer cause")

JAVA_CONSUMER = """final class Consumer {
    public static void main(String[] args) {
        String messageId = args[0], body = args[1];
        %s
    }
}
"""
GO_CONSUMER = """package main

import (
	"log"
	"os"
)

func init() {
	if len(os.Args) > 1 {
		messageID, body := os.Args[1], []byte(os.Args[2])
		%s
		log.Fatal(err)
	}
}
"""


def build_java(folder):
    sdk.need("mvn")
    install(HERE / "pom.xml", HERE / "build", "mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=build")
    files = guides.files("java.md", "java")
    (folder / "Nixie.java").write_text(guides.replaced(files["Nixie.java"], "messageId), 1)", "messageId), 60)"))
    (folder / "Worker.java").write_text(guides.replaced(files["Worker.java"], "LEASE_SECONDS = 60", "LEASE_SECONDS = 2"))
    (folder / "Consumer.java").write_text(JAVA_CONSUMER % guides.samples("java.md", "java")[1])
    classpath = f"{folder}:{HERE}/build/*"
    subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-Xlint:all", "-Werror", "-cp", classpath, "-d", folder, HERE / "Orders.java",
                    *folder.glob("*.java")], check=True)
    java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx128m", "-cp", classpath]
    return Recipe([*java, "Worker"], [*java, "Consumer"], ("ArithmeticException: no exchange rate", "Orders.charge (Orders.java)"))


def build_go(folder):
    files = guides.files("go.md", "go")
    (folder / "nixie.go").write_text(guides.replaced(files["nixie.go"], "nil, time.Second)", "nil, time.Minute)"))
    (folder / "worker.go").write_text(guides.replaced(files["worker.go"], '"orders", 4, 60', '"orders", 4, 2'))
    (folder / "consumer.go").write_text(GO_CONSUMER % guides.samples("go.md", "go")[1])
    (folder / "go.mod").write_text("module shop\n\ngo 1.19\n")
    shutil.copy(HERE / "orders.go", folder)
    command = sdk.go(folder, folder)
    return Recipe(command, command, ("panic: no exchange rate", "main.charge (orders.go)"))


@pytest.fixture(scope="module", params=[build_java, build_go], ids=["java", "go"])
def recipe(request, tmp_path_factory):
    return request.param(tmp_path_factory.mktemp("recipe"))


def has_cause(client, recipe):
    title, culprit = recipe.cause
    return any(group["title"].endswith(title) and group.get("culprit") == culprit and group["count"] == 1 for group in client.groups())


def test_worker(recipe, start, tmp_path):
    """Failures, then a job that outlasts its lease, a kill of the server and SIGTERM. Leases expire only when the test moves the clock."""
    server = start("--token", "the-token")
    server.http = f"127.0.0.1:{server.port}"
    client = Client(server, now=T0, token="the-token")
    q = client.queue("orders")
    q.put(max_retries=1)
    _, _, invalid, failing, slow = (q.enqueue(payload) for payload in ("good", "broken", "invalid", "failing", "slow"))
    with sdk.running(recipe.worker, tmp_path, {"NIXIE_SERVER": f"http://{server.http}", "NIXIE_TOKEN": "the-token"}) as worker:
        def until(condition):
            worker.until(condition, q.all, 60)

        until(lambda: [m["status"] for m in q.all()] == ["succeeded", "dead", "dead", "dead", "processing"])
        assert (q.read(invalid)["reason"], q.read(failing)["reason"]) == ("permanent", "max_retries")
        assert has_cause(client, recipe), client.groups()
        for now in (1, 2, 3):
            client.now = at(now)
            until(lambda now=now: seconds(q.read(slow)["lease_expires_at"]) == now + 2)
        worker.process.terminate()
        client.close()
        server.kill()
        (tmp_path / "gate").touch()
        until(lambda: "nixie: " in worker.output.read_text().partition("done slow")[2])
        server.start()
        worker.process.wait(60)
        assert q.info()["conservation"]["succeeded_total"] == 2
        assert worker.output.read_text().count("start slow") == 1
    client.close()


def test_report_from_a_consumer(recipe, start, tmp_path):
    server = start(test_clock=False)
    client, sqs = Client(server), Raw(server, "json")
    sqs("CreateQueue", QueueName="orders-dlq")
    redrive = json.dumps({"deadLetterTargetArn": "arn:aws:sqs:eu-west-1:000000000000:orders-dlq", "maxReceiveCount": 1})
    url = sqs("CreateQueue", QueueName="orders", Attributes={"RedrivePolicy": redrive, "VisibilityTimeout": "3600"})["QueueUrl"]
    sqs("SendMessage", QueueUrl=url, MessageBody="failing")
    [m] = sqs("ReceiveMessage", QueueUrl=url)["Messages"]

    def consume(folder):
        folder.mkdir()
        variables = {"NIXIE_SERVER": f"http://127.0.0.1:{server.port}"}
        with sdk.running([*recipe.consumer, m["MessageId"], m["Body"]], folder, variables) as consumer:
            assert consumer.process.wait(90) == 1
        output = consumer.output.read_text()
        assert "no exchange rate" in output
        return output

    assert "not reported" not in consume(tmp_path / "up")
    sqs("ChangeMessageVisibility", QueueUrl=url, ReceiptHandle=m["ReceiptHandle"], VisibilityTimeout=0)
    eventually(lambda: has_cause(client, recipe))
    sqs.close()
    client.close()
    server.stop()
    assert "not reported" in consume(tmp_path / "down")


@pytest.mark.parametrize("recipe", [build_go], ids=["go"], indirect=True)
def test_a_panic_without_a_value_is_a_failure(recipe, tmp_path):
    """Before Go 1.21, and in modules that declare an earlier version, recover returns nil for it."""
    with sdk.running([*recipe.consumer, "1", "nil"], tmp_path, {"NIXIE_SERVER": ""}) as consumer:
        assert consumer.process.wait(90) == 1
