"""The Atom admin API."""
import pytest

from lib.access import SERVER_TOKEN, grant
from lib.atom import INSTANCE, Atom, elements, entry, sql_filter
from lib.client import T0, Client, at
from lib.server import Server
from lib.servicebus import Refused, message, sas

NEVER = "P10675199DT2H48M5.4775807S"
MISSING = "Publicly Listed Services"


@pytest.fixture
def atom(broker, http):
    admin = Atom(broker)
    yield admin
    admin.client.close()


def test_health_and_namespace(http, atom):
    assert http.raw("GET", "/health").json == {"status": "healthy"}
    assert atom.get("$namespaceinfo")["NamespaceType"] == "Messaging"


def test_a_queue_from_creation_to_deletion(http, atom, name):
    assert (atom.get(name).status, atom.get(name)["title"]) == (200, MISSING)
    assert atom.update(name, "Queue").status == 404
    created = atom.create(name, "Queue")
    defaults = {"LockDuration": "PT1M", "MaxDeliveryCount": "10", "DefaultMessageTimeToLive": NEVER, "Status": "Active",
                "DuplicateDetectionHistoryTimeWindow": "PT10M", "RequiresSession": "false", "MaxMessageSizeInKilobytes": "256"}
    assert {key: created[key] for key in defaults} == defaults
    assert atom.put(name.upper(), "Queue").status == atom.put(name, "Topic").status == 409
    changes = {"LockDuration": "PT1M30S", "MaxDeliveryCount": "2147483647", "DefaultMessageTimeToLive": "P400DT1H",
               "AutoDeleteOnIdle": "PT5M", "UserMetadata": ' <a href="x">&amp;]]> é\n'}
    assert atom.update(name, "Queue", **changes).status == 200
    assert {key: atom.get(name.upper())[key] for key in changes} == changes
    assert http.queue(name).info()["policy"]["lease_seconds"] == 90
    assert atom.update(name, "Queue", RequiresSession="true").status == 400
    assert (atom.delete(name).status, atom.delete(name).status, atom.get(name)["title"]) == (200, 404, MISSING)


def test_a_reply_can_be_sent_back(atom, name):
    atom.create(f"{name}-target", "Queue")
    before = atom.create(name, "Queue", ForwardTo=f"sb://elsewhere/{name}-target", DefaultMessageTimeToLive="P10675199DT2H48M5.477539S")
    assert before["ForwardTo"].endswith(f"/{name}-target") and before["DefaultMessageTimeToLive"] == NEVER
    assert atom.call("PUT", name, before.body, **{"If-Match": "*"}).body == before.body


@pytest.mark.parametrize("path", ["audit", "health", "desk/a", "queues/a/messages", "123456789012/a"])
def test_names_that_are_also_routes(atom, path):
    assert atom.create(path, "Queue")["title"] == path
    assert atom.delete(path.replace("/", "%2F")).status == 200


def test_counts(http, atom, amqp, name):
    atom.create(name, "Queue")
    amqp.sender(name).send(*[message(b"abc")] * 3)
    http.queue(name).enqueue("abc", delay_seconds=60)
    receiver = amqp.receiver(name)
    receiver.receive().dead_letter()
    receiver.receive()
    counts = {"ActiveMessageCount": "2", "DeadLetterMessageCount": "1", "ScheduledMessageCount": "1", "MessageCount": "4",
              "SizeInBytes": "12"}
    assert {key: atom.get(name)[key] for key in counts} == counts


@pytest.mark.parametrize(("status", "can_send", "can_receive"), [("SendDisabled", False, True), ("ReceiveDisabled", True, False),
                                                                 ("Disabled", False, False)])
def test_status(atom, amqp, name, status, can_send, can_receive):
    def works(operation):
        try:
            operation()
        except Refused as refused:
            assert refused.condition == "com.microsoft:entity-disabled"
            return False
        return True

    atom.create(name, "Queue")
    amqp.sender(name).send(message())
    assert atom.update(name, "Queue", Status=status)["Status"] == status
    assert works(lambda: amqp.sender(name).send(message())) == can_send
    assert works(lambda: amqp.receiver(name).receive()) == can_receive


