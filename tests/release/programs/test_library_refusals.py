"""The released libraries recognize a refusal by its exact members, title or detail. The release's contract programs drive them."""
import contextlib
import functools
import itertools

import pytest

from lib import contract
from lib.client import at
from lib.guides import replaced

from .library_builds import libraries  # noqa: F401
from .library_samples import TREE

PROGRAMS = TREE.joinpath("tests", "libraries", "contract", "programs")
# The other programs have these calls already.
PYTHON_UIDS = """
Calls.outcome = lambda self, queue, uid: self.client.outcome(queue, uid)._asdict()
Calls.cancel_uid = lambda self, queue, uid: self.client.cancel(queue, uid=uid)
if __name__"""
X = {"text": "x"}


@functools.cache
def driver(build, library):
    match library:
        case "python":
            source = replaced((PROGRAMS / "program.py").read_text(), "\nif __name__", PYTHON_UIDS)
            return build.python(replaced(source, '"refused"', '"not_found" if isinstance(error, nixie.NotFoundError) else "refused"'))
        case "typescript":
            source = replaced((PROGRAMS / "program.mjs").read_text(), "../../../../clients/typescript/build/esm/index.js", "nixie")
            return build.ts(source, tsc_flags="--noCheck")
        case "go":
            return build.go(PROGRAMS.joinpath("go", "main.go").read_text())
        case "java":
            return build.java(PROGRAMS.joinpath("java", "Program.java").read_text())


@pytest.fixture(params=["python", "typescript", "go", "java"])
def connect(request, libraries, server, tmp_path):  # noqa: F811
    """connect(server, **options) returns a lib.contract.Program with a client."""
    command, numbers = driver(libraries["released"], request.param), itertools.count()

    def start(target=server, **options):
        program = stack.enter_context(contract.running(["sh", "-ec", command], tmp_path / f"program{next(numbers)}"))
        program.call("connect", server=f"127.0.0.1:{target.port}", timeout=contract.PATIENCE, **options)
        return program

    with contextlib.ExitStack() as stack:
        yield start


def refusal(program, call, **members):
    error = program.error(call, **members)
    return error["kind"], error.get("status")


def test_refused_messages(connect, queue):
    program = connect(retry=0.01)
    assert refusal(program, "enqueue", queue=queue.name, job=X | {"priority": 10}) == ("refused", 422)
    assert refusal(program, "batch", queue=queue.name, jobs=[X, X | {"priority": 10}]) == ("refused", 422)
    assert refusal(program, "enqueue", queue=queue.name, job={"text": "x" * 2**21}) == ("refused", 413)
    queue.put(max_messages=1)
    queue.enqueue()
    full = program.error("enqueue", queue=queue.name, job=X)
    assert full["kind"] == "unavailable" and "429" in full["error"]


def test_a_wrong_token(connect, start):
    program = connect(start("--token", "the-token"), token="another-token")
    assert refusal(program, "enqueue", queue="orders", job=X) == refusal(program, "work", queue="orders") == ("refused", 401)


def test_ids_that_cannot_be_cancelled(connect, queue):
    program = connect()
    running, waiting, unknown = queue.enqueue()["id"], queue.enqueue()["id"], 2**50
    queue.claim()
    assert [program.call("cancel", queue=queue.name, id=id) for id in (running, waiting, waiting, unknown)] == [False, True, True, False]
    assert program.call("state", id=unknown) is None


def test_uids_that_cannot_be_cancelled(connect, queue):
    program = connect()
    program.call("batch", queue=queue.name, jobs=[X | {"uid": "running"}, X | {"uid": "waiting"}])
    queue.claim()
    assert [program.call("cancel_uid", queue=queue.name, uid=uid) for uid in ("running", "waiting", "waiting")] == [False, True, True]
    assert [program.call("outcome", queue=queue.name, uid=uid)["state"] for uid in ("running", "waiting")] == ["processing", "discarded"]


def test_an_unknown_uid(connect, queue):
    program = connect()
    queue.put()
    for call, name in itertools.product(["outcome", "cancel_uid"], [queue.name, "no-such-queue"]):
        assert refusal(program, call, queue=name, uid="unknown") == ("not_found", 404)


def start_job(program, queue, payload):
    message = queue.enqueue(payload)
    program.send("work", queue=queue.name, lease=3600)
    program.wait_for(program.events)
    return message


def test_a_lost_lease_cancels_the_handler(connect, queue):
    """The lease ends only on the server's test clock. A shutdown extends it at once, and so meets the refusal."""
    program = connect()
    lost = start_job(program, queue, "watch")
    assert queue.read(lost, now=at(3601))["status"] == "pending"
    program.stop()
    assert program.events("cancelled")


def test_a_worker_survives_a_refused_outcome(connect, queue, tmp_path):
    program = connect()
    queue.put(max_retries=1)
    lost = start_job(program, queue, f"gate {tmp_path}/gate")
    queue.client.now = at(3601)
    queue.discard(lost)
    queue.enqueue()
    (tmp_path / "gate").touch()
    program.wait_for(lambda: queue.counts()["succeeded"] == 1)
    assert queue.read(lost)["status"] == "discarded"


def test_a_worker_survives_the_deletion_of_its_queue(connect, queue, tmp_path):
    program = connect()
    start_job(program, queue, f"gate {tmp_path}/gate")
    queue.delete(discard=True)
    (tmp_path / "gate").touch()
    program.wait_for(lambda: queue.client.get(queue.path).status == 200)  # the next claim creates it
    queue.enqueue()
    program.wait_for(lambda: queue.counts()["succeeded"] == 1)
