"""Auto-forwarding of messages and of dead letters."""
import pytest
from proton import symbol, timestamp

from lib.atom import Atom
from lib.client import T0, Client, encode
from lib.full_disk import eventually
from lib.server import Server, run
from lib.servicebus import Connection, Refused, create_queue, message
from lib.servicebus_operations import T0_MS, move_clock


def receive(amqp, address):
    receiver = amqp.receiver(address, delete=True)
    received = receiver.receive()
    receiver.close()
    return received


def create_topic(http, name, **subscriptions):
    assert http.put(f"/topics/{name}", {"type": "fanout"}).status == 201
    for subscription, rule in subscriptions.items():
        queue = create_queue(http, f"{name}/Subscriptions/{subscription}")
        assert http.put(f"/topics/{name}/subscriptions/{encode(queue.name)}", {"rules": [{"name": "r", **rule}]}).status == 201


def test_a_message_passes_queues_and_topics(http, amqp, name):
    last = create_queue(http, f"{name}-last")
    create_topic(http, f"{name}-t", on={"sql": "n = 1", "action": "SET seen = TRUE"}, off={"sql": "n = 2"})
    create_queue(http, f"{name}-t/Subscriptions/on", forward_to=last.name)
    first = create_queue(http, name, forward_to=f"{name}-t")
    amqp.sender(name).send(message("text", id="a", subject="s", group_id="k", ttl=100, properties={"n": 1}))
    m = receive(amqp, last.name).message
    assert (m.body, m.id, m.subject, m.group_id, m.ttl, m.delivery_count) == ("text", "a", "s", "k", 100, 0)
    assert m.properties == {"n": 1, "seen": True, "RuleName": "r"}
    assert first.counts()["pending"] == first.counts()["processing"] == 0
    with pytest.raises(Refused, match="not-allowed.*auto-forwarding"):
        amqp.receiver(name)


def test_a_backlog_is_forwarded_in_order_unless_paused(http, amqp, name, queue):
    target = create_queue(http, f"{name}-target")
    queue.batch([{"payload": str(i)} for i in range(200)])
    queue.pause()
    create_queue(http, name, forward_to=target.name)
    assert target.counts()["pending"] == 0
    queue.resume()
    receiver = amqp.receiver(target.name, delete=True)
    receiver.link.flow(200)
    assert [int(bytes(receiver.receive().body)) for _ in range(200)] == list(range(200))


def test_a_scheduled_message_waits_at_the_source(http, amqp, name):
    target = create_queue(http, f"{name}-target")
    create_queue(http, name, forward_to=target.name)
    amqp.sender(name).send(message(annotations={symbol("x-opt-scheduled-enqueue-time"): timestamp(T0_MS + 10_000)}))
    assert target.counts()["pending"] == 0
    move_clock(http, 10)
    assert receive(amqp, target.name).body == b"x"


def test_the_fifth_hop_is_a_dead_letter_that_can_be_redriven(http, amqp, name):
    queues = [create_queue(http, f"{name}-{i}", **({"forward_to": f"{name}-{i + 1}"} if i < 5 else {})) for i in range(6)]
    amqp.sender(queues[1].name).send(message(b"four"))
    assert receive(amqp, queues[5].name).body == b"four"
    amqp.sender(queues[0].name).send(message(b"five"))
    dead = amqp.receiver(f"{queues[4].name}/$DeadLetterQueue").receive()
    assert dead.properties["DeadLetterReason"] == "MaxTransferHopCountExceeded"
    dead.release()
    queues[4].replay(queues[4].letters()[0])
    assert receive(amqp, queues[5].name).body == b"five"


def test_a_cycle_ends(http, amqp, name):
    create_queue(http, name, forward_to=f"{name}-b", dead_target={"queue": f"{name}-b"})
    create_queue(http, f"{name}-b", forward_to=name)
    amqp.sender(name).send(message())
    assert receive(amqp, f"{name}/$DeadLetterQueue").properties["DeadLetterReason"] == "MaxTransferHopCountExceeded"


@pytest.mark.parametrize("settings, policy, reason", [
    (None, None, "MessagingEntityNotFound"), ({"status": "SendDisabled"}, {}, "MessagingEntityDisabled"),
    ({}, {"max_bytes": 1000}, "QuotaExceeded"), ({"max_message_kib": 1}, {}, "MessageSizeExceeded"),
    ({"requires_session": True}, {"order": "batch"}, "Session ID is null.")])
