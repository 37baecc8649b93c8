"""The console says why a protected queue holds work back."""
from lib.crew import Crew
from lib.guards import World


def test_a_slowed_worker_is_named(browser, serve):
    world = World(serve(test_clock=True).server)
    queue = world.queue(protect=True)
    Crew(world, queue, "web-1", "web-3", slots=4, succeeds=lambda worker, _: worker != "web-3").work(35, *["good"] * 6)
    browser.run("protect.slowedWorker", world.client, queue=queue.name, summary=queue.info()["slowdown"]["summary"])
    world.close()
