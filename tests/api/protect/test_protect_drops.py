"""With `protect`, a queue that drops expired or surplus messages keeps those that have failed or were held back."""
import pika
import pytest

from lib.crew import Crew
from lib.guards import World, fill

TTL = 120
SLOW_RETRY = {"kind": "fixed", "base_seconds": 10 * TTL, "jitter": "none"}


def amqp(**arguments):
    return {"protocols": {"amqp": {"arguments": {name.replace("_", "-"): value for name, value in arguments.items()}}}}


EXPIRING = {
    "queue ttl": (amqp(x_message_ttl=TTL * 1000), {}),
    "message ttl": (amqp(), {"ttl_seconds": TTL}),
    "service bus": ({"ttl_seconds": TTL, "protocols": {"servicebus": {}}}, {}),
}
ANY_TTL = EXPIRING["service bus"][0]


def outcome(queue):
    """The numbers of dead letters and of dropped messages."""
    info = queue.info()
    return info["counts"]["dead"], sum(info.get("dropped_total", {}).values())


def slow_the_worker(world, queue, **options):
    fill(queue, 200, **options)
    crew = Crew(world, queue, "a", succeeds=lambda *_: False)
    crew.work(35)
    crew.rest(0)
    info = queue.info()
    assert info["slowdown"] and info["counts"]["ready"] > 100
    return crew


@pytest.mark.parametrize("protect, expected", [(True, (1, 1)), (False, (0, 2))])
@pytest.mark.parametrize("kind", EXPIRING)
def test_a_failed_message_is_kept_with_its_error_and_an_untried_one_is_dropped(world, kind, protect, expected):
    policy, options = EXPIRING[kind]
    queue = world.queue(protect=protect, backoff=SLOW_RETRY, **policy)
    fill(queue, 2, **options)
    queue.fail(queue.claim(), error_class="KeyError", error="rate")
    world.wait(TTL)
    assert outcome(queue) == expected
    assert [(g["error_class"], g["count"]) for g in queue.groups()] == [("KeyError", 1)] * protect


@pytest.mark.parametrize("kind", EXPIRING)
def test_messages_that_a_slowed_worker_never_gets_are_kept(world, kind):
    policy, options = EXPIRING[kind]
    queue = world.queue(protect=True, **policy)
    slow_the_worker(world, queue, **options)
    world.wait(TTL)
    assert outcome(queue) == (200, 0)
    assert queue.info()["dead_by_reason"] == {"expired": 200}


def test_the_backlog_of_an_outage_is_kept_after_its_end_and_later_messages_are_not(world):
    queue = world.queue(protect=True, **ANY_TTL)
    crew = slow_the_worker(world, queue)
    crew.succeeds = lambda *_: True
    crew.work(30)
    crew.rest(5)
    info = queue.info()
    assert "slowdown" not in info and info["counts"]["ready"] > 100
    fill(queue, 7)
    world.wait(TTL)
    assert outcome(queue) == (info["counts"]["pending"], 7)


@pytest.mark.parametrize("kill", [True, False], ids=["crash", "stop"])
def test_a_restart_in_an_outage_drops_nothing(world, kill):
    queue = world.queue(protect=True, **ANY_TTL)
    slow_the_worker(world, queue)
    world.client.close()
    world.server.restart(kill=kill)
    assert "slowdown" not in queue.info()
    world.wait(10)
    fill(queue, 7)
    world.wait(TTL)
    assert outcome(queue) == (200, 7)


@pytest.mark.parametrize("overflow", ["drop-head", "reject-publish"])
def test_a_slowed_worker_keeps_a_queue_below_its_length_limit(start, overflow):
    world = World(start("--default.protect=true", "--durability", "none", amqp="127.0.0.1:0"))
    queue = world.queue(retry_rejected=True, **amqp(x_max_length=10, x_overflow=overflow))
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", world.server.amqp_port)) as connection:
        channel, tags, done = connection.channel(), [], set()
        channel.basic_qos(prefetch_count=10)
        channel.basic_consume(queue.name, lambda _channel, method, _properties, body: tags.append((method.delivery_tag, body)))
        for second in range(400):
            world.wait(1)
            for n in range(3 if second < 100 else 0):
                channel.basic_publish("", queue.name, f"{second}-{n}")
            channel.queue_declare(queue.name, passive=True)
            assert "slowdown" in queue.info() or not 30 < second < 100
            channel.queue_declare(queue.name, passive=True)
            connection.process_data_events(0)
            while tags:
                tag, body = tags.pop()
                if second < 100:
                    channel.basic_nack(tag, requeue=False)
                else:
                    channel.basic_ack(tag)
                    done.add(body)
    assert len(done) == 300 and outcome(queue) == (0, 0)