def test_what_the_target_refuses_is_a_dead_letter_of_the_source(http, amqp, name, settings, policy, reason):
    if policy is not None:
        create_queue(http, f"{name}-target", settings, **policy)
    create_queue(http, name, forward_to=f"{name}-target")
    amqp.sender(name).send(message(b"x" * 2000))
    dead = receive(amqp, f"{name}/$DeadLetterQueue")
    assert dead.properties["DeadLetterReason"] == reason and f"{name}-target" in dead.properties["DeadLetterErrorDescription"]


def test_the_target_detects_duplicates(http, amqp, name):
    target = create_queue(http, f"{name}-target", {"duplicate_detection": True})
    create_queue(http, name, forward_to=target.name)
    amqp.sender(name).send(message(b"1", id="a"), message(b"2", id="a"), message(b"3", id="b"))
    receiver = amqp.receiver(target.name, delete=True)
    assert [receiver.receive().body for _ in range(2)] == [b"1", b"3"]


def test_forwarded_dead_letters_name_their_source(http, amqp, name):
    create_topic(http, f"{name}-t", a={}, b={"sql": "n = 1"}, c={"sql": "n = 2"})
    create_queue(http, name, dead_letter_topic=f"{name}-t")
    amqp.sender(name).send(message(properties={"n": 1}))
    amqp.receiver(name).receive().dead_letter("Broken", "why")
    for subscription in "ab":
        dead = receive(amqp, f"{name}-t/Subscriptions/{subscription}")
        assert dead.annotations["x-opt-deadletter-source"] == name
        assert dead.properties == {"n": 1, "DeadLetterReason": "Broken", "DeadLetterErrorDescription": "why"}
    assert http.queue(f"{name}-t/Subscriptions/c").all() == []


@pytest.mark.parametrize("is_forwarded", [False, True])
def test_rules_see_the_reason_and_source_of_a_dead_letter(http, amqp, name, is_forwarded):
    topic, reason = f"{name}-t", "Declined" + "é" * 200
    create_topic(http, topic, a={"sql": f"DeadLetterReason = '{reason}'"}, b={"sql": f"sys.DeadLetterSource = '{name}'"},
                 c={"sql": "DeadLetterReason = 'Other'"})
    create_queue(http, f"{name}-relay", forward_to=topic)
    source = create_queue(http, name, **({"dead_target": {"queue": f"{name}-relay"}} if is_forwarded else {"dead_letter_topic": topic}))
    amqp.sender(name).send(message())
    amqp.receiver(name).receive().dead_letter(reason, "why")
    for subscription in "ab":
        dead = receive(amqp, f"{topic}/Subscriptions/{subscription}")
        assert dead.annotations["x-opt-deadletter-source"] == name
        assert dead.properties == {"DeadLetterReason": reason, "DeadLetterErrorDescription": "why"}
        assert len(source.letters()) == (subscription == "a")
    assert http.queue(f"{topic}/Subscriptions/c").all() == []


def test_existing_dead_letters_follow_a_new_target(broker, http, amqp, name):
    atom = Atom(broker)
    for queue in (name, f"{name}-repair"):
        atom.create(queue, "Queue")
    amqp.sender(name).send(message(b"1"), message(b"2"))
    receiver = amqp.receiver(name)
    for _ in range(2):
        receiver.receive().dead_letter("Broken", "why")
    assert atom.update(name, "Queue", ForwardDeadLetteredMessagesTo=f"{name}-repair").status == 200
    atom.client.close()
    repair = amqp.receiver(f"{name}-repair", delete=True)
    letters = [repair.receive() for _ in range(2)]
    assert [(d.body, d.properties["DeadLetterReason"]) for d in letters] == [(b"1", "Broken"), (b"2", "Broken")]


def test_a_delayed_retry_is_no_dead_letter(http, amqp, name):
    work = create_queue(http, name)
    wait = create_queue(http, f"{name}-wait", {"dead_letter_expired": True}, dead_target={"queue": name})
    amqp.sender(name).send(message(b"poison"))
    amqp.receiver(name).receive().dead_letter("Broken", "why")
    amqp.sender(wait.name).send(message(b"retry", ttl=10))
    move_clock(http, 11)
    assert ([letter["payload"] for letter in work.letters()], wait.letters()) == (["poison"], [])
    assert work.claim()["payload"] == "retry"


def test_a_redrive_passes_duplicate_detection_behind_forwarding(http, amqp, name):
    target = create_queue(http, f"{name}-target", {"duplicate_detection": True})
    create_queue(http, f"{name}-relay", forward_to=target.name)
    source = create_queue(http, name)
    for address in (target.name, name):
        amqp.sender(address).send(message(id="a"))
    receive(amqp, target.name)
    source.fail(source.claim(), permanent=True)
    create_queue(http, name, forward_to=f"{name}-relay")
    source.replay(*source.letters())
    assert receive(amqp, target.name).message.id == "a"


