"""RabbitMQ's x-death keeps the time of the first round of a retry loop."""
from lib.client import FORM
from lib.observe import eventually


def test_a_death_in_the_third_round_is_dated_by_its_collection_unless_it_is_in_the_backlog(nixie, broker):
    wait = broker.declare(broker.work + "-wait", broker.work + "-loop", message_ttl=1100)
    loop = broker.declare(broker.work + "-loop", wait)

    def park_after_three_rounds():
        """Returns the latest time in x-death."""
        broker.put(loop, ["a"])
        for _ in range(3):
            broker.fail(1, loop)
        (method, properties, body), = broker.receive(loop, 1)
        broker.channel.basic_ack(method.delivery_tag)
        broker.put(broker.dlq, [body], headers=properties.headers)
        assert [death["count"] for death in properties.headers["x-death"]] == [3, 3]
        return max(death["time"] for death in properties.headers["x-death"]).strftime(FORM)

    old_time = park_after_three_rounds()
    eventually(lambda: broker.depth(broker.dlq) == 1)
    nixie.collect(1)
    new_time = park_after_three_rounds()
    nixie.wait(collected=2)
    old, new = nixie.letters()
    assert old["died_at"] == old_time and new["died_at"] > new_time