def test_subscriptions_and_rules(atom, amqp, name):
    topic, large = f"{name}/t", f"{name}/t/subscriptions/large"
    assert atom.put(large, "Subscription").status == atom.get(f"{topic}/subscriptions").status == 404
    atom.create(topic, "Topic")
    atom.create(f"{topic}/subscriptions/all", "Subscription")
    first = f"<DefaultRuleDescription>{sql_filter('n > 5')}<Name>over</Name></DefaultRuleDescription>"
    assert atom.create(large, "Subscription", first, MaxDeliveryCount=2)["MaxDeliveryCount"] == "2"
    assert atom.get(topic)["SubscriptionCount"] == "2" and atom.get(f"{topic}/subscriptions/all/rules").titles == ["$Default"]
    assert f"/{topic}/Subscriptions/large/Rules/over?" in atom.get(f"{large}/rules/over")["id"]
    atom.create(f"{large}/rules/one", "Rule", sql_filter("n = 0"))
    assert atom.update(f"{large}/rules/one", "Rule", sql_filter("n = 1"))["SqlExpression"] == "n = 1"
    assert [atom.put(f"{large}/rules/{rule}", "Rule", sql_filter("n >" + n)).status for rule, n in (("one", "1"), ("bad", ""))] == [409, 400]
    amqp.sender(topic).send(*(message(properties={"n": n}) for n in (0, 1, 9)))
    assert [atom.get(f"{topic}/subscriptions/{s}")["MessageCount"] for s in ("all", "large")] == ["3", "2"]
    assert atom.delete(f"{large}/rules/over").status == 200 and atom.get(f"{large}/rules").titles == ["one"]
    assert atom.delete(large).status == 200 and atom.get(large).status == atom.get(f"{large}/rules/one").status == 404
    assert atom.delete(topic).status == 200 and atom.get(f"{topic}/subscriptions/all").status == 404


def test_parked_messages_are_active(http, atom, name):
    atom.create(name, "Queue")
    http.queue(name).enqueue("x", key="k")
    assert http.post(f"/queues/{name}/park", {"key": "k"}).status == 200
    assert [atom.get(name)[count] for count in ("ActiveMessageCount", "ScheduledMessageCount", "MessageCount")] == ["1", "0", "1"]


def test_a_subscription_reuses_the_queue_that_a_deleted_topic_left(http, atom, amqp, name):
    path = f"{name}/subscriptions/s"
    atom.create(name, "Topic")
    atom.create(path, "Subscription")
    amqp.sender(name).send(message())
    assert http.delete(f"/topics/{name}?force=true").status == 204
    atom.create(name, "Topic")
    assert atom.get(path).status == atom.update(path, "Subscription").status == 404
    rule = f"<DefaultRuleDescription>{sql_filter('n = 1')}</DefaultRuleDescription>"
    assert atom.create(path.upper(), "Subscription", rule, MaxDeliveryCount=2)["MaxDeliveryCount"] == "2"
    amqp.sender(name).send(*(message(properties={"n": n}) for n in (0, 1)))
    assert (atom.get(path)["MessageCount"], atom.put(path, "Subscription").status) == ("2", 409)


def test_imported_definitions_add_no_hidden_rules(start):
    server = start()
    http, atom = Client(server, now=T0), Atom(server)
    atom.create("t", "Topic")
    atom.create("t/subscriptions/s", "Subscription")
    definitions = http.get("/definitions").json
    assert http.post("/definitions", definitions).json["not_carried"] == []
    assert atom.delete("t/subscriptions/s/rules/$Default").status == 200
    [skipped] = http.post("/definitions", definitions).json["not_carried"]
    assert "other rules" in skipped["why"] and atom.get("t")["SubscriptionCount"] == "1"


