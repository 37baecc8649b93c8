"""A time to live and a size quota limit what a job sends."""
import pytest

from lib.collector import numbered
from lib.observe import eventually
from lib.servicebus import message
from lib.servicebus_broker import DEAD, Relay

QUOTA = 1024 * 1024


@pytest.fixture
def admin(broker):
    """A relay in front of the administration API."""
    with Relay(broker.server.port) as relay:
        broker.options["admin-url"] = f"http://127.0.0.1:{relay.server_address[1]}"
        yield relay


def count_requests(admin):
    return sum(stream.count(b"GET /") for stream in admin.streams)


def await_obstacle(nixie, job, text):
    nixie.wait_for_job(job, lambda job: text in str(job["waiting_for"]))


def collect_short_lived(nixie, broker, owner):
    """Returns the entity that the twelve letters go to. It takes five at first."""
    entity = broker.subscribe(broker.work + "-events", "billing", lease_seconds=60) if owner == "subscription" else broker.work
    if owner == "letter":
        broker.dead_letter(entity, *(message(body.encode(), ttl=600) for body in numbered(12)))
    else:
        broker.put(entity + DEAD, numbered(12))
    nixie.collect(12, dead=[entity])
    if owner == "forwarding":
        entity = broker.declare(broker.work + "-final")
        broker.declare(broker.work, forward_to=entity)
    if owner != "letter":
        broker.declare(entity, lease_seconds=60, ttl_seconds=600)
    return entity


@pytest.mark.parametrize("owner", ["queue", "subscription", "forwarding", "letter"])
def test_under_a_time_to_live_letters_follow_as_the_consumer_takes_them(nixie, broker, admin, owner):
    entity = collect_short_lived(nixie, broker, owner)
    assert f"expire in {entity} after 600 seconds, so letters are sent only" in str(nixie.plan_findings())
    await_obstacle(nixie, nixie.redrive(), "can expire")
    assert broker.depth(entity) == 5
    assert len(broker.take(entity, 12)) == 12


def test_without_the_settings_the_plan_warns_and_all_letters_are_sent(nixie, broker):
    collect_short_lived(nixie, broker, "letter")
    assert "after 600 seconds, and Nixie needs the administration API" in nixie.warnings()
    nixie.redrive()
    eventually(lambda: broker.depth(broker.work) == 12)


def test_an_outage_of_the_administration_api_does_not_lift_the_limit(nixie, broker, admin):
    collect_short_lived(nixie, broker, "queue")
    job = nixie.redrive()
    await_obstacle(nixie, job, "can expire")
    admin.to_broker = lambda data: None
    assert "cannot be counted" in nixie.await_retries() and broker.depth(broker.work) == 5
    admin.to_broker = lambda data: data
    assert len(broker.take(broker.work, 12)) == 12


def test_half_of_the_quota_is_left_for_live_messages(nixie, broker, admin):
    bodies = numbered(9, QUOTA // 10)
    broker.put(broker.dlq, bodies)
    nixie.collect(9)
    eventually(lambda: broker.depth(broker.dlq) == 0)
    broker.declare(broker.work, {"max_size_mib": 1}, lease_seconds=60)
    await_obstacle(nixie, nixie.redrive(), "kept for live messages")
    assert 0 < broker.depth(broker.work) <= 5
    assert sorted(broker.take(broker.work, 9)) == bodies


@pytest.mark.parametrize("ballast", ["dead letters", "small messages"])
def test_other_contents_do_not_block_a_letter_that_fits(nixie, broker, admin, ballast):
    broker.declare(broker.work, {"max_size_mib": 1}, lease_seconds=60)
    broker.put(broker.dlq, numbered(2, QUOTA // 20))
    nixie.collect(2, max=2)
    if ballast == "dead letters":
        broker.put(broker.dlq, numbered(6, QUOTA // 10))
    else:
        broker.put(broker.work, numbered(100))
    nixie.redrive()
    nixie.wait(sent=2)


def test_one_reading_serves_many_rounds(nixie, broker, admin):
    broker.dead_letter(broker.work, *(message(body.encode(), group_id="one") for body in numbered(100)))  # one of a session per round
    nixie.collect(100)
    before = count_requests(admin)
    nixie.redrive(without_evidence=True)
    nixie.wait(sent=100)
    assert count_requests(admin) - before < 25
