"""The features of the matrix. Each function is a scenario for one Cell, and its docstring appears in the manual."""
import collections
import decimal
import json
import os

from matrix.adapters import ADAPTERS, CONSUMERS, Http, Unsupported
from matrix.places import PLACES

Feature = collections.namedtuple("Feature", "title scenario produces consumes converts")
FEATURES = []

HEADERS = {"text": "grüß", "digits": "7", "count": 7, "large": 2**53 + 1, "bytes": b"\0\xff"}
NESTED = {"null": None, "empty": "", "flag": True, "list": [1, "a", b"\xff"], "table": {"base64": "AP8="}}
PRICE = {"price": decimal.Decimal("1.25")}


def feature(title, produces=None, consumes=None, converts=False):
    """`produces` and `consumes` name the capability that the scenario needs from each adapter.

    `converts`: the scenario compares headers or properties. These are stored in the producer's form and converted for the consumer, so
    each pair of protocols can differ. Other scenarios depend only on the engine's own fields, such as the key and the delivery count.
    """
    def register(scenario):
        FEATURES.append(Feature(title, scenario, produces, consumes, converts))
        return scenario
    return register


def supports(capabilities, name):
    return name is None or not isinstance(capabilities[name], Unsupported)


def is_tested(feature, producer, consumer, place):
    """Each protocol meets itself in every place, and HTTP in the default place. NIXIE_MATRIX=full tests every pair in every place.

    If the feature converts metadata, each pair meets in the default place and in one other, which rotates.
    """
    if not (supports(producer.produces, feature.produces) and supports(consumer.consumes, feature.consumes)):
        return False
    if place.only_for is not None:
        return producer is consumer is place.only_for and feature.title not in place.excluded
    own_producer = consumer if consumer in ADAPTERS else Http
    if producer is own_producer or os.environ.get("NIXIE_MATRIX") == "full":
        return True
    if not feature.converts:
        return place is PLACES[0] and Http in (producer, consumer)
    others = [p for p in PLACES[1:] if p.only_for is None]
    return place in (PLACES[0], others[(FEATURES.index(feature) + CONSUMERS.index(producer) + CONSUMERS.index(consumer)) % len(others)])


def properties_for(c):
    return {"message_id": f"order-of-{c.queue}", "correlation_id": "request 7", "content_type": "text/plain"}


def send_full_message(c):
    """Sends a message with everything that the producer can express."""
    can = c.producer.produces
    options = {name: value for name, value in {"key": "k", "priority": 5, "ttl": 86400}.items() if supports(can, name)}
    c.send("full", headers=HEADERS | PRICE | (NESTED if supports(can, "nested") else {}), properties=properties_for(c), **options)


def payloads(letters):
    return [letter["payload"] for letter in letters]


@feature("Priority", produces="priority")
def priority(c):
    """A message with a higher priority is delivered first"""
    c.send("low")
    c.send("high", priority=9)
    assert c.drain() == ["high", "low"]


@feature("Ordering key", produces="key")
def key(c):
    """A key has one message in flight at a time, also after a redrive"""
    c.configure(order="block")
    c.send("a1", "a2", "a3", key="a")
    assert c.fail_to_limit().body == "a1"
    in_flight = c.receive()
    c.send("b1", key="b")
    c.run_job("/redrives")
    assert (in_flight.body, c.drain()) == ("a2", ["b1"])
    c.worker.ack(c.queue, in_flight)
    assert c.drain() == ["a1", "a3"]


@feature("Delay", produces="delay")
def delay(c):
    """A message is not delivered until its delay has elapsed"""
    c.send("later", delay=10)
    c.node.advance(9)
    assert c.drain() == []
    c.node.advance(1)
    assert c.drain() == ["later"]


def check_expiry(c, **options):
    c.send("in time", "too late", **options)
    c.node.advance(59)
    assert c.consume().body == "in time"
    c.node.advance(2)
    assert c.drain() == []
    assert payloads(c.letters("reason:expired")) == ["too late"]


@feature("Message TTL", produces="ttl")
def message_ttl(c):
    """A message is dead-lettered when its own time to live elapses"""
    check_expiry(c, ttl=60)


@feature("Queue TTL")
def queue_ttl(c):
    """A message is dead-lettered when the queue's time to live elapses"""
    c.configure(ttl_seconds=60)
    check_expiry(c)


@feature("Text headers", converts=True)
def text_headers(c):
    """Headers with text values arrive unchanged"""
    headers = {"text": "grüß", "json": '{"a": "\\n"}'}
    c.send("x", headers=headers)
    assert c.consume().headers == headers


@feature("Header types", produces="headers", consumes="headers", converts=True)
def header_types(c):
    """Strings, integers and bytes keep their type and value, and decimals keep their digits"""
    c.send("x", headers=HEADERS | PRICE)
    received = c.consume().headers
    assert {name: received[name] for name in HEADERS} == HEADERS
    assert str(received["price"]) == "1.25"


