"""The committed data of each release opens in full. These tests need neither a released program nor the Git history."""
import itertools
import json
import subprocess

import pytest

from lib.access import SERVER_TOKEN
from lib.client import Client, at
from lib.observe import eventually
from lib.segments import records_of
from lib.server import Server
from lib.storage import SMALL, compact_past, restore

from . import protocol_data, source_data
from .checkpoints import checked_server
from .conftest import RELEASES
from .generate_stored_data import fill
from .storage import ERROR, Plain, differences
from .stored_data import (NOW, OFFLINE, SINCE_0_2, SINCE_0_3, SINCE_0_4, SINCE_0_9, SINCE_0_10, archive, defaults_answers, history_answers,
                          outbox_answers, queue_answers, source_answers)


@pytest.fixture
def answers(commit, tmp_path):
    """Unpacks the release's archive into tmp_path, and returns its answers."""
    assert archive(commit).exists(), f"release {commit} has no stored data; see generate_stored_data.py"
    subprocess.run(["tar", "-xf", archive(commit), "-C", tmp_path], check=True)
    return json.loads((tmp_path / "answers.json").read_text())


def starts(commits):
    cases = [(commit, "log") for commit in commits] + [(commit, "checkpoint") for commit in SINCE_0_3]
    return pytest.mark.parametrize(("commit", "start_from"), cases)


def opened(data, start_from="log"):
    return checked_server(data, start_from == "checkpoint", *OFFLINE, amqp="127.0.0.1:0")


def assert_same_queues(commit, server, answers):
    expected = protocol_data.expected_today(commit, answers["queues"])
    assert list(differences(expected, queue_answers(commit, server, answers["project"]))) == []


@starts(RELEASES)
def test_data_directory(commit, start_from, answers, tmp_path):
    with opened(tmp_path / "data", start_from) as server:
        if commit in SINCE_0_2:
            assert all(sum(series["deaths"]) > 0 for series in answers["history"])
            assert list(differences(answers["history"], history_answers(server))) == []
        assert_same_queues(commit, server, answers)

        # No reply lists idempotency keys or waiting error reports, so they are checked by their effects.
        client = Plain(server, now=NOW)
        assert client.ask("POST", "/queues/mail/messages", {"payload": "again", "idempotency_key": "once"})["payload"] == "waits"
        if commit in SINCE_0_3:
            client.ask("POST", "/topics/shared/messages", {"payload": "again", "idempotency_key": "once"})
            assert client.ask("GET", "/queues/shared.a")["counts"]["pending"] == 1
        if commit in SINCE_0_4:
            held, = client.ask("GET", "/queues/reports.dead/messages?status=processing")["messages"]
            assert held["last_error"] != ERROR["error"]
            client.ask("POST", f"/queues/reports.dead/messages/{held['id']}/release", {})
            eventually(lambda: client.ask("GET", f"/messages/{held['id']}")["last_error"] == ERROR["error"])


@pytest.mark.parametrize("commit", SINCE_0_4)
def test_data_directory_after_compaction(commit, answers, tmp_path):
    with Server(tmp_path / "data", *SMALL, "--outbound", "off") as server:
        client = Plain(server, now=NOW)
        client.ask("GET", "/queues")  # sets the clock
        compact_past(server, max(int(file.name.removeprefix("segment-")) for file in server.data.glob("segment-*")))
        client.ask("DELETE", "/queues/churn")
        server.kill()
    with opened(tmp_path / "data") as server:
        assert_same_queues(commit, server, answers)


@pytest.mark.parametrize("commit", RELEASES[-1:])
def test_the_same_workload_needs_no_new_record_type_or_field(commit, answers, tmp_path, monkeypatch):
    """Fields are appended, so a new one makes a record's metadata longer. test_backup_job.py asks the released program itself."""
    monkeypatch.setattr("lib.pubsub_broker.projects", itertools.count())  # a longer project name makes a record longer too
    with Server(tmp_path / "new", *OFFLINE, amqp="127.0.0.1:0") as server:
        fill(commit, server, Plain(server, now=at(0)))
        server.restart(kill=True)
        Plain(server, now=NOW).kill("latest", "after the restart")
    released = {(record.type, len(record.meta)) for record in records_of(tmp_path / "data")}
    longest = dict(sorted(released))
    current = {(record.type, len(record.meta)) for record in records_of(server.data)}
    assert len(current) > 30 and {(kind, size) for kind, size in current if size > longest.get(kind, -1)} == set()


@pytest.mark.parametrize("commit", SINCE_0_2)
def test_backup(commit, answers, tmp_path):
    restore(tmp_path / "backup", tmp_path / "restored")
    with opened(tmp_path / "restored") as server:
        assert_same_queues(commit, server, answers)


@pytest.mark.parametrize("commit", SINCE_0_3)
def test_tokens(answers, tmp_path):
    with Server(tmp_path / "data", *OFFLINE, "--token", SERVER_TOKEN) as server:
        mailer, revoked = (Client(server, now=NOW, token=answers["tokens"][name]) for name in ("mailer", "revoked"))
        assert [mailer.post(f"/queues/{queue}/messages", {"payload": "x"}).status for queue in ("mail", "jobs")] == [201, 403]
        assert revoked.get("/queues").status == 401


@pytest.mark.parametrize("commit", SINCE_0_10)
def test_a_token_tracks_a_result(answers, tmp_path):
    with Server(tmp_path / "data", *OFFLINE, "--token", SERVER_TOKEN) as server:
        tracker = Client(server, now=NOW, token=answers["tokens"]["tracker"])
        assert tracker.queue("tracked").by_uid("with-result")["result"] == "report.pdf"
        assert tracker.get("/queues/tracked/messages").status == 403


@starts(SINCE_0_3)
def test_source(commit, start_from, answers, tmp_path):
    expected = source_data.expected_today(commit, answers["source"])
    assert [message["status"] for message in expected["messages"]] == source_data.STATUSES
    with opened(tmp_path / "source", start_from) as server:
        assert list(differences(expected, source_answers(server, **answers["source arguments"]))) == []


@pytest.mark.parametrize("start_from", ["log", "checkpoint"])
@pytest.mark.parametrize("commit", SINCE_0_9)
def test_outbox(start_from, answers, tmp_path):
    expected = answers["outbox"]
    assert (len(expected["/queues/orders/messages"]["messages"]), len(expected["/dead?attempts=yes"]["letters"])) == (2, 2)
    with opened(tmp_path / "outbox", start_from) as server:
        assert list(differences(expected, outbox_answers(server, answers["outbox time"]))) == []


@pytest.mark.parametrize("start_from", ["log", "checkpoint"])
@pytest.mark.parametrize("commit", SINCE_0_10)
def test_server_defaults(start_from, answers, tmp_path):
    expected = answers["defaults"]
    assert [expected[queue]["policy"]["max_retries"] for queue in ("inherits", "declares")] == [8, 3]
    with checked_server(tmp_path / "defaults", start_from == "checkpoint", *OFFLINE, *answers["defaults flags"]) as server:
        assert list(differences(expected, defaults_answers(server))) == []