def test_typed_values_of_a_rule(atom, name):
    values = [("string", " a<b "), ("int", "-7"), ("long", "9007199254740993"), ("double", "1.5"), ("boolean", "true"),
              ("dateTime", "2026-01-31T12:00:00.500Z"), ("duration", "P1DT2S")]
    pairs = "".join(f'<KeyValueOfstringanyType><Key>{kind}</Key><Value xmlns:x="x" i:type="x:{kind}">{text.replace("<", "&lt;")}</Value>'
                    "</KeyValueOfstringanyType>" for kind, text in values)
    atom.create(name, "Topic")
    atom.create(f"{name}/subscriptions/s", "Subscription")
    rule = atom.create(f"{name}/subscriptions/s/rules/r", "Rule",
                       f'<Filter i:type="CorrelationFilter"><To i:nil="true"/><Label>paid</Label><Properties>{pairs}</Properties></Filter>'
                       f'<Action i:type="SqlRuleAction">{elements(SqlExpression="SET a = 1")}</Action>')
    assert [(v.get(f"{{{INSTANCE}}}type").split(":")[1], v.text) for v in rule.root.findall(".//{*}Value")] == values
    assert (rule["Label"], rule["To"], rule["SqlExpression"]) == ("paid", None, "SET a = 1")


@pytest.mark.parametrize(("body", "words"), [
    ("", "1 to 262144 bytes"), (" " * 262145, "1 to 262144 bytes"), ("<entry>\n<a></entry>", "line 2"), ("<entry/>", "QueueDescription"),
    ('<!DOCTYPE a [<!ENTITY b "c">]>' + entry("Queue"), "document type"), ("<a>" * 17, "16 levels"), ("<a>" + "<b/>" * 4096, "4096 elements"),
    (entry("Queue", LockDuration="60"), "LockDuration must be"), (entry("Queue", DefaultMessageTimeToLive="PT0S"), "positive"),
    (entry("Queue", MaxDeliveryCount=0), "MaxDeliveryCount must be"), (entry("Queue", RequiresSession="yes"), "true or false"),
    (entry("Queue", "<AuthorizationRules><AuthorizationRule/></AuthorizationRules>"), "--servicebus-key"),
], ids=lambda value: value[:20])
def test_invalid_bodies(atom, name, body, words):
    answer = atom.call("PUT", name, body)
    assert (answer.status, answer["Code"]) == (400, "400") and words in answer["Detail"]
    assert atom.get(name)["title"] == MISSING


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_encodings(atom, name, encoding):
    body = '<?xml version="1.0" encoding="utf-16"?>' + entry("Queue", UserMetadata="é")
    assert atom.call("PUT", name, body.encode(encoding))["UserMetadata"] == "é"


def test_invalid_requests(atom, queue):
    assert [atom.get(path).status for path in ("", "a//b", "%ff", "a" * 801, f"{queue.name}/$DeadLetterQueue")] == [400] * 5
    assert atom.get("$Resources/queues", "&$top=0").status == 400
    assert atom.call("POST", f"{queue.name}/messages", "x").status == atom.delete("$Resources/queues").status == 405
    assert atom.call("DELETE", queue.name, Origin="http://example.invalid").status == 401


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    with Server(tmp_path_factory.mktemp("admin") / "data", "--token", SERVER_TOKEN, "--amqp-user", "root:secret", "--amqp-user",
                "shop:secret", "--amqp-permission", "shop / ^$ ^shop-a$ ^$", "--servicebus-key", "Root:key:root",
                "--servicebus-key", "Send:key:shop") as server:
        Client(server, now=T0, token=SERVER_TOKEN).get("/queues")
        root = Atom(server, sas("Root", "key"))
        for queue in ("bank", "shop-a", "shop-b", "shop-c"):
            root.create(queue, "Queue")
        for topic in ("bank-events", "shop-events"):
            root.create(topic, "Topic")
            root.create(f"{topic}/subscriptions/s", "Subscription")
        yield server


def test_lists_have_pages(guarded):
    root = Atom(guarded, sas("Root", "key", "$Resources/queues"))
    first, last = root.get("$Resources/queues", "&%24top=2"), root.get("$Resources/queues", "&$skip=2&$top=2")
    assert (first.titles, list(first.links)) == (["bank", "shop-a"], ["self", "next"])
    assert first.links["next"].endswith("/$Resources/queues?api-version=2021-05&$skip=2&$top=2")
    assert (last.titles, list(last.links)) == (["shop-b", "shop-c"], ["self"])
    assert Atom(guarded, f"Bearer {SERVER_TOKEN}").get("$Resources/topics").titles == ["bank-events", "shop-events"]


