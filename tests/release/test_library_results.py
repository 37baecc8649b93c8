"""Today's TypeScript, Go and Java libraries with a server that has neither uids nor results."""
import contextlib

import pytest

from lib.client import Client
from lib.contract import COMMANDS, PATIENCE, running

from .conftest import Released


@pytest.mark.parametrize("release", ["651b0673"], indirect=True)
@pytest.mark.parametrize("language", ["typescript", "go", "java"])
def test_jobs_with_uids_and_results_succeed(release, language, tmp_path):
    payloads = ["return json 1", "return size 65537", "return json null"] * 4
    with (Released(release / "build/nixie", tmp_path / "data") as server, contextlib.closing(Client(server)) as client,
          running(COMMANDS[language](), tmp_path / "program") as program):
        queue = client.queue("orders")
        program.call("connect", server=f"127.0.0.1:{server.port}", timeout=PATIENCE)
        program.call("batch", queue="orders", jobs=[{"text": text, "uid": str(index)} for index, text in enumerate(payloads)])
        for call in "outcome", "cancel_uid":  # the message exists, so this is not the error for an unknown uid
            error = program.error(call, queue="orders", uid="0")
            assert (error["kind"], error["status"]) == ("refused", 404)
        program.send("work", queue="orders", results=True, concurrency=4)
        program.wait_for(lambda: queue.counts()["succeeded"] == len(payloads))
        program.stop()
        assert [(m["headers"], m["deliveries"]) for m in queue.all()] == [({"nixie-uid": str(index)}, 1) for index in range(len(payloads))]
        log = program.output.read_text()
    assert log.count("the result is not stored") == 8 and "not confirmed" not in log
