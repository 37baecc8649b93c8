"""Following a piece of the doctor's advice removes its finding, and causes no warning. D04 is in tests/matrix/test_outage_advice.py."""
import contextlib
import os
import shlex
import subprocess

import pytest

from lib.advice import alternatives
from lib.client import T0, Client, at
from lib.observe import eventually
from lib.server import NIXIE, environment
from lib.webhooks import Endpoint

URL = "http://127.0.0.1:9/"  # never called
PUSH = {"push": {"url": URL}}


class Operator:
    def __init__(self, server, client):
        self.server, self.client, self.queue = server, client, client.queue("q")

    def findings(self):
        return {finding["code"]: finding for finding in self.client.get("/doctor?queue=q").json["findings"]}

    def type(self, command):
        variables = {"PATH": f"{os.path.dirname(NIXIE)}:{os.environ['PATH']}", "NIXIE_SERVER": f"http://127.0.0.1:{self.server.port}"}
        done = subprocess.run(["sh", "-ec", command], env=environment(variables), stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=60)
        assert done.returncode == 0, (command, done.stderr)
        return done.stdout


def settings(operator, fix):
    operator.type(shlex.join(["nixie", "queues", "q", *alternatives(fix)[0]]))


def limit_attempts(operator, fix):
    """A new time limit reaches a running attempt when its worker next extends the lease."""
    words("max_attempt_seconds", SET + "max_attempt_seconds=60")(operator, fix)
    operator.queue.extend(operator.queue.list(status="processing")[0], expect=(200, 409))
    operator.client.now = at(210)


def command(operator, fix):
    operator.type(fix)


def words(quote, translation):
    """For advice in prose: a quote from it, and the command that it asks for."""
    def follow(operator, fix):
        assert quote in fix
        if fix.startswith("nixie "):
            assert operator.type(fix.partition(";")[0]), "the command lists nothing"
        operator.type(translation)
    return follow


def acknowledge(operator, fix):
    listing, action = fix.split("; then ")
    key = operator.queue.groups()[0]["key"]
    assert key in operator.type(listing)
    operator.type(action.replace("KEY", key))


def work(operator, fix):
    operator.type(fix.replace("-- COMMAND", "--until-empty -- true"))


def report_with(member):
    """The improved worker fails the same messages again."""
    def follow(operator, fix):
        assert member in fix
        for letter in operator.queue.letters():
            operator.queue.replay(letter)
            operator.queue.fail(operator.queue.claim(), error=letter["last_error"], permanent=True, **{member: "Declined"})
    return follow


def replace_version(operator, fix):
    action, redrive_command = fix.split(", then ")
    assert action == "replace version 1.0"
    operator.type(redrive_command + " --yes --no-wait")
    operator.client.now = at(30)
    eventually(lambda: operator.queue.counts()["pending"] > 0)
    operator.queue.succeed(operator.queue.claim(worker_version="1.1"))


def correct_spelling(operator, fix):
    assert "check their spelling" in fix
    operator.queue.delete()
    operator.queue.put(protocols={"amqp": {"arguments": {"x-max-length": 5}}})


def replace_endpoint(operator, fix):
    with Endpoint() as endpoint:
        words("nixie push, then run nixie resume", f"nixie push q {endpoint.url}; nixie resume q")(operator, fix)
        endpoint.take().respond(200)


def subscribe(operator, fix):
    assert "subscribe to the topic" in fix
    operator.client.put("/topics/dead", {"type": "fanout"})
    operator.client.put("/topics/dead/subscriptions/t", {})


def target(**policy):
    return lambda queue: queue.client.queue("t").put(**policy)


def paused_target(queue):
    target()(queue)
    queue.client.queue("t").pause()


def shared_target(queue):
    for name, policy in {"t": {}, "own": {}, "other": {"owner": "bob", **TARGET}}.items():
        queue.client.queue(name).put(**policy)


def later(seconds, action):
    def stage(queue):
        getattr(queue, action)()
        queue.client.now = at(seconds)
    return stage


def slow_attempts(queue):
    queue.batch([{"payload": "x"}] * 100)
    taken = queue.claim_many(100, lease_seconds=600)
    queue.client.now = at(20)
    queue.settle([{"id": m["id"], "lease": m["lease"], "action": "succeed"} for m in taken])


def keyed_success(queue):
    queue.enqueue(key="a")
    queue.succeed(queue.claim())


def hung_attempt(queue):
    for _ in range(5):
        keyed_success(queue)
    queue.enqueue()
    queue.claim()
    queue.client.now = at(200)


def letters(count, key=None, classes=False, **claim):
    def stage(queue):
        for number in range(count):
            queue.enqueue(key=key)
            error_class = f"E{'r' * number}or" if classes else None
            queue.fail(queue.claim(**claim), error="declined", error_class=error_class, permanent=True)
    return stage