@pytest.mark.parametrize("token", [None, "Bearer wrong", sas("Root", "wrong"), sas("Root", "key", "bank"), sas("Root", "key", expiry=1)],
                         ids=["none", "token", "key", "path", "expired"])
def test_invalid_credentials(guarded, token):
    atom = Atom(guarded, token)
    assert [atom.get(path).status for path in ("shop-a", "$Resources/queues", "$namespaceinfo")] == [401] * 3
    assert atom.put("new", "Queue").status == atom.delete("shop-a").status == 401
    assert atom.client.raw("GET", "/health").status == 200


def test_a_key_for_sending_manages_nothing(guarded):
    atom = Atom(guarded, sas("Send", "key"))
    assert [atom.put("new", "Queue").status, atom.update("shop-a", "Queue").status, atom.delete("shop-a").status] == [401] * 3


def test_a_token_is_limited_to_its_queues_and_is_audited(guarded):
    admin = Client(guarded, now=T0, token=SERVER_TOKEN)
    atom = Atom(guarded, "Bearer " + grant(admin, "admin", name="shop-admin", queues=["shop-*"]).token)
    assert atom.get("$Resources/queues", "&$skip=1").titles == ["shop-b", "shop-c"]
    assert atom.get("$Resources/topics").titles == ["shop-events"]
    refused = [atom.get("BANK"), atom.get("missing"), atom.delete("bank"), atom.get("bank-events/subscriptions/s/rules"),
               atom.put("bank-events/subscriptions/mine", "Subscription"), atom.put("bank-events/subscriptions/s/rules/r", "Rule"),
               atom.put("shop-d", "Queue", ForwardTo="bank"), atom.put("shop-d", "Queue", ForwardDeadLetteredMessagesTo="bank")]
    assert [answer.status for answer in refused] == [401] * len(refused)
    atom.create("shop-d", "Queue", ForwardTo="shop-a")
    atom.create("shop-events/subscriptions/s/rules/r", "Rule")
    assert atom.delete("shop-d").status == 200
    assert sum(e["actor"] == "shop-admin" for e in admin.audit()) >= 3


def test_reusing_a_queue_needs_the_permission_to_configure_it(guarded):
    admin = Client(guarded, now=T0, token=SERVER_TOKEN)
    admin.queue("bank-events/Subscriptions/left").enqueue("x")
    atom = Atom(guarded, "Bearer " + grant(admin, "consume", name="subscriber").token)
    assert [atom.put(f"bank-events/subscriptions/{s}", "Subscription").status for s in ("new", "left")] == [201, 401]


def test_a_forwarding_target_may_have_its_own_signature(guarded):
    atom, body = Atom(guarded, sas("Root", "key", "relay")), entry("Queue", ForwardTo="bank")
    assert atom.call("PUT", "relay", body).status == 401
    assert atom.call("PUT", "relay", body, ServiceBusSupplementaryAuthorization=sas("Root", "key", "bank")).status == 201
    assert atom.delete("relay").status == 200


def test_the_doctor_judges_a_queue_by_service_bus_rules(http, atom, amqp, name):
    def findings():
        return {f["code"]: f["fact"] for f in http.get(f"/doctor?queue={name}").json["findings"] if f["queue"] == name}

    atom.create(name, "Queue", LockDuration="PT5M", DefaultMessageTimeToLive="PT1M", DeadLetteringOnMessageExpiration="true")
    amqp.sender(name).send(message())
    http.now = at(120)
    assert http.queue(name).counts()["dead"] == 1
    assert set(findings()) == {"D04", "D11"} and "redelivered at once, and MaxDeliveryCount is 10" in findings()["D04"]
    atom.create(f"{name}-relay", "Queue", ForwardTo=name)
    assert [f for f in http.get("/doctor").json["findings"] if f["queue"] == f"{name}-relay"] == []
