"""Every kind of failure counts for a queue's health, and its harmless counterpart does not."""
import functools

import pytest

from lib.observe import eventually
from lib.source_client import SourceClient
from lib.traffic import STEP, Traffic, crash, fail, one_in, report_and_ack, succeed
from lib.webhooks import Endpoint
from matrix.adapters import CONSUMERS, Amqp
from matrix.cell import Node

ERROR = {"x-error-class": "KeyError", "x-error": "no rate"}
ROUNDS = 18


@pytest.fixture
def node(start):
    node = Node(start("--push-allow", "127.0.0.1", "--alerts-private", "--durability", "none", amqp="127.0.0.1:0"))
    node.call("PUT", "/queues/failed", {"error_queue": True})
    yield node
    node.disconnect()


# -- HTTP workers -----------------------------------------------------------------------------------------------------------


def http(handler, **options):
    return lambda t: t.run(ROUNDS * STEP, one_in(5, handler), **options)


def settle(action, **members):
    return lambda *_: {"action": action, **members}


def once(handler):
    return lambda t, m: (handler if m["deliveries"] == 1 else succeed)(t, m)


def ack_and_report(t, m):
    t.post(f"messages/{m['id']}/succeed", {})
    t.report(m["id"])


def report_previous_attempt(t, m):
    return settle("fail")() if m["deliveries"] == 1 else ack_and_report(t, m)


def report_unknown_id(t, m):
    t.report("unknown-" + m["payload"])
    return succeed(t, m)


FRAMEWORKS = {"Celery": ("task", "id", "retries"), "Taskiq": ("task_name", "task_id", "_retries")}


def task(framework, steps, *, recovers):
    """The framework retries twice by publishing a copy."""
    name, task_id, counter = FRAMEWORKS[framework]

    def handle(t, m):
        retries = m["headers"][counter]
        for step in ["ack"] if retries == 2 and recovers else steps.split():
            if step == "ack":
                t.post(f"messages/{m['id']}/succeed", {})
            elif step == "report":
                t.report(m["headers"][task_id])
            elif retries < 2:
                t.post("messages", {"payload": m["payload"], "headers": m["headers"] | {counter: retries + 1}})

    return http(handle, headers=lambda n: {name: "bill", task_id: f"task-{n}", counter: 0})


# -- other protocols --------------------------------------------------------------------------------------------------------


def consume(kind, handler, t):
    """Each round has one order that the handler gets, and one that succeeds."""
    for _ in range(ROUNDS):
        t.wait(STEP)
        t.send(2)
        for _ in range(8):
            worker = t.node.adapter(kind)
            if (delivery := worker.receive("orders")) is None:
                break
            if delivery.body.isdigit() and int(delivery.body) % 2:
                handler(t, worker, delivery)
            else:
                worker.ack("orders", delivery)


def over(kind, handler):
    return functools.partial(consume, kind, handler)


def nack(_, worker, delivery):
    worker.fail("orders", delivery)


def nack_once():
    seen = set()

    def handle(_, worker, delivery):
        (worker.ack if delivery.body in seen else worker.fail)("orders", delivery)
        seen.add(delivery.body)

    return handle


def reject(_, worker, delivery):
    worker.channel.basic_reject(delivery.receipt, requeue=False)
    worker.wait_until_processed()


def disconnect(t, *_):
    t.node.adapters.pop(Amqp).close()


def copy_to(queue, body="{}", headers=None, *, reports=False):
    def handle(t, worker, delivery):
        if reports:
            t.report(t.node.call("GET", "/queues/orders/messages?status=processing")["messages"][0]["id"])
        worker.channel.queue_declare("lot", durable=True)
        worker.send(queue, body.format(delivery.body), headers=headers)
        worker.ack("orders", delivery)

    return handle


def park_rarely(t):
    for _ in range(12):
        t.run(STEP, succeed, orders=300)
        t.send(1)
        worker = t.node.adapter(Amqp)
        copy_to("failed", "order {}", ERROR)(t, worker, worker.receive("orders"))
    t.wait(60)


def requeue_for_ever(t, others):
    t.node.call("PATCH", "/queues/orders", {"max_deliveries": None})
    t.send(1 + others)
    worker = t.node.adapter(Amqp)
    for _ in range(30):
        t.wait(STEP)
        worker.fail("orders", worker.receive("orders"))


