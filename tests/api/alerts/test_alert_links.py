"""An alert about one cause links to that cause."""
from lib.alert_receiver import alert, kill, receiver, told  # noqa: F401
from lib.client import T0, Client, at


def test_a_new_cause_is_linked(start, receiver):  # noqa: F811
    client = Client(start("--alerts-private", "--desk-url", "https://nixie.example.com"), now=T0)
    queue = client.queue("q")
    queue.put(alerts=[alert(receiver, "new_group")])
    kill(queue)
    client.get("/queues", now=at(60))
    body = told(receiver, 1)
    assert body["link"] == body["causes"][0]["link"]
