"""A backlog is no burst of deaths, and a lost dead-letter queue pages. A second server is the broker."""
import contextlib
import datetime

import pika
import pytest

from lib.alerting import Timeline, bodies, default_objectives
from lib.client import FORM, at
from lib.observe import eventually
from lib.source_client import SourceClient, await_catch_up
from lib.storage import SMALL
from lib.webhooks import Endpoint

DAY = 86400


@pytest.fixture
def endpoint():
    with Endpoint(200) as mock:
        yield mock


@pytest.fixture
def broker(start):
    return start(amqp="127.0.0.1:0", test_clock=False)


@pytest.fixture
def line(start, endpoint):
    return Timeline(start(*SMALL, "--pager", f"json:{endpoint.url}", *default_objectives(dead_per_hour=1000)))


@pytest.fixture
def source(line, broker):
    return SourceClient(line.server, url=f"amqp://127.0.0.1:{broker.amqp_port}", dead=["dead.*"],
                        options={"management-url": f"http://127.0.0.1:{broker.port}"})


@contextlib.contextmanager
def channel_of(broker):
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", broker.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def death(seconds, count=1, reason="rejected", queue="orders"):
    return {"queue": queue, "reason": reason, "count": count, "time": datetime.datetime.strptime(at(seconds), FORM), "exchange": "",
            "routing-keys": [queue]}


def park(broker, queue, count, *deaths):
    with channel_of(broker) as channel:
        channel.exchange_declare(queue, "fanout", durable=True)
        channel.queue_declare(queue, durable=True)
        channel.queue_bind(queue, queue)
        for n in range(count):
            channel.basic_publish(queue, "", str(n), pika.BasicProperties(headers={"x-death": list(deaths)} if deaths else None))


def delete(broker, queue):
    with channel_of(broker) as channel:
        channel.queue_delete(queue)


def deaths_with(source, letters):
    source.letters(letters)
    return source.call("GET", "/queues/orders")["objectives"]["dead_last_hour"]


def await_state(source, state):
    eventually(lambda: source.status()["state"] == state)


@contextlib.contextmanager
def paused(source):
    source.call("POST", "/sources/orders/pause")
    yield
    source.call("POST", "/sources/orders/resume")


def test_the_backlog_after_a_copying_trial_is_old(line, broker, source):
    park(broker, "dead.a", 20)
    assert source.add(copy=True)["topics"] == [{"name": "dead.a", "live": False, "records": None}]
    await_catch_up(line.server)
    source.add()
    assert deaths_with(source, 20) == 0
    park(broker, "dead.a", 1)
    assert deaths_with(source, 21) == 1


def test_the_backlog_beyond_a_max_is_old(line, broker, source):
    park(broker, "dead.a", 0)
    source.add(max=2)
    await_catch_up(line.server)
    park(broker, "dead.a", 5)
    assert deaths_with(source, 2) == 2
    source.add()
    assert deaths_with(source, 5) == 2


def test_deaths_count_after_a_change_of_the_user(line, broker, source):
    park(broker, "dead.a", 0)
    source.add()
    await_catch_up(line.server)
    with paused(source):
        source.add(url=source.definition["url"].replace("://", "://guest@"))
        park(broker, "dead.a", 2)
        park(broker, "dead.new", 3)
    assert deaths_with(source, 5) == 5


def test_in_a_queue_that_appears_only_letters_from_before_its_absence_are_old(line, broker, source):
    source.add()
    await_catch_up(line.server)
    with paused(source):
        line.server.stop()
        park(broker, "dead.old", 8, death(-DAY))
        park(broker, "dead.new", 1, death(600))
        park(broker, "dead.new", 2, death(-DAY, count=3))
        park(broker, "dead.new", 4)
        Timeline(line.server.start()).wait(1800)
    assert deaths_with(source, 15) == 7
    assert sorted(m["died_at"] for m in source.letters(15)) == [at(-DAY)] * 8 + [at(600)] + [at(1800)] * 6


def test_the_times_of_a_retry_loop_date_only_a_backlog(broker, source):
    loop = death(-DAY + 10, 3, "expired", "wait"), death(-DAY, 3)
    park(broker, "dead.a", 2, *loop)
    source.add()
    assert deaths_with(source, 2) == 0
    park(broker, "dead.a", 1, *loop)
    assert deaths_with(source, 3) == 1
    assert [m["died_at"] for m in source.letters(3)] == [at(-DAY + 10)] * 2 + [at(0)]


@pytest.mark.parametrize("limit", [{}, {"copy": True}, {"max": 100}], ids=str)
def test_a_lost_queue_pages_once_and_recovers(line, broker, source, endpoint, limit):
    def reports():
        line.await_delivery()
        return [(body["problem"], body["state"]) for body in bodies(endpoint)]
    park(broker, "dead.a", 0)
    park(broker, "dead.b", 0)
    source.add(dead=["dead.a", "dead.b"], **limit)
    await_catch_up(line.server)
    delete(broker, "dead.a")
    await_state(source, "failing")
    line.wait(0, 300)
    assert reports() == [("source", "failing")]
    line.restart()
    source.add("?probe=false", dead=["dead.a", "dead.b"], observe_seconds=60, **limit)
    park(broker, "dead.b", 1)
    source.letters(1)
    await_state(source, "failing")
    line.wait(60, 3600)
    assert reports() == [("source", "failing")]
    assert "the dead-letter queue dead.a can no longer be read" in bodies(endpoint)[0]["summary"]
    park(broker, "dead.a", 0)
    await_state(source, "running")
    line.wait(0, 60)
    assert reports() == [("source", "failing"), ("source", "healthy")]


def test_a_queue_that_was_never_read_is_only_a_warning(source):
    source.add(dead=["dead.a"])
    eventually(lambda: "NOT_FOUND" in str(source.status()["warning"]))
    assert source.status()["state"] == "running"


def test_a_lost_queue_of_a_pattern_is_forgotten_only_on_request(line, broker, source):
    park(broker, "dead.a", 0)
    source.add()
    await_catch_up(line.server)
    delete(broker, "dead.a")
    line.restart()
    source.add(observe_seconds=60)
    await_state(source, "failing")
    assert "unchanged, with --replace" in source.status()["error"]
    source.add(observe_seconds=60)
    await_state(source, "running")
    line.restart()
    eventually(lambda: source.status()["warning"])
    assert source.status()["state"] == "running"