def collect(t, age_seconds):
    """The server is also the broker from which it collects."""
    worker = t.node.adapter(Amqp)
    worker.channel.queue_declare("dead", durable=True)
    worker.channel.queue_declare("work", durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
    for n in range(12):
        worker.send("work", str(n))
        reject(t, worker, worker.receive("work"))
    t.wait(age_seconds)
    SourceClient(t.node.server, url=f"amqp://127.0.0.1:{t.node.server.amqp_port}", dead=["dead"]).add()
    eventually(lambda: t.node.call("GET", "/queues/orders")["dead_letters"] == 12)
    t.wait(60)


def expire(t):
    t.post("messages", [{"payload": "x", "ttl_seconds": 1}] * 12)
    t.wait(STEP)
    t.wait(60)


HEALTHY, FAILING, FAILING_ERROR_QUEUE = ("healthy", "healthy"), ("failing", "healthy"), ("healthy", "failing")
# The workload, the states of `orders` and of the error queue, and the error that the verdict names.
KINDS = {
    "failed with an error": (http(fail), FAILING, "KeyError"),
    "failed without an error": (http(settle("fail")), FAILING, ""),
    "failed permanently": (http(settle("fail", permanent=True)), FAILING, ""),
    "failed once": (http(once(fail)), HEALTHY, ""),
    "released once": (http(once(settle("release"))), HEALTHY, ""),
    "lease expired": (http(crash), FAILING, "lease"),
    "lease expired once": (http(once(crash)), HEALTHY, ""),
    "expired": (expire, FAILING, "expired"),
    "rejected": (over(Amqp, reject), FAILING, "rejected"),
    "worker lost": (over(Amqp, disconnect), FAILING, ""),
    **{f"{kind.name}: failed": (over(kind, nack), FAILING, "") for kind in CONSUMERS},
    **{f"{kind.name}: failed once": (over(kind, nack_once()), HEALTHY, "") for kind in CONSUMERS},
    "requeued for ever, blocking the queue": (lambda t: requeue_for_ever(t, 5), FAILING, "blocks the queue"),
    "requeued for ever, alone": (lambda t: requeue_for_ever(t, 0), ("degraded", "healthy"), ""),
    "parked": (over(Amqp, copy_to("failed", headers=ERROR)), FAILING, "KeyError"),
    "parked without an error": (over(Amqp, copy_to("failed")), FAILING, "parked"),
    "parked without an origin": (over(Amqp, copy_to("failed", "order {}", ERROR)), FAILING_ERROR_QUEUE, "KeyError"),
    "parked without either": (over(Amqp, copy_to("failed", "order {}")), FAILING_ERROR_QUEUE, "parked"),
    "parked rarely without an origin": (park_rarely, HEALTHY, ""),
    "reported and acknowledged": (http(report_and_ack), FAILING, "KeyError"),
    "acknowledged and reported": (http(ack_and_report), FAILING, "KeyError"),
    "reported rarely": (lambda t: t.run(120, one_in(200, report_and_ack), orders=200), HEALTHY, ""),
    "reported after its retry succeeded": (http(report_previous_attempt), HEALTHY, ""),
    "reported with an unknown id": (http(report_unknown_id), HEALTHY, ""),
    "reported and left in an unread queue": (over(Amqp, copy_to("lot", headers={"x-retries": 3}, reports=True)), FAILING, "KeyError"),
    "reported and retried with a new payload": (over(Amqp, copy_to("orders", "{} attempt 2", reports=True)), HEALTHY, ""),
    **{f"{framework}: {steps}, {end}": (task(framework, steps, recovers=states == HEALTHY), states, error)
       for framework in FRAMEWORKS
       for steps in ("report retry ack", "retry report ack", "retry ack report", "report ack retry", "ack report retry")
       for end, states, error in (("gives up", FAILING, "KeyError"), ("recovers", HEALTHY, ""))},
    "collected": (lambda t: collect(t, STEP), FAILING, "rejected"),
    "collected long after": (lambda t: collect(t, 3600), HEALTHY, ""),
}


@pytest.mark.parametrize("kind", KINDS)
def test_every_failure_counts(node, kind):
    workload, states, error = KINDS[kind]
    traffic = Traffic(node, max_retries=2, max_deliveries=2)
    workload(traffic)
    verdicts = traffic.health(), traffic.health("failed")
    assert tuple(verdict["state"] for verdict in verdicts) == states
    assert all(error in verdict["reason"] for verdict in verdicts if verdict["state"] == "failing")
    assert states != HEALTHY or traffic.states == {"healthy"}


def test_a_failure_that_is_reported_and_parked_is_one_death(node):
    traffic = Traffic(node)
    consume(Amqp, copy_to("failed", headers=ERROR, reports=True), traffic)
    assert f"({ROUNDS} dead" in traffic.wait(30)["reason"]


@pytest.mark.parametrize("workload, state", [(http(report_and_ack), "failing"), (park_rarely, "healthy"),
                                             (task("Taskiq", "retry ack report", recovers=True), "healthy")])
def test_final_failures_count_against_a_declared_share(node, workload, state):
    objectives = {"dead_share": 0.01}
    node.call("PATCH", "/queues/failed", {"objectives": objectives})
    traffic = Traffic(node, objectives=objectives)
    workload(traffic)
    health = traffic.wait(60)
    assert (health["state"], traffic.health("failed")["state"]) == (state, "healthy")
    assert ("KeyError" in health["reason"]) == (state == "failing")


def test_silence_is_no_recovery_from_failures_without_letters(node):
    traffic = Traffic(node)
    http(report_and_ack)(traffic)
    traffic.wait(30)
    assert traffic.wait(300)["state"] == "failing"
    assert traffic.run(60, succeed, orders=50)["state"] == "healthy"


@pytest.mark.parametrize("has_objective", [True, False])
def test_letters_without_an_origin_raise_alerts_that_end_with_them(node, has_objective):
    with Endpoint(status=200) as endpoint:
        alerts = [{"kind": "rate", "per_minute": 5, "url": endpoint.url}, {"kind": "unhealthy", "url": endpoint.url}]
        node.call("PATCH", "/queues/failed", {"alerts": alerts} | ({} if has_objective else {"objectives": {"dead_share": "off"}}))
        traffic = Traffic(node)
        consume(Amqp, copy_to("failed", "order {}", ERROR), traffic)
        for seconds in 900, 60, 60:
            traffic.wait(seconds)
        if has_objective:  # its incident lasts until the letters are resolved
            assert [alert.get("state", alert["kind"]) for alert in traffic.alerts()] == ["rate", "failing"]
            node.call("POST", "/discards", {"queue": "failed", "all": True, "why": "test"})
            for seconds in 60, 60, 60:
                traffic.wait(seconds)
        assert [alert.get("state", alert["kind"]) for alert in traffic.alerts()] == ["rate", "failing", "healthy"]
