"""The archives stored/COMMIT.tar.xz: data that each release wrote, and the answers that it gave about that data.

    data/          a data directory after a crash, with the history file from 0.2 on and a checkpoint from 0.3 on
    backup/        from 0.2 on, a backup of it
    source/        from 0.3 on, the data directory of a server with a Kafka source
    outbox/        from 0.9 on, that of a server with an outbox
    defaults/      from 0.10 on, that of a server with the defaults of `nixie init`
    answers.json   the results of the functions below, and their arguments
"""
import pytest

from lib.client import at, encode
from lib.server import WITHOUT_OBJECTIVES
from lib.source_client import SourceClient
from lib.sqs import Raw

from . import protocol_data, source_data, sqs_data
from .causes import await_regroup
from .checkpoints import SMALL_SEGMENTS, checked_server, compact
from .conftest import VERSIONS, releases_since
from .storage import Plain, picture

SINCE_0_2, SINCE_0_3, SINCE_0_4, SINCE_0_5, SINCE_0_6 = map(releases_since, ["5a42c74", "d9e4408e", "22a81d51", "2b1f3a20", "21e1b961"])
SINCE_0_7, SINCE_0_8, SINCE_0_9, SINCE_0_10 = map(releases_since, ["0160b8b8", "fc12afc5", "651b0673", "1c7c6cb1"])
SINCE_0_11 = releases_since("c09350311")
NOW = at(120)
UIDS = ["with-result", "without-result", "dead", "cancelled", "waiting"]
# The data names a webhook and a broker, which must not be contacted.
OFFLINE = (*SMALL_SEGMENTS, "--outbound", "off")


def starts(commits):
    """Runs a test for each of the releases, and each way to open its data."""
    cases = [(commit, start_from) for commit in commits for start_from in ("log", "checkpoint", "compacted log")
             if commit in SINCE_0_3 or start_from != "checkpoint"]
    return pytest.mark.parametrize(("commit", "start_from"), cases, ids=[f"{VERSIONS[commit]}-{start}" for commit, start in cases])


def opened(data, start_from="log", *flags, now=NOW, defaults=WITHOUT_OBJECTIVES):
    """Returns today's server as a context manager. A compaction happens at the time `now`. The releases had no built-in objectives."""
    flags = *defaults, *flags
    if start_from == "compacted log":
        compact(data, now, *flags)
    return checked_server(data, start_from == "checkpoint", *OFFLINE, *flags, amqp="127.0.0.1:0")


def queue_answers(commit, server, project):
    """Reads the state in every protocol of the release. `project` is the name of the Pub/Sub project."""
    client = Plain(server, now=NOW)
    await_regroup(client)
    answers = picture(client)
    if commit in SINCE_0_3:
        answers |= protocol_data.snapshot(server, project, NOW) | {"/topics": client.ask("GET", "/topics")}
    if commit in SINCE_0_8:
        answers["/schedules"] = client.ask("GET", "/schedules")
    if commit in SINCE_0_10:
        answers["uids"] = {uid: client.ask("GET", f"/queues/tracked/uids/{uid}") for uid in UIDS}
    if commit in SINCE_0_2:
        del answers["/audit?limit=1000"]  # the next snapshot has these entries by number
        answers |= sqs_data.snapshot(client, Raw(server, "json"))
        answers["audit"] = {str(number): entry for number, entry in answers["audit"].items()}
        in_use = [name for name, queue in answers["queues"].items() if not queue.get("deleted_at")]
        answers["parked"] = {queue: client.ask("GET", f"/queues/{encode(queue)}/parked") for queue in in_use}
    return answers


def history_answers(server):
    client = Plain(server, now=NOW)
    return [client.ask("GET", path) for path in sqs_data.STATISTICS]


def source_answers(server, now, ids):
    client = Plain(server, now=now)
    await_regroup(client)  # also sets the clock
    groups = client.ask("GET", "/groups?all=yes")
    return source_data.snapshot(SourceClient(server), ids) | {"groups": groups}


def outbox_answers(server, now):
    client = Plain(server, now=now)
    paths = "/queues/orders/messages", "/dead?attempts=yes", "/groups?all=yes"
    definition = {name: value for name, value in client.ask("GET", "/sources/shop").items() if name != "status"}
    return {path: client.ask("GET", path) for path in paths} | {"definition": definition}


def defaults_answers(server):
    client = Plain(server, now=NOW)
    return picture(client) | {queue: client.ask("GET", f"/queues/{queue}") for queue in ("inherits", "declares")}
