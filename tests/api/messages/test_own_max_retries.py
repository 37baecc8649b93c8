"""A message remembers whether its producer set `max_retries`, wherever that number goes."""
import json

import pytest

from lib.client import T0, Client, at
from lib.jobs import Jobs
from lib.observe import eventually
from lib.server import run
from lib.storage import SMALL, backup, compact_past, fill, restore, server_env

FLAG = "has_own_max_retries"
OWN, INHERITED = (3, True), (3, False)  # the same number, so only the flag tells them apart
IN_DLQ = (7, False)


def limits(queue):
    """By payload, from the lookup of each message."""
    found = [queue.read(m) for m in queue.all() if m["status"] != "discarded"]
    return {m["payload"]: (m["max_retries"], m.get(FLAG, False)) for m in found}


def enqueue_both(queue):
    return queue.batch([{"payload": "own", "max_retries": 3}, {"payload": "inherited"}])


def kill_both(queue):
    enqueue_both(queue)
    return [queue.fail(m, permanent=True) for m in queue.claim_many(2)]


def add_dlq(queue):
    dlq = queue.client.queue(queue.name + ".dlq")
    dlq.put(max_retries=IN_DLQ[0])
    queue.put(dead_target={"queue": dlq.name})
    return dlq


BOTH = {"own": OWN, "inherited": INHERITED}


def test_only_a_limit_from_the_producer_is_its_own(queue):
    enqueue_both(queue)
    assert limits(queue) == BOTH
    assert FLAG not in queue.enqueue()
    assert queue.client.post(queue.path + "/messages", {"payload": "x", FLAG: True}).status == 422


def test_each_copy_of_a_topic_has_it(start):
    client = Client(start(), T0)
    client.put("/topics/orders", {})
    for name in "billing", "audit":
        client.put(f"/topics/orders/subscriptions/{name}", {})
    client.post("/topics/orders/messages", [{"payload": "own", "max_retries": 3}, {"payload": "inherited"}])
    assert limits(client.queue("billing")) == limits(client.queue("audit")) == BOTH


def test_it_survives_a_retry_a_death_and_a_replay(queue):
    enqueue_both(queue)
    for m in queue.claim_many(2):
        queue.fail(m)
    letters = [queue.fail(m, permanent=True, now=at(60)) for m in queue.claim_many(2, now=at(60))]
    assert limits(queue) == BOTH
    for m in letters:
        queue.replay(m)
    assert limits(queue) == BOTH


@pytest.mark.parametrize("has_dlq", [False, True])
def test_an_edited_copy_has_it(queue, has_dlq):
    if has_dlq:
        add_dlq(queue)
    copies = [queue.edit(m, payload="edited") for m in kill_both(queue)]
    assert [queue.read(m).get(FLAG, False) for m in copies] == [True, False]


def test_a_dead_letter_queue_has_its_own_limit_and_a_redrive_restores_the_original(client, queue):
    dlq = add_dlq(queue)
    kill_both(queue)
    assert limits(dlq) == {"own": IN_DLQ, "inherited": IN_DLQ}
    jobs = Jobs(client)
    jobs.read_sent(jobs.redrive(queue=queue.name, sample=0))
    assert limits(queue) == BOTH
    jobs.cancel_all()


def test_a_redrive_to_another_queue_keeps_it(client, queue):
    other = client.queue(queue.name + ".other")
    other.put(max_retries=9)
    kill_both(queue)
    jobs = Jobs(client)
    jobs.read_sent(jobs.redrive(queue=queue.name, to=other.name, sample=0))
    assert limits(other) == BOTH
    jobs.cancel_all()


def test_a_seek_keeps_it(client, queue):
    enqueue_both(queue)
    for m in queue.claim_many(2):
        queue.succeed(m)
    assert client.post(queue.path + "/seek", {"time": T0}).json["restored"] == 2
    assert limits(queue) == BOTH


# -- storage ----------------------------------------------------------------------------------------------------------------


def store_all_states(server):
    client = Client(server)
    enqueue_both(client.queue("pending"))
    kill_both(client.queue("dead"))
    add_dlq(client.queue("moved"))
    kill_both(client.queue("moved"))


def assert_all_states(server):
    client = Client(server)
    for m in client.queue("moved.dlq").all():
        client.queue("moved").replay(m)
    assert [limits(client.queue(name)) for name in ("pending", "dead", "moved")] == [BOTH] * 3


@pytest.fixture
def stored(start):
    server = start(*SMALL, test_clock=False)
    store_all_states(server)
    return server


def test_it_survives_a_crash(stored):
    stored.restart(kill=True)
    assert_all_states(stored)


def test_it_survives_a_checkpoint(stored):
    fill(stored, "filler", 1500)
    eventually((stored.data / "checkpoint").exists)
    stored.restart(kill=True)
    assert "and a checkpoint" in stored.stderr()
    assert_all_states(stored)


def test_it_survives_compaction(stored):
    for _ in range(2):  # the second pass copies unchanged letters verbatim
        compact_past(stored, Client(stored).get("/backup").json["last_segment"])
    stored.restart()
    assert_all_states(stored)


def test_it_survives_a_backup(stored, start, tmp_path):
    backup(stored, tmp_path / "backup")
    restore(tmp_path / "backup", tmp_path / "restored")
    assert_all_states(start(*SMALL, data=tmp_path / "restored", test_clock=False))


# -- export and import ------------------------------------------------------------------------------------------------------


def cli(server, *args):
    done = run(*args, "--server", server_env(server)["NIXIE_SERVER"])
    assert done.returncode == 0, done
    return done.stdout


@pytest.mark.parametrize("name", ["dead", "moved"])
def test_an_export_of_letters_keeps_it(stored, start, tmp_path, name):
    file, target = tmp_path / "letters.ndjson", start(test_clock=False)
    cli(stored, "export", name, "--to", file)
    assert FLAG in file.read_text()
    cli(target, "import", file, "--yes")
    assert limits(Client(target).queue(name)) == {"own": OWN, "inherited": INHERITED}


def test_an_export_from_a_backup_keeps_it(stored, start, tmp_path):
    backup(stored, tmp_path / "backup")
    target = start(test_clock=False)
    add_dlq(Client(target).queue("moved"))
    for name in "pending", "dead", "moved.dlq":
        file = tmp_path / f"{name}.ndjson"
        assert run("export", name, "--from", tmp_path / "backup", "--to", file).returncode == 0
        cli(target, "import", file, "--queue", name, "--yes")
    assert limits(Client(target).queue("moved.dlq")) == {"own": IN_DLQ, "inherited": IN_DLQ}
    assert_all_states(target)


def test_a_pending_message_without_the_member_is_imported_as_inherited(client, queue):
    entry = {"id": 1, "payload": "old", "status": "pending", "max_retries": 5, "created_at": T0}
    client.take_in(queue.name, [entry], new_ids=True, any_state=True)
    assert limits(queue) == {"old": (5, False)}


def test_show_prints_it(stored):
    own, inherited = (str(m["id"]) for m in Client(stored).queue("pending").all())
    assert json.loads(cli(stored, "show", own, "--json"))["message"][FLAG] is True
    assert FLAG not in cli(stored, "show", inherited, "--json")
