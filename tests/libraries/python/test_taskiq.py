"""Real Taskiq workers, with and without the broker of docs/workers/hooks.md."""
from lib import python_hooks as hooks
from lib.python_library import SHOP_CAUSE, causes, samples

broker = hooks.broker

SAMPLE = samples("hooks.md#taskiq")[0]
PLAIN = """
broker = AioPikaBroker(os.environ["AMQP_URL"])
bill = broker.register_task(bill.original_func, "bill")
"""
MAIN = """
import asyncio
from taskiq.api import run_receiver_task
from taskiq.kicker import AsyncKicker

async def main():
    broker.is_worker_process = True
    await broker.startup()
    for order in "bad", "good", "good":
        await bill.kiq(order)
    await AsyncKicker("unknown", broker, {}).kiq()
    await run_receiver_task(broker)

asyncio.run(main())
"""


def start_worker(program, broker, source):
    return program(source + MAIN, broker, hooks.packages("libraries/python/taskiq"), AMQP_URL=broker.amqp_url)


def test_failed_tasks_count_as_succeeded_and_the_queue_has_the_notice(program, broker):
    worker = start_worker(program, broker, SAMPLE + PLAIN)

    def info():
        return broker.client.get("/queues/taskiq").json

    worker.until(lambda: "unseen_failures" in info() and info()["counts"]["succeeded"] == 4, info)
    assert info()["unseen_failures"]["reason"] == "taskiq"


def test_the_guides_broker_shows_the_failures_and_has_no_notice(program, broker):
    worker = start_worker(program, broker, SAMPLE)
    tasks, dead = broker.client.queue("taskiq"), broker.client.queue("taskiq.dead_letter")
    worker.until(lambda: len(causes(dead)) == 2 and SHOP_CAUSE in causes(dead) and tasks.counts()["succeeded"] == 2, lambda: causes(dead))
    assert "unseen_failures" not in broker.client.get(tasks.path).json
