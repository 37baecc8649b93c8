"""A source that fails is a problem of the server, and its letters count once it has caught up. A second server is the broker."""
import datetime
import json

import pika
import pytest

from lib.alerting import Timeline, bodies, default_objectives, server_pager
from lib.client import FORM, Client, at
from lib.http_proxy import reserved_port
from lib.observe import eventually
from lib.source_client import SourceClient
from lib.storage import SMALL
from lib.webhooks import Endpoint


@pytest.fixture
def endpoint():
    with Endpoint(200) as mock:
        yield mock


@pytest.fixture
def broker(start):
    with reserved_port() as port:
        yield start(amqp=f"127.0.0.1:{port}", test_clock=False)


def park(broker, count, headers=None):
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", broker.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("dead", durable=True)
        for n in range(count):
            channel.basic_publish("", "dead", str(n), pika.BasicProperties(headers=headers))


def add_source(line, broker):
    source = SourceClient(line.server, url=f"amqp://127.0.0.1:{broker.amqp_port}", dead=["dead"])
    source.add()
    return source


def await_state(source, state):
    eventually(lambda: source.status()["state"] == state)


def reports(line, endpoint):
    line.await_delivery()
    return [(body["problem"], body["subject"], body["state"]) for body in bodies(endpoint)]


def test_a_source_pages_after_five_minutes_of_failure_and_recovers(start, broker, endpoint):
    park(broker, 0)
    line = Timeline(start(*server_pager(endpoint)))
    source = add_source(line, broker)
    broker.kill()
    await_state(source, "failing")
    line.wait(0, 299)
    assert reports(line, endpoint) == []
    line.wait(1)
    assert reports(line, endpoint) == [("source", "orders", "failing")]
    assert ": orders: the source is failing: " in bodies(endpoint)[0]["summary"]
    line.restart()
    line.wait(60, 60)
    assert reports(line, endpoint) == [("source", "orders", "failing")]
    broker.start()
    await_state(source, "running")
    line.wait(0, 60)
    assert reports(line, endpoint)[1:] == [("source", "orders", "healthy")]


@pytest.mark.parametrize("form", ["json", "pagerduty"])
def test_sources_that_fail_together_share_a_page_and_a_later_one_has_its_own(start, broker, endpoint, form):
    park(broker, 0)
    line = Timeline(start(*server_pager(endpoint, form)))
    client = SourceClient(line.server)
    broker.kill()

    def add_failing(name):
        definition = {"url": f"amqp://127.0.0.1:{broker.amqp_port}", "dead": [name]}
        client.call("PUT", f"/sources/{name}?probe=false", definition)
        eventually(lambda: client.call("GET", f"/sources/{name}")["status"]["state"] == "failing")
        return name

    def summaries():
        line.await_delivery()
        return [json.loads(m["payload"])["summary"] for m in line.alerts()]
    together = [add_failing("a"), add_failing("b")]
    line.wait(0, 100)
    together.append(add_failing("c"))
    line.wait(0, 200, 200)
    [page] = summaries()
    assert ": b (and a, c): the source is failing" in page or ": a (and b, c): the source is failing" in page
    line.restart()
    add_failing("d")
    line.wait(0, 300)
    assert len(summaries()) == 2
    for name, count in zip(together, (2, 2, 3), strict=True):
        assert line.client.delete(f"/sources/{name}").status < 300
        line.wait(0, 60)
        assert len(summaries()) == count
    if form == "pagerduty":
        first, later, resolution = (body["dedup_key"] for body in bodies(endpoint))
        assert first == resolution != later
    else:
        assert [body["state"] for body in bodies(endpoint)] == ["failing", "failing", "healthy"]


@pytest.mark.parametrize("is_dated", [False, True])
def test_letters_count_after_the_first_catch_up_whatever_their_age(start, broker, is_dated):
    death = {"queue": "orders", "reason": "rejected", "count": 1, "time": datetime.datetime.strptime(at(-3600), FORM), "exchange": "",
             "routing-keys": ["orders"]}
    headers = {"x-death": [death]} if is_dated else None

    def health_with(count):
        source.letters(count)
        line.wait(1, 60)
        return line.client.get("/queues/orders").json["health"]["state"]
    park(broker, 20, headers)
    line = Timeline(start(*SMALL))
    source = add_source(line, broker)
    assert health_with(20) == "healthy"
    eventually(lambda: any(b"caught_up" in file.read_bytes() for file in line.server.data.glob("segment-*")))
    source.call("POST", "/sources/orders/pause")  # until a request has set the test clock, which is 0 after a start
    line.server.stop()
    park(broker, 20, headers)
    line = Timeline(line.server.start())
    source.call("POST", "/sources/orders/resume")
    assert health_with(40) == "failing"


