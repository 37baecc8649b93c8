"""Subscriptions with rules, and the settings of topics."""
import pytest
from proton import int32, timestamp, uint

from lib.client import T0, Client, encode
from lib.server import Server
from lib.servicebus import Connection, Refused, create_queue, message
from lib.servicebus_operations import T0_MS, Management, move_clock


def create_topic(http, name, **settings):
    reply = http.put(f"/topics/{name}", {"type": "fanout", "protocols": {"servicebus": settings}})
    assert reply.status in (200, 201), reply


def put_rules(http, topic, queue, rules):
    return http.put(f"/topics/{topic}/subscriptions/{encode(queue.name)}", {"rules": rules})


def subscribe(http, topic, name, *rules, settings=None, **policy):
    queue = create_queue(http, f"{topic}/Subscriptions/{name}", settings, **policy)
    reply = put_rules(http, topic, queue, [{"name": f"r{i}", **rule} for i, rule in enumerate(rules)])
    assert reply.status == 201, reply
    return queue


def take(amqp, queue, suffix=""):
    receiver = amqp.receiver(queue.name + suffix, delete=True)
    found = receiver.drain()
    receiver.close()
    return found


def bodies(amqp, queue):
    return [bytes(r.body) for r in take(amqp, queue)]


@pytest.fixture
def topic(http, name):
    create_topic(http, name)
    return name


def test_rules_without_actions_give_one_copy_and_each_action_another(http, amqp, topic):
    queue = subscribe(http, topic, "s", {"sql": "n > 0"}, {"sql": "n > 1"}, {"sql": "n = 2", "action": "SET n = n * 10; REMOVE u"},
                      {"action": "SET sys.Label = 'new'; SET sys.To = sys.To + '!'; SET sys.SessionId = 'k'; REMOVE sys.ReplyTo"})
    nothing = subscribe(http, topic, "nothing")
    amqp.sender(topic.upper()).send(message("text", subject="old", address="to", reply_to="r", properties={"n": int32(2), "u": uint(7)}))
    plain, first, second = take(amqp, queue)
    assert (plain.properties, plain.message.subject) == ({"n": 2, "u": 7}, "old")
    assert first.properties == {"n": 20, "RuleName": "r2"} and type(first.properties["n"]) is int32
    assert second.properties == {"n": 2, "u": 7, "RuleName": "r3"} and type(second.properties["u"]) is uint
    m = second.message
    assert (m.body, m.subject, m.address, m.group_id, m.reply_to) == ("text", "new", "to!", "k", None)
    assert take(amqp, nothing) == []


@pytest.mark.parametrize("field, argument", [
    ("correlation_id", "correlation_id"), ("message_id", "id"), ("to", "address"), ("reply_to", "reply_to"), ("label", "subject"),
    ("session_id", "group_id"), ("reply_to_session_id", "reply_to_group_id"), ("content_type", "content_type")])
def test_a_correlation_filter_needs_all_its_values(http, amqp, topic, field, argument):
    queue = subscribe(http, topic, "s", {"correlation": {field: "a", "properties": {"n": 1}}})
    amqp.sender(topic).send(*(message(body, properties={"n": n}, **{argument: text})
                              for body, text, n in [(b"yes", "a", uint(1)), (b"case", "A", 1), (b"number", "a", 2)]))
    assert bodies(amqp, queue) == [b"yes"]


def test_parameters_have_types(http, amqp, topic):
    queue = subscribe(http, topic, "s", {"sql": "due > @t + @d", "parameters": {"@t": {"timestamp_ms": T0_MS}, "@d": {"duration_ms": 5000}}})
    amqp.sender(topic).send(*(message(b"%d" % s, properties={"due": timestamp(T0_MS + 1000 * s)}) for s in (5, 6)))
    assert bodies(amqp, queue) == [b"6"]


