"""Pages of queues and subscriptions come from indexes, which must follow every change."""
import re

from lib.client import Client


def test_management_pages_equal_the_whole_list(start):
    client = Client(start())
    client.put("/api/vhosts/shop", {})

    def check():
        for path in ("/api/queues", "/api/queues/%2F", "/api/queues/shop"):
            whole = client.get(f"{path}?columns=vhost,name").json
            last = max(1, (len(whole) + 1) // 2)
            pages = [client.get(f"{path}?columns=vhost,name&page={n}&page_size=2").json for n in range(1, last + 1)]
            assert [q for page in pages for q in page["items"]] == whole
            assert {(page["total_count"], page["filtered_count"]) for page in pages} == {(len(whole), len(whole))}

    check()
    for name in ("z", "%2F%2Fshop%2Fb", "a", ".dot", "%2F%2Fshop%2Fa", "m"):
        assert client.put(f"/queues/{name}", {}).status == 201
        check()
    client.delete("/queues/a")
    check()


def test_subscription_pages_follow_changes(start):
    client = Client(start())

    def listed(topic, skip=0):
        feed = client.get(f"/{topic}/subscriptions?api-version=2021-05&$skip={skip}").body.decode()
        return re.findall(r"<title[^>]*>(\w+)</title>", feed)[1:]

    for topic, queues in ("events", "cab"), ("other", "d"):
        client.put(f"/topics/{topic}", {})
        for queue in queues:
            client.put(f"/topics/{topic}/subscriptions/{queue}", {"routing_keys": ["x", "y"]})
    assert (listed("events"), listed("other"), listed("events", 2)) == (["a", "b", "c"], ["d"], ["c"])
    client.delete("/queues/b")
    assert listed("events") == ["a", "c"]
    client.put("/topics/events/subscriptions/d", {})
    assert listed("events") == ["a", "c", "d"]
