"""The committed data of each release opens in full. These tests need neither a released program nor the Git history."""
import re

import pytest

from lib.access import SERVER_TOKEN
from lib.client import Client
from lib.observe import eventually
from lib.server import Server
from lib.storage import restore

from . import protocol_data, source_data
from .archives import unpack
from .causes import BEGUN, await_regroup, causes, regrouped_queues, regrouped_source
from .conftest import RELEASES
from .storage import ERROR, Plain, differences
from .stored_data import (NOW, OFFLINE, SINCE_0_2, SINCE_0_3, SINCE_0_4, SINCE_0_5, SINCE_0_9, SINCE_0_10, defaults_answers, history_answers,
                          opened, outbox_answers, queue_answers, source_answers, starts)


@pytest.fixture
def answers(commit, tmp_path):
    """Unpacks the release's archive into tmp_path, and returns its answers."""
    return unpack(commit, tmp_path)


def queue_differences(commit, server, answers):
    actual = queue_answers(commit, server, answers["project"])
    return list(differences(regrouped_queues(commit, protocol_data.expected_today(commit, answers["queues"]), actual), actual))


@starts(RELEASES)
def test_data_directory(commit, start_from, answers, tmp_path):
    with opened(tmp_path / "data", start_from) as server:
        if commit in SINCE_0_2:
            assert all(sum(series["deaths"]) > 0 for series in answers["history"])
            assert list(differences(answers["history"], history_answers(server))) == []
        assert queue_differences(commit, server, answers) == []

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


@pytest.mark.parametrize("commit", RELEASES)
def test_the_built_in_objectives_change_only_the_verdicts(commit, answers, tmp_path):
    with opened(tmp_path / "data", defaults=()) as server:
        found = queue_differences(commit, server, answers)
        assert [line for line in found if not re.match(r"\.queues\.[^:]*\.(objectives|health)\.", line)] == []
        assert Plain(server, now=NOW).ask("GET", "/queues/jobs")["objectives"]["triage_seconds"] == 86400


@pytest.mark.parametrize("commit", RELEASES)
def test_causes_are_regrouped_at_most_once_and_receive_new_failures(commit, answers, tmp_path):
    with opened(tmp_path / "data") as server:
        client = Plain(server, now=NOW)
        await_regroup(client)
        assert (BEGUN in server.stderr()) == (commit not in SINCE_0_5)
        before = causes(client)
        client.close()
        server.restart(kill=True)
        await_regroup(client)
        assert BEGUN not in server.stderr() and causes(client) == before

        [known] = [group for group in client.ask("GET", "/groups?q=queue:jobs")["groups"] if "for order" in group["title"]]
        number = client.kill("jobs", "x", error="no answer for order 99 within 5 ms")
        assert (client.ask("GET", f"/messages/{number}")["death"]["group"], known["note"]) == (known["key"], "ticket 812")


@pytest.mark.parametrize("commit", SINCE_0_2)
def test_backup(commit, answers, tmp_path):
    restore(tmp_path / "backup", tmp_path / "restored")
    with opened(tmp_path / "restored") as server:
        assert queue_differences(commit, server, answers) == []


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
    with opened(tmp_path / "source", start_from, now=answers["source arguments"]["now"]) as server:
        actual = source_answers(server, **answers["source arguments"])
        assert list(differences(regrouped_source(commit, expected, actual), actual)) == []


@starts(SINCE_0_9)
def test_outbox(start_from, answers, tmp_path):
    expected = answers["outbox"]
    assert (len(expected["/queues/orders/messages"]["messages"]), len(expected["/dead?attempts=yes"]["letters"])) == (2, 2)
    with opened(tmp_path / "outbox", start_from, now=answers["outbox time"]) as server:
        assert list(differences(expected, outbox_answers(server, answers["outbox time"]))) == []


@starts(SINCE_0_10)
def test_server_defaults(start_from, answers, tmp_path):
    expected = answers["defaults"]
    assert [expected[queue]["policy"]["max_retries"] for queue in ("inherits", "declares")] == [8, 3]
    with opened(tmp_path / "defaults", start_from, *answers["defaults flags"]) as server:
        assert list(differences(expected, defaults_answers(server))) == []
