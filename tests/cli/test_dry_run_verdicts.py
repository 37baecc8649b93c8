"""A dry run changes nothing, and has the verdict of the real run that follows it."""
import json

import pytest
import yaml
from clitools import Cli

from lib.access import SERVER_TOKEN, grant
from lib.client import Client
from lib.storage import SMALL

LONG = "x" * 200


class Site:
    def __init__(self, start, tmp_path, *flags):
        self.server = start("--token", SERVER_TOKEN, "--durability", "none", "--payload-max", "1024", *flags, test_clock=False)
        self.admin = Client(self.server, token=SERVER_TOKEN)
        self.cli = Cli(f"http://{self.server.host}:{self.server.port}", tmp_path, {"NIXIE_TOKEN": SERVER_TOKEN})
        self.file = tmp_path / "input"

    def state(self):
        return self.admin.audit(), self.admin.get("/definitions").json

    def both(self, *command, role=None, **scope):
        """Returns the dry run and the real run."""
        env = {"NIXIE_TOKEN": grant(self.admin, role, **scope).token} if role else {}
        before = self.state()
        dry = self.cli.run(*command, "--dry-run", env=env)
        assert self.state() == before
        return dry, self.cli.run(*command, env=env)

    def check(self, refusal, *command, **token):
        """`refusal` is a part of the dry run's error, or None if both runs succeed."""
        dry, real = self.both(*command, **token)
        assert (dry.returncode != 0, real.returncode != 0) == (refusal is not None,) * 2, (dry, real)
        assert refusal is None or refusal in dry.stderr + dry.stdout, dry
        if "not_carried" in real.stdout:
            assert json.loads(dry.stdout)["not_carried"] == json.loads(real.stdout)["not_carried"]

    def write(self, text):
        self.file.write_text(text)
        return self.file


@pytest.fixture
def site(start, tmp_path):
    return Site(start, tmp_path)


def target(queue, **more):
    return {"dead_target": {"queue": queue}, **more}


def schedule(**members):
    return {"schedules": [{"name": "s", "cron": "@daily", **members}]}


# The stored queues, those of the file, and the refusal.
POLICIES = {
    "valid schedule": ({}, {"a": schedule(time_zone="Europe/Berlin")}, None),
    "unknown zone": ({}, {"a": schedule(time_zone="Europe/Berlim")}, "unknown time zone"),
    "unknown zone in a change": ({"a": {}}, {"a": schedule(time_zone="Mars")}, "unknown time zone"),
    "bad cron": ({}, {"a": schedule(cron="61 * * * *")}, "minute"),
    "skipped time": ({}, {"a": schedule(cron="* 2 25-31 3 */7", time_zone="Europe/Berlin")}, "never comes"),
    "payload-max": ({}, {"a": schedule(payload="x" * 1025)}, "payload-max"),
    "private endpoint": ({}, {"a": {"push": {"url": "http://127.0.0.1:1/"}}}, "push.url"),
    "private alert": ({}, {"a": {"alerts": [{"kind": "dead_letter", "url": "http://127.0.0.1:1/"}]}}, "url"),
    "order of a queue with messages": ({"busy": {}}, {"busy": {"order": "block"}}, "not empty"),
    "redeclaration": ({"a": {"protocols": {"amqp": {"arguments": {}}}}}, {"a": {"protocols": {"amqp": {"arguments": {"x-max-length": 1}}}}},
                      "already declared"),
    "cycle in the file": ({}, {"a": target("b"), "b": target("a")}, "cycle"),
    "cycle through a stored queue": ({"b": target("c")}, {"a": target("b"), "c": target("a")}, "cycle"),
    "reversed chain": ({"a": target("b"), "b": {}}, {"b": target("a"), "a": {}}, None),
    "refused by a new target": ({}, {"t": {"allow_from": ["x"]}, "a": target("t")}, "refuses"),
    "target restricted afterwards": ({}, {"a": target("t"), "t": {"allow_from": ["x"]}}, None),
    "refused by a stored target": ({"t": {"allow_from": ["x"]}}, {"a": target("t")}, "refuses"),
    "admitted by a later change": ({"t": {"allow_from": ["x"]}}, {"a": target("t"), "t": {"allow_from": ["a"]}}, None),
    "error behind a conflict": ({"t": {"allow_from": ["x"]}, "busy": {}}, {"busy": target("t", order="block"), "t": {}}, "not empty"),
}


