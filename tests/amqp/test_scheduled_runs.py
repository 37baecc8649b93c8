"""A schedule follows its run when a consumer or the server replaces the message with a copy."""
import pika
import pytest

from lib.on_call import DIE, FLAGS, HOUR, SUCCEED
from lib.schedules import HOURLY, Scheduled

FAILURE = {"x-exception-message": "no such region", "x-exception-stacktrace": "java.lang.IllegalStateException: no such region",
           "x-original-exchange": "", "x-original-routingKey": "jobs"}


@pytest.fixture
def site(start):
    site = Scheduled(lambda *flags: start(*flags, amqp="127.0.0.1:0"), *FLAGS, schedules=[HOURLY])
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", site.server.amqp_port)) as connection:
        site.channel = connection.channel()
        site.channel.confirm_delivery()
        yield site


def republish(site, queue, headers):
    method, properties, body = site.channel.basic_get("jobs")
    properties.headers |= headers
    site.channel.basic_publish("", queue, body, properties)
    site.channel.basic_ack(method.delivery_tag)
    site.channel.queue_declare("jobs", passive=True)
    return site.view()["last_run"]


def test_a_republished_retry_is_failing(site):
    site.wait(HOUR)
    assert republish(site, "jobs", {"x-retry-count": 1})["outcome"] == "failing" and site.wait(300) == "degraded"
    site.finish(SUCCEED)
    assert site.wait(0) == "healthy"


@pytest.mark.parametrize("has_equal_run", [False, True])
def test_a_parked_run_is_dead_until_its_redrive_succeeds(site, has_equal_run):
    site.client.queue("errors").put(error_queue=True)
    if has_equal_run:
        site.change(objectives={"finish_seconds": "off"})  # the held run would be late
        site.wait(HOUR)
        site.channel.basic_get("jobs")
    site.wait(HOUR)
    run = republish(site, "errors", FAILURE)
    assert run["outcome"] == "dead" and "no such region" in site.reason()
    site.client.queue("errors").replay(run["id"])
    site.finish(SUCCEED)
    assert site.wait(0) == "healthy"


def test_consuming_an_undeclared_parking_queue_is_no_success(site):
    errors = site.client.queue("errors")
    errors.put()
    site.wait(HOUR)
    republish(site, "errors", FAILURE)
    errors.succeed(errors.claim())
    assert site.wait(0) == "degraded"


def test_a_reported_error_with_an_acknowledgement_is_a_death(site):
    site.wait(HOUR)
    method, _, body = site.channel.basic_get("jobs")
    site.client.post("/queues/jobs/errors", {"message_id": site.view()["last_run"]["id"], "error_class": "KeyError", "error": body.decode()})
    site.channel.basic_ack(method.delivery_tag)
    site.channel.queue_declare("jobs", passive=True)
    assert site.wait(20) == "degraded"


def test_a_forwarded_run_ends_in_its_target(site):
    target = site.client.queue("target")
    target.put()
    site.change(forward_to="target")
    site.wait(HOUR)
    assert site.view()["last_run"]["outcome"] == "pending"
    target.fail(target.claim(), permanent=True)
    assert site.wait(0) == "degraded"


def test_deleting_the_queue_ends_its_schedules_although_letters_stay(site):
    site.wait(HOUR)
    site.finish(DIE)
    site.client.change_group(site.queue.groups()[0]["key"], state="resolved")
    site.channel.queue_delete("jobs")
    site.wait(HOUR)
    site.channel.queue_declare("jobs", durable=True)
    assert site.wait(HOUR) == "healthy" and site.claim() == [] and "schedules" not in site.queue.info()["policy"]
