"""A dead letter behaves the same through the queue where it failed, wherever it is stored."""
import json

import pytest

from lib.access import SERVER_TOKEN, grant
from lib.guards import World, claim_ids, ids
from lib.jobs import Jobs
from lib.server import run
from lib.sqs import Raw

pika = pytest.importorskip("pika")
MOVED = ["dead_target", "exchange", "redrive_policy"]
only_moved = pytest.mark.parametrize("place", MOVED)


@pytest.fixture
def world(start):
    w = World(start(amqp="127.0.0.1:0"))
    yield w
    w.client.check_conservation()
    w.close()
    w.server.stop()
    done = run("log", "check", w.server.data)
    assert done.returncode == 0, done


@pytest.fixture(params=["in_place", *MOVED])
def place(request):
    return request.param


@pytest.fixture
def dlq(world):
    return world.queue("dlq", max_retries=2, backoff={"kind": "fixed", "base_seconds": 0})


@pytest.fixture
def jobs(world):
    return Jobs(world.client)


@pytest.fixture
def make(world, dlq, place):
    def make_queue(name="orders", **policy):
        if place == "exchange":
            with connect(world) as amqp:
                arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dlq"}
                amqp.channel().queue_declare(name, durable=True, arguments=arguments)
        if place == "redrive_policy":
            redrive = {"deadLetterTargetArn": "arn:aws:sqs:us-east-1:000000000000:dlq", "maxReceiveCount": 1}
            Raw(world.server, "json")("CreateQueue", QueueName=name, Attributes={"RedrivePolicy": json.dumps(redrive)})
            policy = world.queue(name).info()["policy"] | {"fair": False} | policy
        if place == "dead_target":
            policy["dead_target"] = {"queue": dlq.name}
        return world.queue(name, **{"max_retries": 1, **policy})
    return make_queue


def connect(world):
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", world.server.amqp_port))


def kill(queue, payload="x", **fields):
    queue.enqueue(payload, **fields)
    return queue.fail(queue.claim(), error="no answer", error_class="Timeout", permanent=True)["id"]


def receive(sqs, queue):
    return sqs("ReceiveMessage", QueueUrl=queue.name)["Messages"][0]["ReceiptHandle"]


def attach(queue, receipt, **fields):
    return queue.client.post(queue.path + "/errors", {"receipt": receipt, "error": "card declined", **fields}).status


def test_listing_causes_and_counts(world, make, dlq, place):
    orders, mails = make(), make("mails")
    dead = [kill(orders), kill(orders)]
    kill(mails)
    world.restart()
    assert ids(orders.letters(order="oldest")) == ids(world.client.letters("queue:orders", order="oldest")) == dead
    assert sorted((g["queue"], g["count"], g["total"]) for g in world.client.groups(all="yes")) == [("mails", 1, 1), ("orders", 2, 2)]
    info = orders.info()
    assert (info["dead_letters"], info["groups"], info["oldest_death"]) == (2, 1, world.time())
    assert len(dlq.letters()) == (0 if place == "in_place" else 3)


def test_one_cause_spans_both_places(world, dlq, jobs):
    orders = world.queue("orders", max_retries=1)
    stayed = kill(orders)
    orders.put(dead_target={"queue": dlq.name})
    moved = kill(orders)
    [cause] = orders.groups()
    assert (cause["count"], cause["oldest_id"], cause["newest_id"], cause["stored_in"]) == (2, stayed, moved, "dlq")
    jobs.read_sent(jobs.redrive(queue="orders"))
    assert claim_ids(orders) == [stayed, moved]


def test_a_cause_stays_open_until_the_outcome_and_can_regress(make):
    orders = make()
    orders.replay(kill(orders))
    assert [(g["count"], g["open"]) for g in orders.groups()] == [(0, 1)]
    orders.succeed(orders.claim())
    assert orders.groups() == []
    kill(orders)
    assert orders.groups()[0]["regressed_at"]