@pytest.mark.parametrize("stored, wanted, refusal", POLICIES.values(), ids=POLICIES)
def test_apply(site, stored, wanted, refusal):
    for name, policy in stored.items():
        site.admin.queue(name).put(**policy)
    site.admin.queue("busy").enqueue()
    site.check(refusal, "apply", "--yes", site.write(yaml.safe_dump({"queues": wanted}, sort_keys=False)))


def test_apply_with_a_token(site):
    for role, queues, refusal in [("admin", {"own2": target("other")}, "403"), ("admin", {"own3": target("own4")}, None)]:
        site.check(refusal, "apply", "--yes", site.write(yaml.safe_dump({"queues": queues})), role=role, queues=["own*"])


@pytest.mark.parametrize("flags", [(), ("--keep-omitted",)])
@pytest.mark.parametrize("role, scope", [("read", {}), ("monitor", {}), ("operate", {"queues": ["own*"]})])
def test_a_reader_previews_a_policy_file(site, role, scope, flags):
    hidden = {"push": {"url": "https://hooks.invalid/path", "headers": {"X-Key": "k"}}, **schedule(payload="p"),
              "alerts": [{"kind": "dead_letter", "url": "https://alerts.invalid/path", "secret": "s"}]}
    site.admin.queue("own-changed").put(max_retries=4, **hidden)
    site.admin.queue("own-same").put()
    file = site.write(yaml.safe_dump({"queues": {"own-changed": {"max_retries": 5}, "own-new": {}, "own-same": {}}}))
    before = site.admin.get("/queues").json
    dry, real = site.both("apply", "--yes", file, "--quiet", "-o", "json", *flags, role=role, **scope)
    assert dry.returncode == 0 and "has not validated the changes to 2 queues" in dry.stderr, dry
    changed, new = json.loads(dry.stdout)
    assert (changed["validated"], new["validated"], new["action"]) == (False, False, "create")
    assert {"member": "max_retries", "old": 4, "new": 5} in changed["members"] and (not flags or len(changed["members"]) == 1)
    assert real.returncode != 0 and "admin" in real.stderr and "validated" not in real.stdout
    assert [q["etag"] for q in site.admin.get("/queues").json["queues"]] == [q["etag"] for q in before["queues"]]
    assert "validated" not in site.cli.run("apply", "--dry-run", file, *flags).stdout


def test_a_reader_previews_a_servicebus_import(site):
    file = site.write(json.dumps({"UserConfig": {"Namespaces": [{"Queues": [{"Name": "d"}]}]}}))
    dry, real = site.both("import-servicebus", file, role="monitor")
    report = json.loads(dry.stdout)
    assert (dry.returncode, report["validated"], report["queues"]["made"]) == (0, False, 1) and "not validated" in dry.stderr
    assert real.returncode != 0 and "401" in real.stderr and site.admin.get("/queues/d").status == 404


def rules(sql):
    return {"x-nixie-rules": [{"name": "r", "sql": sql}]}


def binding(**members):
    return {"source": "amq.fanout", "destination": "q", "destination_type": "queue", **members}


DEFINITIONS = {
    "valid": ({"vhosts": [{"name": "v"}], "queues": [{"name": "q", "vhost": "v"}] * 2, "bindings": [binding(vhost="v")]}, None),
    "two types of exchange": ({"exchanges": [{"name": "x", "type": "topic"}, {"name": "x", "type": "direct"}]}, "different type"),
    "two declarations": ({"queues": [{"name": "q"}, {"name": "q", "arguments": {"x-max-length": 1}}]}, "different x-max-length"),
    "new default type": ({"vhosts": [{"name": "/", "metadata": {"default_queue_type": "quorum"}}], "queues": [{"name": "old"}]}, "x-queue-type"),
    "two sets of rules": ({"queues": [{"name": "q"}], "bindings": [binding(arguments=rules("a = 1")), binding(arguments=rules("a = 2"))]},
                          "other rules"),
    "long policy": ({"policies": [{"name": "p", "pattern": LONG, "definition": {"dead-letter-exchange": "d", "n": "x" * 8050}}]}, "413"),
    "long declaration": ({"queues": [{"name": "q", "arguments": {"x-dead-letter-exchange": LONG, "n": "x" * 7900}}]}, "413"),
}


@pytest.mark.parametrize("definitions, refusal", DEFINITIONS.values(), ids=DEFINITIONS)
def test_import_rabbitmq(site, definitions, refusal):
    site.admin.queue("old").put(protocols={"amqp": {"arguments": {}}})
    site.check(refusal, "import-rabbitmq", site.write(json.dumps(definitions)))