def expired_elsewhere(queue):
    source = queue.client.queue("source")
    source.put(protocols={"amqp": {"arguments": {"x-message-ttl": 1000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q"}}})
    source.enqueue()
    for seconds in 2, 700:
        queue.client.now = at(seconds)
        source.counts()


def endpoint_gone(queue):
    with Endpoint() as endpoint:
        queue.put(push={"url": endpoint.url})
        queue.enqueue()
        endpoint.take().respond(410)
        eventually(lambda: queue.info()["paused"])


def pubsub(**members):
    return {**PUSH, "protocols": {"pubsub": members}}


def dead_twice(queue):
    queue.replay(queue.dead())
    queue.fail(queue.claim())


def redrive(then):
    def stage(queue):
        for _ in range(5):
            queue.dead()
        target()(queue)
        queue.client.post("/redrives", {"queue": "q", "all": True, "to": "t", "rate": 1})
        then(queue.client.queue("t"))
    return stage


TARGET = {"dead_target": {"queue": "t"}}
SET = "nixie queues q --set "
SET_HEADER = SET + "push.headers.Authorization=example"
CASES = [
    ("D01", {"retention": {"dead_seconds": 30}}, None, settings),
    ("D02", {"retention": {"dead_seconds": 3600}}, None, settings),
    ("D02", {"retention": {"dead_seconds": 86400}, "max_retries": 30, "backoff": {"kind": "fixed", "base_seconds": 86400}}, None, settings),
    ("D03", {"max_retries": 1}, None, settings),
    ("D03", {"max_retries": 200}, None, settings),
    ("D03", {"max_retries": 250, "max_deliveries": 1000}, None, settings),
    ("D05", {"lease_seconds": 10}, slow_attempts, settings),
    ("D06", {}, later(601, "enqueue"), work),
    ("D07", TARGET, None, command),
    ("D07", TARGET, target(allow_from=["other"]), words("name q in allow_from of t", """nixie queues t --set 'allow_from=["q"]'""")),
    ("D07", TARGET, target(dead_target={"queue": "u"}), words("dead_target: null", "nixie queues t --set dead_target=null")),
    ("D08", {"redrive_limit": 1}, dead_twice, words("discard them", "nixie discard q 1 --why other")),
    ("D09", {"retention": {"dead_seconds": 86400}}, later(60, "dead"), words("raise retention.dead_seconds", SET + "retention.dead_seconds=14d")),
    ("D10", {}, later(5 * 3600, "dead"), acknowledge),
    ("D11", {}, None, settings),
    ("D13", {}, letters(10, key="a"), words("then redrive them", "nixie replay q 1")),
    ("D14", {}, letters(10, worker_version="1.0"), replace_version),
    ("D15", TARGET, paused_target, command),
    ("D15", {}, redrive(lambda to: to.pause()), command),
    ("D15", {}, redrive(lambda to: to.delete(discard=True)), command),
    ("D16", {}, letters(10), report_with("error_class")),
    ("D17", {}, letters(30, classes=True), report_with("fingerprint")),
    ("D21", {"alerts": [{"kind": "new_group", "url": URL}]}, None, settings),
    ("D22", {"owner": "ann", **TARGET}, shared_target, words("a separate dead_target", SET + "dead_target.queue=own")),
    ("D23", {"rules": [{"action": "release"}]}, None,
     words("restrict the rule", SET + """'rules=[{"action": "release", "error": "Busy"}]'""")),
    ("D24", {}, expired_elsewhere, words("start its workers", "nixie work q --until-empty -- true")),
    ("D29", {"ttl_seconds": 60, "protocols": {"amqp": {"arguments": {"x-message-ttl": 5000}}}}, None,
     words("remove one of the two", SET + "ttl_seconds=null")),
    ("D30", {"mask": ["payload.Card"]}, lambda queue: queue.enqueue('{"card": 1}'), words("case-sensitive", SET + """'mask=["payload.card"]'""")),
    ("D43", {"ttl_seconds": 1}, later(60, "enqueue"), words("set retention.dead_seconds", SET + "retention.dead_seconds=14d")),
    ("D70", {**PUSH, "max_retries": 2}, None, words("remove max_retries and backoff", SET + "max_retries=null --set backoff=null")),
    ("D71", PUSH, None, words("of kind unhealthy", SET + f"""'alerts=[{{"kind": "unhealthy", "url": "{URL}"}}]'""")),
    ("D72", {}, endpoint_gone, replace_endpoint),
    ("D73", pubsub(oidc_token={"service_account_email": "a@example.com"}), None, words("push.headers", SET_HEADER)),
    ("D74", {"dead_letter_topic": "dead"}, target(), subscribe),
    ("D90", {"protocols": {"servicebus": {"requires_session": True}}}, None, settings),
    ("D91", {"protocols": {"servicebus": {"max_size_mib": 2048}}}, None, words("set max_bytes", SET + "max_bytes=1000000")),
    ("D92", {"protocols": {"amqp": {"arguments": {"x-delayed-retry-mim": 5}}}}, None, correct_spelling),
    ("D93", {"protocols": {"amqp": {"arguments": {"x-max-lenght": 5}}}}, None, correct_spelling),
    ("D96", {"protocols": {"sqs": {"kms_key": "a"}}}, None, words("remove the attribute", SET + "protocols.sqs.kms_key=null")),
    ("D97", pubsub(push_credentials_withheld=True), None, words("push.headers", SET_HEADER)),
    ("D97", pubsub(push_credentials_withheld=True), None, words("or remove", SET + "protocols.pubsub.push_credentials_withheld=null")),
    ("D98", pubsub(push_attributes={"x-goog-version": "v1beta1"}), None, words("remove the attribute", SET + "protocols.pubsub.push_attributes=null")),
    ("D130", {}, hung_attempt, limit_attempts),
    ("D135", {}, keyed_success, settings),
]


@pytest.mark.parametrize("code, policy, stage, follow", CASES, ids=[case[0] for case in CASES])
def test_following_the_advice(start, code, policy, stage, follow):
    server = start("--push-allow", "127.0.0.1", "--alerts-private")
    with contextlib.closing(Client(server, now=T0)) as client:
        operator = Operator(server, client)
        operator.queue.put(**policy)
        if stage:
            stage(operator.queue)
        before = operator.findings()
        follow(operator, before[code]["fix"])
        after = operator.findings()
    assert code not in after, before[code]["fix"]
    assert [finding for name, finding in after.items() if name not in before and finding["severity"] != "info"] == []