def test_jobs_take_only_the_letters_of_their_queue(world, make, jobs):
    orders, mails = make(), make("mails")
    dead, other = kill(orders), kill(mails)
    job = jobs.read_sent(jobs.discard(queue="orders", all=True, why="other", reason="test"))
    assert orders.letters() == []
    world.client.post(jobs.path(job) + "/undo", {})
    jobs.read_sent(jobs.redrive(queue="orders"))
    assert claim_ids(orders) == [dead]
    kill(orders)
    jobs.read_sent(jobs.purge(orders, reason="test"))
    assert ids(world.client.letters()) == [other]


@pytest.mark.parametrize("action", ["replay", "edit", "discard"])
def test_a_letter_parks_its_key_until_it_is_resolved(world, make, dlq, action):
    orders = make(order="park")
    dead = kill(orders, "first", key="k")
    orders.enqueue("second", key="k")
    world.restart()
    assert orders.claim() is None and (orders.info()["parked_keys"], orders.counts()["parked"]) == (1, 1)
    getattr(orders, action)(dead, **({"payload": "edited"} if action == "edit" else {}))
    for payload in {"replay": ["first"], "edit": ["edited"], "discard": []}[action] + ["second"]:
        assert orders.succeed(orders.claim())["payload"] == payload
    assert dlq.claim() is None


@only_moved
def test_consuming_or_deleting_the_letter_releases_its_key(make, dlq):
    orders = make(order="park")
    kill(orders, key="k")
    second, third = orders.enqueue(key="k"), orders.enqueue(key="k")
    letter = dlq.claim()
    assert orders.claim() is None
    dlq.succeed(letter)
    assert orders.fail(orders.claim(), permanent=True)["id"] == second["id"]
    dlq.delete(discard=True)
    assert claim_ids(orders) == [third["id"]]


@only_moved
def test_the_audit_lists_an_action_under_both_queues(world, make, dlq):
    orders = make()
    orders.discard(kill(orders))
    dlq.discard(kill(orders))
    for name in ("orders", "dlq"):
        assert len(world.client.get(f"/audit?queue={name}&action=discard").json["entries"]) == 2


def test_a_redrive_restores_the_settings_of_the_message(world, make, jobs):
    orders = make()
    kill(orders, ttl_seconds=500, max_retries=7)
    world.restart()
    jobs.read_sent(jobs.redrive(queue="orders"))
    m = orders.claim()
    assert (m["max_retries"], m["expires_at"]) == (7, world.time(500))


def test_a_redrive_keeps_the_order_of_a_key_and_waits_for_its_worker(world, make, jobs):
    orders = make(order="batch")
    sent = orders.batch([{"payload": "x", "key": "k"}] * 6)["ids"]
    for m in reversed(orders.claim_many(5)):
        orders.fail(m, permanent=True)
    in_flight = orders.claim()
    jobs.redrive(queue="orders", rate=1, sample=0)
    assert orders.claim() is None and orders.counts()["held"] == 1
    orders.succeed(in_flight)
    for expected in sent[:5]:
        assert orders.succeed(orders.claim())["id"] == expected
        world.wait(1)
        orders.counts()


@only_moved
def test_receiving_a_letter_does_not_change_its_error(world, make, dlq):
    orders = make()
    dead = kill(orders)
    for status in ("pending", "dead"):  # the second receive uses up the DLQ's attempts
        sqs = Raw(world.server, "json")
        receipt = receive(sqs, dlq)
        assert attach(dlq, receipt) == 409
        sqs("ChangeMessageVisibility", QueueUrl="dlq", ReceiptHandle=receipt, VisibilityTimeout=0)
        world.restart()
        assert [(m["id"], m["status"]) for m in orders.letters('error:Timeout message:"no answer"')] == [(dead, status)]