def test_import_sqs(site, tmp_path):
    arn = "arn:aws:sqs:eu-west-1:123456789012:"
    site.admin.queue("stored").put()
    deny = {"RedriveAllowPolicy": '{"redrivePermission": "denyAll"}'}
    for queue, receives, dlq, attributes, refusal in [
        ("a", 5, "dlq-a", {}, None), ("b", 0, "dlq-b", {}, "maxReceiveCount"), ("c", 5, "dlq-c.fifo", {"FifoQueue": "true"}, "same type"),
        ("d", 5, "dlq-d", deny, "does not allow"), ("stored", 5, "dlq-e", {}, "different value"),
    ]:
        redrive = {"RedrivePolicy": json.dumps({"deadLetterTargetArn": arn + dlq, "maxReceiveCount": receives})}
        for name, members in (queue, redrive), (dlq, attributes):
            (tmp_path / f"{name}.json").write_text(json.dumps({"Attributes": {"QueueArn": arn + name, **members}}))
        site.check(refusal, "import-sqs", tmp_path / f"{queue}.json", tmp_path / f"{dlq}.json")


def test_import_servicebus(site):
    def topic(name):
        rule = {"Properties": {"FilterType": "Sql", "SqlFilter": {"SqlExpression": "a = 1"}}}
        return {"Name": name, "Subscriptions": [{"Name": "s", "Rules": [{"Name": "r1", **rule}, {"Name": "r2", **rule}]}]}

    site.admin.queue("closed").put(allow_from=["x"])
    for entities, refusal in [
        ({"Queues": [{"Name": "a", "Properties": {"ForwardTo": "t"}}], "Topics": [topic("t")]}, None),
        ({"Topics": [topic("amq.t")]}, "reserved"),
        ({"Queues": [{"Name": "b", "Properties": {"ForwardTo": "a", "RequiresSession": True}}]}, "sessions"),
        ({"Queues": [{"Name": "c", "Properties": {"ForwardDeadLetteredMessagesTo": "closed"}}]}, "refuses"),
    ]:
        site.check(refusal, "import-servicebus", site.write(json.dumps({"UserConfig": {"Namespaces": [entities]}})))


def test_import_of_letters(site):
    site.admin.queue("failed").dead()
    site.write(site.cli.run("export", "failed").stdout)
    assert site.admin.delete("/queues/failed?discard=true").status < 300
    site.check("(4", "import", site.file, "--yes", "--queue", "nsb.v2.verify-stream-flag-enabled")
    site.check(None, "import", site.file, "--yes")


@pytest.mark.parametrize("flags", [(), ("--discard",)])
def test_seek(site, flags):
    for limit, refusal in (3, None), (2, "queue full" if flags else "only 2 of"):
        queue = site.admin.queue(f"limit-{limit}")
        queue.batch([{"payload": "x"}] * 3)
        queue.settle([{"id": m["id"], "action": "succeed"} for m in queue.claim_many(3)])
        queue.put(max_messages=limit)
        site.check(refusal, "seek", queue.name, "2020-01-01 00:00:00", "--yes", "-o", "table", *flags)


def test_hurry(site):
    site.admin.queue("later").enqueue(key="k", delay_seconds=3600)
    site.check('"count":0', "hurry", "later", "key:other", "--yes")
    site.check(None, "hurry", "later", "key:k", "--yes")


def test_a_full_disk(start, tmp_path):
    site = Site(start, tmp_path, *SMALL, "--data-max-bytes", "3M")
    queue = site.admin.queue("done")
    queue.enqueue()
    queue.succeed(queue.claim())
    for size, count in (1000, 50), (1, 1):
        while site.admin.post("/queues/backlog/messages", [{"payload": "x" * size}] * count).status != 507:
            pass
    site.check("disk full", "seek", "done", "2020-01-01 00:00:00", "--yes")
    site.check("disk full", "apply", "--yes", site.write("queues: {new: {}}"))
    for section, entry in {"vhosts": {"name": "v"}, "exchanges": {"name": "x", "type": "topic", "arguments": {"n": LONG * 30}},
                           "queues": {"name": "new", "arguments": {"n": LONG * 30}}}.items():
        site.check("disk full", "import-rabbitmq", site.write(json.dumps({section: [entry]})))