def test_a_share_means_deaths_per_hour_for_collected_letters(start, broker, endpoint):
    park(broker, 0)
    line = Timeline(start(*SMALL, "--pager", f"json:{endpoint.url}", *default_objectives(dead_share=0.05, success_seconds=60)))
    source = add_source(line, broker)
    eventually(lambda: any(b"caught_up" in file.read_bytes() for file in line.server.data.glob("segment-*")))
    for total in range(5, 20, 5):
        park(broker, 5)
        source.letters(total)
        line.wait(60, 5 * 3600)
    assert line.alerts() == []
    park(broker, 12)
    source.letters(27)
    line.wait(60, 29 * 60)
    assert line.client.get("/queues/orders").json["objectives"]["missed"] == ["dead_per_hour"]
    line.wait(60)
    [incident] = line.client.get("/queues/orders").json["health"]["incidents"]
    line.client.change_group(incident["cause"], state="resolved")
    line.wait(2)
    line.await_delivery()
    page, recovery = (body["summary"] for body in bodies(endpoint))
    assert "orders: 12 messages have died (objective: 1 per hour). Next: " in page and recovery.endswith("; 27 dead letters remain")


@pytest.mark.parametrize("is_collected_again", [False, True])
def test_an_unverified_redrive_keeps_its_incident_for_a_day(start, broker, endpoint, is_collected_again):
    failure = {"topic_poisoned": "orders", "reason_poisoned": "no rate"}
    Client(broker).queue("orders").put()
    park(broker, 0)
    line = Timeline(start(*SMALL, "--pager", f"json:{endpoint.url}", *default_objectives(dead_share=0)))
    source = SourceClient(line.server, url=f"amqp://127.0.0.1:{broker.amqp_port}", dead=["dead"], allow=["orders"])
    source.add()
    eventually(lambda: any(b"caught_up" in file.read_bytes() for file in line.server.data.glob("segment-*")))
    park(broker, 1, failure)
    source.letters(1)
    line.wait(60)
    source.redrive(observe_seconds=1)
    eventually(lambda: line.client.get("/redrives/1").json["unverified"] == 1)
    line.wait(60)
    assert len(line.alerts()) == 1
    if is_collected_again:
        resent = Client(broker).queue("orders").claim()
        park(broker, 1, {**resent["headers"], **failure})
        source.letters(1)
    line.await_delivery()
    line.wait(23 * 3600)
    assert line.client.get("/queues/orders").json["health"]["state"] == "failing"
    line.wait(3600, 60)
    line.await_delivery()
    assert [body["state"] for body in bodies(endpoint)] == ["failing"] + ["healthy"] * (not is_collected_again)


def test_a_page_names_the_handler_but_not_the_value_of_a_split(start, broker, endpoint):
    park(broker, 0)
    line = Timeline(start(*SMALL, "--pager", f"json:{endpoint.url}", *default_objectives(dead_share=0)))
    source = SourceClient(line.server, url=f"amqp://127.0.0.1:{broker.amqp_port}", dead=["dead"], allow=["orders"])
    source.add()
    eventually(lambda: any(b"caught_up" in file.read_bytes() for file in line.server.data.glob("segment-*")))
    park(broker, 1, {"topic_poisoned": "orders", "reason_poisoned": "no rate", "handler_poisoned": "billing", "customer": "alice"})
    source.letters(1)
    [cause] = line.client.get("/groups").json["groups"]
    assert line.client.patch(f"/groups/{cause['key']}", {"split_by": "header.customer"}).status == 200
    eventually(lambda: "alice" in str(line.client.get("/groups").json))
    line.wait(60)
    line.await_delivery()
    [page] = bodies(endpoint)
    title = "[header.customer=<s>] [header.handler_poisoned=billing] no rate"
    assert page["summary"].startswith(title) and page["causes"][0]["title"] == title


def test_an_old_backlog_is_unattended_from_its_collection_and_pages_once(start, broker, endpoint):
    death = {"queue": "orders", "reason": "rejected", "count": 1, "time": datetime.datetime.strptime(at(-3 * 86400), FORM), "exchange": "",
             "routing-keys": ["orders"]}
    park(broker, 20, {"x-death": [death]})
    line = Timeline(start(*SMALL, "--pager", f"json:{endpoint.url}"))
    add_source(line, broker).letters(20)
    line.wait(60, 86400 - 120)
    assert line.alerts() == []
    line.wait(120, 5 * 86400)
    line.await_delivery()
    [page] = bodies(endpoint)
    assert page["summary"].startswith("rejected in orders - orders: 20 dead letters are unattended") and "until this burst ends" in page["summary"]