def replay_through(http, name, target):
    source = create_queue(http, name)
    letter = source.dead()
    create_queue(http, name, forward_to=target)
    source.replay(letter)
    return source


def test_a_resent_message_that_expires_behind_forwarding_is_kept(http, amqp, name):
    target = create_queue(http, f"{name}-target", ttl_seconds=10)
    create_queue(http, f"{name}-relay", forward_to=target.name)
    replay_through(http, name, f"{name}-relay")
    amqp.sender(name).send(message(b"live"))
    eventually(lambda: target.counts()["pending"] == 2)
    move_clock(http, 11)
    eventually(lambda: target.counts()["pending"] == 0)
    assert [(m["payload"], m["reason"], m["redrive_count"]) for m in target.letters()] == [("x", "expired", 1)]


def test_a_cycle_ends_after_four_hops_of_a_resent_message(http, amqp, name):
    source = replay_through(http, name, name + "-b")
    eventually(source.letters)
    create_queue(http, f"{name}-b", forward_to=name)
    source.replay(*source.letters())
    assert receive(amqp, f"{name}/$DeadLetterQueue").properties["DeadLetterReason"] == "MaxTransferHopCountExceeded"
    assert http.queue(f"{name}-b").counts()["succeeded"] == 2


@pytest.mark.parametrize("is_resent", [False, True])
def test_a_letter_that_matches_no_subscription_is_kept(http, amqp, name, is_resent):
    create_topic(http, f"{name}-t", off={"sql": "n = 1"}, archive={})
    http.queue(f"{name}-t/Subscriptions/archive").put(archive={}, ttl_seconds=100)
    if is_resent:
        relay = replay_through(http, name, f"{name}-t")
    else:
        relay = create_queue(http, name, forward_to=f"{name}-t")
        source = create_queue(http, f"{name}-source", dead_target={"queue": name})
        source.enqueue()
        source.fail(source.claim(), permanent=True)
    amqp.sender(name).send(message(b"live"))
    eventually(lambda: relay.counts()["succeeded"] > 0)
    eventually(relay.letters)
    assert [(m["payload"], m["error_class"]) for m in relay.letters()] == [("x", "NoMatchingSubscription")]


def test_a_plan_expects_no_worker_in_a_forwarding_queue(http, amqp, name):
    source = create_queue(http, name, forward_to=f"{name}-missing")
    amqp.sender(name).send(message())
    eventually(source.letters)
    plan = http.post("/redrives", {"queue": name, "all": True, "dry_run": True}).json
    assert [warning["code"] for warning in plan["warnings"]] == []


def test_a_forwarded_message_keeps_the_mask_of_its_source(http, amqp, name):
    target = create_queue(http, f"{name}-target")
    source = create_queue(http, name, forward_to=target.name, mask=["header.secret"])
    amqp.sender(name).send(message(properties={"secret": "s"}))
    amqp.receiver(target.name).receive().release()
    assert target.all()[0]["headers"]["secret"] != "s"
    source.delete()
    assert target.all()[0]["headers"]["secret"] != "s"


def test_a_crash_neither_loses_nor_repeats_a_message(tmp_path):
    with Server(tmp_path / "data", amqp="127.0.0.1:0") as server:
        http = Client(server, now=T0)
        create_queue(http, "target")
        source = create_queue(http, "source")
        for start in range(0, 5000, 1000):
            source.batch([{"payload": str(i)} for i in range(start, start + 1000)])
        create_queue(http, "source", forward_to="target")
        server.restart(kill=True)
        http = Client(server, now=T0)
        found = []
        while len(found) < 5000:
            found += [int(m["payload"]) for m in http.queue("target").claim_many(1000)]
        assert found == list(range(5000)) and http.queue("source").counts()["pending"] == 0
        with Connection(server) as amqp:
            assert amqp.receiver("target").drain() == []
        http.check_conservation()


def test_forwarding_survives_dump_and_apply(tmp_path):
    with Server(tmp_path / "a") as server, Server(tmp_path / "b") as copy:
        create_queue(Client(server, now=T0), "t/Subscriptions/s", {"status": "SendDisabled"}, forward_to="target")
        dumped = run("dump", "--server", f"http://{server.host}:{server.port}").stdout
        (tmp_path / "queues.yaml").write_text(dumped)
        applied = run("apply", str(tmp_path / "queues.yaml"), "--yes", "--server", f"http://{copy.host}:{copy.port}")
        assert applied.returncode == 0, applied
        before, after = (Client(s, now=T0).queue("t/Subscriptions/s").info()["policy"] for s in (server, copy))
        assert after == before and after["forward_to"] == "target"