@only_moved
@pytest.mark.parametrize("failure", ["error", "reject"])
@pytest.mark.parametrize("inspection", ["lease", "requeue"])
def test_a_letter_keeps_its_cause_at_the_delivery_limit_of_the_dlq(world, make, dlq, failure, inspection):
    orders = make()
    with connect(world) as amqp:
        channel = amqp.channel()
        channel.queue_declare("dlq", durable=True, arguments={"x-queue-type": "quorum", "x-delivery-limit": 1})

        def reject(queue, requeue):
            channel.basic_reject(channel.basic_get(queue)[0].delivery_tag, requeue)
            channel.basic_qos()  # waits for the server

        if failure == "error":
            kill(orders)
        else:
            orders.enqueue()
            reject("orders", False)
        (before,) = orders.letters()
        for _ in range(2):
            if inspection == "requeue":
                reject("dlq", True)
            else:
                assert dlq.claim(lease_seconds=1)
                world.wait(2)
    (after,) = orders.letters()
    assert (after["status"], after["reason"], after["death"]["group"]) == ("dead", before["reason"], before["death"]["group"])


def test_the_cli_finds_a_topics_copy_under_its_source(world, make, place):
    world.client.put("/topics/events")
    for name in ("billing", "orders"):
        queue = make(name)
        world.client.put(f"/topics/events/subscriptions/{name}")
    published = world.client.post("/topics/events/messages", {"payload": "x"}).json["id"]
    copy = queue.fail(queue.claim(), permanent=True)["id"]
    server = ("--server", f"http://127.0.0.1:{world.server.port}")
    assert json.loads(run("show", "orders", published, "--message-id", *server).stdout)["message"]["id"] == copy != published
    assert ("orders  " if place == "in_place" else "orders (in dlq)") in run("dead", "-o", "table", *server).stdout


@pytest.mark.parametrize("field", ["header.type", "payload.order.type"])
def test_group_by(world, make, field):
    orders = make(group_by=field)
    world.restart()
    for value in ("refund", "refund", 7):
        kill(orders, json.dumps({"order": {"type": value}}), headers={"type": value})
    kill(orders, "not JSON")
    assert {g["title"]: g["count"] for g in orders.groups()} == {f"{field}=refund": 2, f"{field}=7": 1, "Timeout: no answer": 1}
    assert len(orders.letters("error:Timeout")) == 4


def test_a_token_for_the_source_reaches_only_its_own_letters(world, make):
    dead, other = kill(make()), kill(make("mails"))
    world.server.flags += ["--token", SERVER_TOKEN]
    world.client.token = SERVER_TOKEN
    world.client.close()
    world.server.restart()
    operator = grant(world.client, "operate", queues=["orders"])
    assert ids(operator.letters()) == [dead] and [g["queue"] for g in operator.groups()] == ["orders"]
    assert [operator.get(f"/messages/{number}").status for number in (dead, other)] == [200, 404]
    operator.queue("orders").replay(other, expect=404)
    assert operator.queue("orders").replay(dead)["queue"] == "orders"


def test_group_by_hides_a_masked_value(world):
    orders = world.queue(group_by="header.card", mask=["header.card"])
    kill(orders, headers={"card": "4111"})
    assert [g["title"] for g in orders.groups()] == ["header.card=[masked]"]


def test_invalid_group_by(world):
    for value in ("", "type", "header.", "payload.a..b", "header." + "x" * 100, 1, ["header.a"]):
        assert world.client.put("/queues/q", {"group_by": value}).status == 422, value


@pytest.mark.parametrize("end", ["returned", "expired", "rejected"])
def test_an_attached_error_becomes_the_cause(world, make, end):
    orders = make()
    m = orders.enqueue()
    sqs = Raw(world.server, "json")
    if end == "rejected":
        with connect(world) as amqp:
            channel = amqp.channel()
            method, properties, _ = next(channel.consume("orders", arguments={"x-nixie-ids": True}, inactivity_timeout=30))
            assert attach(orders, properties.headers["x-nixie-lease"], error_class="Payment") == 204
            channel.basic_reject(method.delivery_tag, requeue=False)
    else:
        receipt = receive(sqs, orders)
        assert attach(orders, receipt, error="replaced") == attach(orders, receipt, error_class="Payment") == 204
    if end == "returned":
        sqs("ChangeMessageVisibility", QueueUrl="orders", ReceiptHandle=receipt, VisibilityTimeout=0)
    if end == "expired":
        world.restart()
        world.wait(3600)
        orders.counts()
    assert [g["title"] for g in orders.groups()] == ["Payment: card declined"]
    assert [a.get("error") for a in orders.attempts(m) if a["event"] != "dead_lettered"] == [None, "card declined"]