def test_a_burst_at_the_length_limit_drops_nothing_in_an_outage(world):
    queue = world.queue(protect=True, **amqp(x_max_length=400))
    slow_the_worker(world, queue)
    fill(queue, 500)
    dead, dropped = outcome(queue)
    assert dead >= 200 and dropped == 0


def test_a_length_limit_drops_messages_without_an_outage(world):
    queue = world.queue(protect=True, **amqp(x_max_length=3))
    fill(queue, 5)
    assert outcome(queue) == (0, 2) and queue.info()["dropped_total"] == {"expired": 0, "max_length": 2}


def test_messages_behind_the_retry_of_their_key_are_kept(world):
    queue = world.queue(protect=True, order="block", backoff=SLOW_RETRY, **ANY_TTL)
    fill(queue, 3, key="customer")
    queue.fail(queue.claim())
    world.wait(2)
    queue.info()
    world.wait(TTL)
    assert outcome(queue) == (3, 0)


def test_a_retry_without_a_wait_holds_back_no_other_key(world):
    queue = world.queue(protect=True, order="block", lease_seconds=60, backoff={"kind": "fixed", "base_seconds": 0}, **ANY_TTL)
    fill(queue, 2, key="live")
    queue.fail(queue.claim())
    retry = queue.claim()
    fill(queue, 3, key="departed")
    world.wait(2)
    assert retry["key"] == "live" and queue.info()["retrying"] == 1
    queue.succeed(retry)
    world.wait(TTL)
    assert outcome(queue) == (0, 4)


def test_a_paused_queue_keeps_its_messages(world):
    queue = world.queue(protect=True, **ANY_TTL)
    queue.pause()
    fill(queue, 3)
    world.wait(TTL)
    assert outcome(queue) == (3, 0)


def test_a_dead_letter_exchange_gets_the_expired_message(world):
    target = world.queue(lease_seconds=30)
    queue = world.queue(protect=True, backoff=SLOW_RETRY,
                        **amqp(x_message_ttl=TTL * 1000, x_dead_letter_exchange="", x_dead_letter_routing_key=target.name))
    fill(queue, 1)
    queue.fail(queue.claim())
    world.wait(TTL)
    assert outcome(queue) == (0, 0) and target.counts()["pending"] == 1


@pytest.mark.parametrize("leads_back, reason", [(True, "rejected"), (False, "expired")], ids=["retry loop", "parking lot"])
def test_only_a_retry_loop_gets_an_expired_retry_as_rejected(start, leads_back, reason):
    def expiring_to(target):
        return {"x-message-ttl": TTL * 1000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": target}

    world = World(start("--default.protect=true", amqp="127.0.0.1:0"))
    world.client.get("/queues")
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", world.server.amqp_port)) as connection:
        channel = connection.channel()
        for name, arguments in {"work": expiring_to("next"), "next": expiring_to("work" if leads_back else "lot"), "lot": {}}.items():
            channel.queue_declare(name, durable=True, arguments=arguments)
        queue = world.queue("work")
        world.client.patch(queue.path, {"retry_rejected": True, "backoff": SLOW_RETRY})
        fill(queue, 1)
        channel.basic_reject(channel.basic_get("work")[0].delivery_tag, requeue=False)
        assert channel.queue_declare("next", passive=True).method.message_count == 0
        world.wait(TTL)
        queue.info()
        assert [death["reason"] for death in channel.basic_get("next")[1].headers["x-death"]] == [reason]


def test_a_letter_expires_in_its_dead_letter_queue_although_it_has_failed_there(world):
    target = world.queue(protect=True, backoff=SLOW_RETRY, **amqp(x_message_ttl=TTL * 1000))
    source = world.queue(dead_target={"queue": target.name})
    fill(source, 1)
    source.fail(source.claim(), permanent=True)
    target.fail(target.claim())
    world.wait(TTL)
    assert outcome(target) == (0, 1)


def test_a_kept_message_can_be_redriven(world):
    queue = world.queue(protect=True, backoff=SLOW_RETRY, **ANY_TTL)
    fill(queue, 1)
    message = queue.claim()
    queue.fail(message)
    world.wait(TTL)
    queue.replay(message)
    queue.succeed(queue.claim())
    assert outcome(queue) == (0, 0) and queue.counts()["succeeded"] == 1


def test_a_long_backoff_does_not_let_a_kept_attempt_expire(world):
    queue = world.queue(protect=True, ttl_seconds=60, backoff={"kind": "fixed", "base_seconds": 100})
    queue.enqueue()
    assert queue.fail(queue.claim(), error_class="Timeout")["retry_count"] == 0
    world.wait(59)
    assert queue.claim()["attempt"] == 2
