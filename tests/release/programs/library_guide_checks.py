"""The samples that produce and process jobs with a library."""
import json

from lib.guides import replaced

from .library_samples import BLOCKS, check
from .library_trial import expect, expect_output

ADA, BOB, EVE = ({"to": f"{name}@example.com"} for name in ("ada", "bob", "eve"))
GO_MAIN = """package main
import ("context"; "log"; "nixie.internal/nixie")
func main() {
    ctx := context.Background()
    client, _ := nixie.NewClient(nixie.Config{})
    %s
    log.Print(%s)
}
"""
JAVA_MAIN = "import java.util.*;\nimport nixie.*;\npublic class Main {\n%s\npublic static void main(String[] args) throws Exception {\n%s}}"

# A job that fails permanently, a part of its error, and the worker's version.
WORKERS = {"workers/writing-a-worker#writing-a-worker.python": ("{", "Expecting", "1.0"),
           "workers/python#run-a-worker.python": ('{"to": "nobody"}', "invalid address nobody", "1.4.2"),
           "workers/typescript#write-a-worker.ts": ("{", "JSON", "1.4.2"),
           "workers/go#run-a-worker.go": ("{", "JSON", "1.4.2"),
           "workers/java#run-a-worker.java": ("{", "end-of-input", "1.4.2")}


@check(*WORKERS)
def worker(trial):
    invalid, error, version = WORKERS[trial.sample]
    name, job, line = ("orders", {"order": 1}, "handled 1") if trial.language == "ts" else ("emails", ADA, "sending to ada@example.com")
    queue = trial.queue(name, invalid, json.dumps(job))
    program = trial.start(trial.program(trial.text))
    [letter] = expect(program, queue, dead=error)
    assert (letter["reason"], letter["death"]["worker_version"]) == ("permanent", version)
    expect_output(program, line)


@check("workers/python#asyncio.python")
def asyncio_worker(trial):
    expect(trial.start(trial.program(trial.text)), trial.queue("emails", "{}", json.dumps(ADA), max_retries=1), dead="'to'")


@check("workers/java#asynchronous-work.java")
def worker_with_futures(trial):
    method = "java.util.concurrent.Future<?> sendAsync(String text) { return java.util.concurrent.CompletableFuture.runAsync(%s); }"
    source = JAVA_MAIN % (method % "() -> Integer.parseInt(text)",
                          f"var client = NixieClient.create(); var mailer = new Main();\n{trial.text}worker.run();")
    expect(trial.start(trial.program(source)), trial.queue("emails", "invalid", "1", max_retries=1), dead="invalid")


@check("workers/python#enqueue.python")
def python_producer(trial):
    trial.run(trial.program(trial.text))
    assert trial.jobs("emails", "priority") == [[ADA, None], [BOB, None], [EVE, 9]]
    assert trial.jobs("emails", "headers")[0] == [ADA, {"tenant": "7"}]


@check("workers/typescript#send-messages.ts")
def typescript_producer(trial):
    ids = map(int, trial.run(trial.program(trial.text)).split())
    assert trial.jobs("orders", "key", "priority", "id") == [
        [{"order": 1}, "customer-7", None, next(ids)], [{"order": 2}, None, None, next(ids)], [{"order": 3}, None, 5, next(ids)]]


@check("workers/go#enqueue.go")
def go_producer(trial):
    *_, id, error = trial.run(trial.program(GO_MAIN % (trial.text, "result.ID, err"))).split()
    assert (trial.jobs("emails", "priority", "id"), error) == ([[ADA, 9, int(id)]], "<nil>")


@check("workers/java#enqueue.java")
def java_producer(trial):
    trial.run(trial.program(JAVA_MAIN % ("", trial.text)))
    assert trial.jobs("emails", "priority") == [[ADA, None], [BOB, 9]]


@check("workers/java#payloads.java")
def java_codec(trial):
    mapper = ("static com.fasterxml.jackson.databind.ObjectMapper mapper = new com.fasterxml.jackson.databind.ObjectMapper()"
              ".enable(com.fasterxml.jackson.databind.SerializationFeature.WRAP_ROOT_VALUE);")
    trial.run(trial.program(JAVA_MAIN % (mapper, trial.text + 'client.enqueue("emails", new ArrayList<>(List.of(1)));')))
    assert trial.jobs("emails") == [{"ArrayList": [1]}]


@check("guides/results#with-a-library.python", "guides/results#with-a-library-2.python")
def results(trial):
    """The other of the two samples is the counterpart. The job of the first run is cancelled, because it has no worker."""
    worker, producer = (BLOCKS[f"guides/results#with-a-library{number}.python"] for number in ("", "-2"))
    queue = trial.queue("reports")
    trial.run(trial.program(replaced(producer, "wait=30", "wait=0")))
    assert queue.by_uid("report-17")["outcome"] == "discarded"
    trial.start(trial.program(worker))
    assert trial.run(trial.program(replaced(producer, "wait=30", "wait=120"))) == "/reports/2026-05.pdf\n"
    assert json.loads(queue.by_uid("report-17")["result"]) == {"url": "/reports/2026-05.pdf"}


@check("guides/message-options#sending-within-a-transaction.python")
def sqlite_outbox(trial):
    """The first row is relayed twice, as after a crash."""
    trial.run(trial.program(trial.text + f"""
import nixie, sqlite3
db = sqlite3.connect(":memory:")
db.executescript({BLOCKS["guides/message-options#sending-within-a-transaction.sql"]!r})
place_order(db, 1)
row = db.execute("SELECT * FROM outbox").fetchone()
relay(db, nixie.Client())
db.execute("INSERT INTO outbox VALUES (?, ?, ?, ?)", row)
place_order(db, 2)
assert relay(db, nixie.Client()) == 2
"""))
    assert trial.jobs("orders") == [{"order": 1}, {"order": 2}]


@check("workers/writing-a-worker#test-a-handler.python", "workers/typescript#test-a-handler.ts")
def unit_test(trial):
    trial.run(trial.program(trial.text))


@check("workers/go#test-a-handler.go")
def go_unit_test(trial):
    assert "--- PASS" in trial.run(trial.program(BLOCKS["workers/go#run-a-worker.go"], test=trial.text) + " -test.v")


@check("workers/java#test-a-handler.java")
def java_unit_test(trial):
    assert "sending to ada@example.com" in trial.run(trial.program(trial.text, BLOCKS["workers/java#run-a-worker.java"]))


@check("workers/writing-a-worker#test-with-a-server.python")
def pytest_fixture(trial):
    """The fixture starts today's server from the PATH."""
    assert "1 passed" in trial.run(trial.program(trial.text, command="python -m pytest main.py"))