def test_an_attached_error_applies_to_one_delivery(dlq):
    dlq.enqueue()
    first = dlq.claim()
    assert attach(dlq, first["lease"]) == 204
    assert dlq.fail(first, error="reported")["last_error"] == "reported"
    second = dlq.claim()
    assert [attach(dlq, receipt) for receipt in (first["lease"], "99-1", "1", "1-2-3-4-5-6", "")] == [409, 404, 422, 422, 422]
    assert dlq.fail(second)["last_error"] == "unknown error"


def test_a_letter_is_listed_and_counted_once_even_while_a_dlq_consumer_holds_it(world, make, dlq, place):
    orders, mails = make(), make("mails")
    orders.batch([{"payload": "x"}] * 3)
    dead = [orders.fail(m, permanent=True)["id"] for m in reversed(orders.claim_many(3))]
    kill(mails)
    assert orders.info()["dead_letters_by_reason"] == {"permanent": 3}
    held = dlq.claim_many(3)
    world.restart()
    assert orders.info().get("dead_letters_in_flight", 0) == len(held)
    server = ("--server", f"http://127.0.0.1:{world.server.port}")
    listed = run("ls", "orders", "--status", "dead", "-o", "ndjson", *server)
    assert listed.returncode == 0 and sorted(json.loads(line)["id"] for line in listed.stdout.splitlines()) == sorted(dead)
    assert ("hold 3" in run("dead", "orders", "-o", "table", *server).stderr) == (place != "in_place")
    metrics = world.client.get("/metrics").body.decode()
    for name, count in (("orders", 3), ("mails", 1), ("dlq", 0)):
        assert f'nixie_dead_letters{{queue="{name}"}} {count}\n' in metrics


@only_moved
def test_paging_misses_no_letter_that_is_claimed_or_returned_meanwhile(world, make, dlq):
    """The authorization of a redrive pages through the same list."""
    orders = make()
    dead, seen, held = [kill(orders) for _ in range(3)], [0], []
    for _ in dead:
        seen += ids(world.client.get(f"/queues/orders/messages?status=dead&moved=yes&limit=1&after={seen[-1]}").json["messages"])
        returned, held = held, dlq.claim_many(3)
        for m in returned:
            dlq.release(m)
    assert seen[1:] == dead


@only_moved
@pytest.mark.parametrize("named", ["orders", "dlq"])
def test_a_job_is_audited_under_both_queues(world, make, jobs, named):
    orders = make()
    for queue in (orders, orders, make("mails")):
        kill(queue)
    job = jobs.redrive(queue=named, filter="queue:orders")
    for name, count in (("orders", 1), ("dlq", 1), ("mails", 0)):
        entries = world.client.get(f"/audit?queue={name}&action=job_changed").json["entries"]
        assert [e["target"] for e in entries] == [str(job["id"])] * count


def test_retention_can_follow_a_letter(world, make, dlq, place):
    orders = make(order="park")
    kill(orders, key="a")
    other = kill(make("mails"))
    world.wait(100)
    kill(orders, key="b")
    change = {"retention": {"dead_seconds": 60}}
    assert world.client.call("PATCH", "/queues/orders?dry_run=true", change).json.get("discards", 0) == (place == "in_place")
    change["expire_moved"] = True
    assert world.client.call("PATCH", "/queues/orders?dry_run=true", change).json["discards"] == 1
    world.client.call("PATCH", "/queues/orders", change)
    world.restart()
    [letter] = orders.letters("expires:<2m")
    assert letter["death"]["expires_at"] == orders.info()["soonest_expiry"] == world.time(60)
    assert ("D09", "orders") in [(f["code"], f["queue"]) for f in world.client.get("/doctor").json["findings"]]
    world.wait(60)
    assert ids(world.client.letters()) == [other] and orders.info()["parked_keys"] == 0
