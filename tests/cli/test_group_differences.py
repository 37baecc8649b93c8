"""`nixie group` compares a cause's dead letters with succeeded messages."""
import json


def settle(queue, countries, **outcome):
    queue.batch([{"payload": json.dumps({"price": 19.9, "country": country})} for country in countries])
    queue.settle([{"id": m["id"], **outcome} for m in queue.claim_many(len(countries))])


def test_the_page_says_what_differs(cli, live_client):
    queue = live_client.queue(cli.queue)
    settle(queue, ["BR"] * 10, action="fail", permanent=True)
    key = queue.groups()[0]["key"]
    assert "The queue holds no succeeded messages to compare with." in cli.table("group", key)
    settle(queue, ["BR"], action="succeed")
    assert "No significant difference between 10 dead letters and 1 succeeded message." in cli.table("group", key)
    settle(queue, ["DE"] * 299, action="succeed")
    assert ("Differences between 10 dead letters and 300 succeeded messages:\n"
            '  payload.country is "BR" in 100% of these letters and <1% of succeeded messages\n') in "\n".join(cli.table("group", key))
    [group] = cli.ok("group", key)
    assert [d["filter"] for d in group["comparison"]["differences"]] == ['payload.country:"BR"']