def test_rules_apply_to_http_and_amqp_0_9_1(broker, http, amqp, topic):
    pika = pytest.importorskip("pika")
    queue = subscribe(http, topic, "s", {"sql": "n = 1"}, {"sql": "n < 3", "action": "SET m = n + 1; SET sys.To = 'x'"})
    copies = [http.post(f"/topics/{topic}/messages", {"payload": "p", "headers": {"n": n}}).json["copies"] for n in (1, 2, 3)]
    assert copies == [2, 1, 0]
    with pika.BlockingConnection(pika.ConnectionParameters(broker.host, broker.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for n in (1, 2, 3):
            channel.basic_publish(topic, "", b"p", pika.BasicProperties(headers={"n": n}))
    wanted = [{"n": 1}, {"n": 1, "m": 2, "RuleName": "r1"}, {"n": 2, "m": 3, "RuleName": "r1"}] * 2
    assert [m["headers"] for m in queue.all()] == wanted
    assert [(r.properties, r.message.address) for r in take(amqp, queue)] == [(h, "x" if "m" in h else None) for h in wanted]


def test_a_failing_rule_leaves_a_dead_letter_of_its_subscription(http, amqp, topic):
    filtered = subscribe(http, topic, "filter", {"sql": "1 / n = 1"})
    changed = subscribe(http, topic, "action", {"action": "SET m = 1; SET n = 'text'"})
    ignoring = subscribe(http, topic, "ignore", {"sql": "1 / n = 1"}, {"action": "SET n = 'x'"}, settings={"ignore_filter_errors": True})
    healthy = subscribe(http, topic, "healthy", {})
    amqp.sender(topic).send(message(properties={"n": 0}))
    letter, = filtered.letters()
    assert (letter["reason"], letter["error_class"]) == ("unroutable", "FilterEvaluationException")
    dead, = take(amqp, changed, "/$DeadLetterQueue")
    assert dead.properties == {"n": 0, "DeadLetterReason": "FilterEvaluationException",
                               "DeadLetterErrorDescription": "rule r0: the value cannot be converted to the type of the property"}
    assert ignoring.all() == [] and bodies(amqp, healthy) == [b"x"] and bodies(amqp, filtered) == []
    filtered.replay(letter)
    assert bodies(amqp, filtered) == [b"x"]


def test_a_rule_error_moves_to_the_dead_letter_target(http, amqp, topic):
    target = create_queue(http, f"{topic}-dead")
    queue = subscribe(http, topic, "s", {"sql": "1 / 0 = 1"}, dead_target={"queue": target.name})
    amqp.sender(topic).send(message())
    move_clock(http, 1)
    dead = amqp.receiver(target.name, delete=True).receive()
    assert (dead.annotations["x-opt-deadletter-source"], dead.properties["DeadLetterReason"]) == (queue.name, "FilterEvaluationException")


def test_a_subscription_with_sessions_dead_letters_a_message_without_one(http, amqp, topic):
    queue = subscribe(http, topic, "s", {}, settings={"requires_session": True}, order="batch")
    amqp.sender(topic).send(message(b"without"), message(b"with", group_id="k"))
    assert [(r.body, r.properties["DeadLetterReason"]) for r in take(amqp, queue, "/$DeadLetterQueue")] == [(b"without", "Session ID is null.")]
    assert queue.counts()["pending"] == 1


def test_redrive_reaches_only_the_subscription_that_failed(http, amqp, topic):
    failing = subscribe(http, topic, "failing", {"action": "SET n = n + 1"})
    other = subscribe(http, topic, "other", {})
    amqp.sender(topic).send(message(properties={"n": 1}))
    assert bodies(amqp, other) == [b"x"]
    receiver = amqp.receiver(failing.name)
    receiver.receive().dead_letter("Broken")
    reply = http.post("/redrives", {"queue": failing.name, "all": True})
    assert reply.status in (200, 201, 202), reply
    move_clock(http, 5)
    assert receiver.receive().properties == {"n": 2, "RuleName": "r0"}
    assert bodies(amqp, other) == []


def test_rules_are_managed_over_amqp(http, amqp, topic):
    queue = create_queue(http, f"{topic}/Subscriptions/s")
    node = Management(amqp, queue.name.lower())
    with pytest.raises(Refused, match="not-allowed"):  # the queue is not subscribed yet
        node("add-rule", rule_name="r", rule_description={"sql-filter": {"expression": "1=1"}})
    assert http.put(f"/topics/{topic}/subscriptions/{encode(queue.name)}", {}).status == 201

    def listed(skip=0, top=100):
        rules = [item["rule-description"].value for item in node("enumerate-rules", skip=int32(skip), top=int32(top))["rules"]]
        return [(name, test.descriptor, test.value, action.value[:1]) for test, action, name in rules]

    def add(name, **description):
        node("add-rule", rule_name=name, rule_description={k.replace("_", "-"): v for k, v in description.items()})

    assert listed() == [("$Default", 0x1370000007, [], [])]
    add("sql", sql_filter={"expression": "n = 1"}, sql_rule_action={"expression": "SET m = 2"})
    add("match", correlation_filter={"label": "a", "to": None, "properties": {"n": int32(2)}}, sql_rule_action=None)
    node("remove-rule", rule_name="$default")
    assert listed() == [("sql", 0x1370000006, ["n = 1", 20], ["SET m = 2"]),
                        ("match", 0x1370000009, [None] * 4 + ["a"] + [None] * 3 + [{"n": 2}], [])]
    assert listed(1) == listed()[1:] and listed(top=1) == listed()[:1]
    for error, call in [("entity-already-exists", lambda: add("SQL", sql_filter={"expression": "1=1"})),
                        ("argument-error.*offset 4", lambda: add("bad", sql_filter={"expression": "n = = 1"})),
                        ("argument-error", lambda: add("empty")), ("not-found", lambda: node("remove-rule", rule_name="none")),
                        ("not-allowed", lambda: Management(amqp, topic)("remove-rule", rule_name="sql"))]:
        with pytest.raises(Refused, match=error):
            call()
    amqp.sender(topic).send(*(message(b"%d" % n, subject="a", properties={"n": n}) for n in (1, 2, 3)))
    assert bodies(amqp, queue) == [b"1", b"2"]
    assert http.get(f"/topics/{topic}/subscriptions").json["subscriptions"][0]["rules"] == [
        {"name": "sql", "sql": "n = 1", "action": "SET m = 2"}, {"name": "match", "correlation": {"label": "a", "properties": {"n": 2}}}]


@pytest.mark.parametrize("rules, field", [
    ({}, "rules"), ([{"name": str(i)} for i in range(501)], "rules"), ([{"name": "a", "other": 1}], "rules[0]"), ([{}], "rules[0].name"),
    ([{"name": "a"}, {"name": "A"}], "rules[1].name"), ([{"name": "a", "sql": "x ="}], "rules[0].sql"),
    ([{"name": "a", "action": "DROP"}], "rules[0].action"), ([{"name": "a", "correlation": {"label": 1}}], "rules[0].correlation"),
    ([{"name": str(i), "sql": f"a = '{'x' * 1000}'"} for i in range(200)], "rules")])
def test_invalid_rules_change_nothing(http, topic, rules, field):
    queue = subscribe(http, topic, "s", {})
    reply = put_rules(http, topic, queue, rules)
    assert reply.status == 422 and [e["field"] for e in reply.json["errors"]] == [field]
    assert http.get(f"/topics/{topic}/subscriptions").json["subscriptions"][0]["rules"] == [{"name": "r0"}]


def test_a_topic_applies_its_settings(http, amqp, name):
    create_topic(http, name, duplicate_detection=True, ttl_seconds=30, max_message_kib=1)
    queue = subscribe(http, name, "s", {})
    disabled = subscribe(http, name, "disabled", {}, settings={"status": "Disabled"})
    sender = amqp.sender(name)
    sender.send(message(b"first", id="a"), message(b"again", id="a"), message(b"short", id="b", ttl=10))
    assert [(r.body, r.message.ttl) for r in take(amqp, queue)] == [(b"first", 30), (b"short", 10)]
    assert disabled.all() == []
    with pytest.raises(Refused, match="entity-disabled"):
        amqp.receiver(disabled.name)
    with pytest.raises(Refused, match="message-size-exceeded"):
        sender.send(message(b"x" * 1100))
    create_topic(http, name, status="SendDisabled")
    with pytest.raises(Refused, match="entity-disabled"):
        sender.send(message())


def test_topics_and_rules_survive_a_crash_and_an_export(tmp_path):
    def check(server):
        Client(server, now=T0).get("/queues")  # sets the clock
        with Connection(server) as amqp:
            amqp.sender("t").send(*(message(id=str(n), properties={"n": n}) for n in (1, 1, 2)))
            assert [r.properties for r in amqp.receiver("t/Subscriptions/s").drain()] == [{"n": 1, "m": 1, "RuleName": "last"}]

    with Server(tmp_path / "a", amqp="127.0.0.1:0") as server, Server(tmp_path / "b", amqp="127.0.0.1:0") as copy:
        http = Client(server, now=T0)
        create_topic(http, "t", duplicate_detection=True)
        queue = subscribe(http, "t", "s", {})
        subscribe(http, "t", "broken", {"sql": "1 / 0 = 1"})
        many = [{"name": f"type-{i}", "sql": f"kind = '{'k' * 100}'"} for i in range(100)]
        assert put_rules(http, "t", queue, [*many, {"name": "last", "sql": "n = 1", "action": "SET m = 1"}]).status == 200
        server.restart(kill=True)
        check(server)
        server.restart(kill=True)
        http = Client(server, now=T0)
        assert http.queue("t/Subscriptions/broken").counts()["dead"] == 2
        http.check_conservation()
        reply = Client(copy, now=T0).post("/definitions", http.get("/definitions").json)
        assert reply.status in (200, 204), reply
        check(copy)


COSTLY = {"sql": "text LIKE '%" + "a" * 500 + "b'"}  # about 750,000 steps for LONG_TEXT
LONG_TEXT = {"text": "a" * 2000}


@pytest.mark.parametrize("rules, messages", [(100, 1), (1, 100)])
def test_a_publish_whose_rules_take_too_long_is_refused_whole(http, topic, rules, messages):
    queues = [subscribe(http, topic, "all", {}), subscribe(http, topic, "costly", *[COSTLY] * rules)]
    reply = http.post(f"/topics/{topic}/messages", [{"payload": "p", "headers": LONG_TEXT}] * messages)
    assert reply.status == 413 and "steps" in reply.json["detail"], reply
    assert [q.all() for q in queues] == [[], []]
    assert http.post(f"/topics/{topic}/messages", {"payload": "p", "headers": {"text": "a"}}).json["copies"] == 1


def test_a_sender_learns_that_the_rules_take_too_long(http, amqp, topic):
    subscribe(http, topic, "costly", *[COSTLY] * 10)
    with pytest.raises(Refused, match="too many steps"):
        amqp.sender(topic).send(message(b"p", properties=LONG_TEXT))


def test_a_dead_letter_whose_rules_take_too_long_stays(http, amqp, topic):
    others = [subscribe(http, topic, "all", {}), subscribe(http, topic, "costly", *[COSTLY] * 10)]
    queue = create_queue(http, f"{topic}-source", dead_letter_topic=topic)
    amqp.sender(queue.name).send(message(b"p", properties=LONG_TEXT))
    queue.fail(queue.claim(), permanent=True)
    assert [q.all() for q in others] == [[], []]
    assert [bytes(r.body) for r in take(amqp, queue, "/$DeadLetterQueue")] == [b"p"]