@feature("Structured headers", produces="nested", consumes="nested", converts=True)
def structured_headers(c):
    """Tables, arrays, booleans, nulls and empty values arrive unchanged and in order"""
    c.send("x", headers=NESTED)
    assert list(c.consume().headers.items()) == list(NESTED.items())


@feature("Standard properties", produces="properties", consumes="properties", converts=True)
def properties(c):
    """The message id, correlation id and content type reach the consumer, filters and `nixie show`"""
    sent = properties_for(c)
    c.send("wanted", properties=sent)
    assert c.exhaust().properties == sent
    c.send("other")
    assert c.exhaust().properties == {}
    for name, value in sent.items():
        assert payloads(c.letters(f'{name}:"{value}"')) == ["wanted"]
    assert json.loads(c.node.cli("show", c.queue, sent["message_id"]))["message"]["payload"] == "wanted"


@feature("Delivery limit", consumes="failure")
def delivery_limit(c):
    """A message that reaches the limit becomes a dead letter of its source queue"""
    c.send("poison")
    c.exhaust()
    assert payloads(c.letters()) == ["poison"]
    assert c.drain(c.storage) == ([] if c.storage == c.queue else ["poison"])


@feature("Circuit breaker", consumes="error")
def breaker(c):
    """Failures stop delivery, failed probes use no attempts, and a successful probe resumes delivery"""
    c.configure(breaker={"min_outcomes": 1, "open_seconds": 30})
    c.send("healthy")
    c.worker.report_error(c.queue, c.receive())
    for _ in range(3):
        assert c.drain() == []
        c.node.advance(30)
        c.worker.fail(c.queue, c.receive())
    c.node.advance(30)
    assert c.drain() == ["healthy"]
    assert c.info()["breaker"]["state"] == "closed"


@feature("Parking", produces="key")
def park(c):
    """With `"order": "park"`, a key waits until its dead letter is redriven"""
    c.configure(order="park")
    c.send("a1", "a2", key="a")
    c.exhaust()
    c.send("b1", key="b")
    assert c.drain() == ["b1"]
    c.run_job("/redrives")
    assert c.drain() == ["a1", "a2"]


@feature("Edit", converts=True)
def edit(c):
    """Only the edited copy is delivered, with the original's other headers and properties"""
    send_full_message(c)
    original = c.exhaust()
    [letter] = c.letters()
    c.node.call("POST", f"/queues/{c.queue}/messages/{letter['id']}/edit",
                {"payload": "fixed", "headers": letter["headers"] | {"count": 8}})
    copy = c.consume()
    assert (copy.body, copy.headers, copy.properties) == ("fixed", original.headers | {"count": 8}, original.properties)
    assert c.drain() == c.drain(c.storage) == []


@feature("Redrive", converts=True)
def redrive(c):
    """The message returns to its source queue unchanged, with a new set of attempts"""
    send_full_message(c)
    original = c.exhaust()
    c.run_job("/redrives")
    c.worker.fail(c.queue, c.receive())
    assert c.consume().native == original.native
    assert c.letters() == c.drain() == c.drain(c.storage) == []


@feature("Discard")
def discard(c):
    """A discarded dead letter is no longer listed or delivered"""
    c.send("obsolete")
    c.exhaust()
    assert payloads(c.letters()) == ["obsolete"]
    c.run_job("/discards", why="obsolete")
    assert c.letters() == c.drain() == c.drain(c.storage) == []


@feature("Export and import", converts=True)
def export_and_import(c):
    """A dead letter that is imported and redriven on another server is unchanged"""
    send_full_message(c)
    original = c.exhaust()
    exported = c.node.cli("export", c.queue)
    c.switch_server()
    c.create()
    c.node.cli("import", "-", "--yes", stdin=exported)
    c.run_job("/redrives")
    assert c.consume().native == original.native


@feature("Dump and apply")
def dump_and_apply(c):
    """Queues recreated on another server have the same delivery limit and dead-letter route"""
    dumped = c.node.cli("dump", *sorted({c.queue, c.storage}))
    c.switch_server()
    c.node.cli("apply", "-", "--yes", stdin=dumped)
    delivery_limit(c)


@feature("Restart")  # it restores the stored form, whose conversion the redrive covers
def restart(c):
    """Dead letters and the messages parked behind them survive `kill -9` unchanged"""
    c.switch_server()  # its log is shorter
    c.create()
    c.configure(order="park")
    send_full_message(c)
    c.send("parked", key="k")
    original = c.exhaust()
    assert payloads(c.letters()) == ["full"]
    c.node.restart()
    assert c.drain() == []
    c.run_job("/redrives")
    assert c.consume().native == original.native
    assert c.drain() == ["parked"]
