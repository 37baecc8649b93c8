"""Values in places other than the payload: the metadata of large messages, the titles of causes, and the audit log."""
import contextlib
import http.client
import json

import pytest

from lib.access import administrator, grant
from lib.client import Client
from lib.events import read_events
from lib.observe import eventually

NAME, HIDDEN = "Wilhelmina", "[masked]"
MASK = ["payload.name"]
ALERT = {"kind": "new_group", "url": "http://127.0.0.1:9/never-sent"}


def die(queue, name=NAME, error=f"no customer {NAME}", **fields):
    queue.enqueue(json.dumps({"name": name}), **fields)
    return queue.fail(queue.claim(), permanent=True, error_class="Invalid", error=error)


def titles(queue):
    return [group["title"] for group in queue.groups()]


def test_a_payload_too_large_to_read_hides_its_metadata(queue):
    queue.put(mask=MASK)
    properties = {"correlation_id": NAME, "content_type": "application/json"}
    queue.enqueue(json.dumps({"name": NAME, "padding": " " * 300_000}), key=NAME, headers={"who": NAME}, properties=properties)
    claimed = queue.claim()
    letter = queue.fail(claimed, permanent=True)
    assert claimed["headers"] == {"who": NAME}
    assert NAME not in json.dumps(letter) and letter["properties"]["content_type"] == "application/json"
    assert [queue.letters(f"{field}:{NAME}") for field in ("header.who", "key", "correlation_id")] == [[], [], []]


def test_a_url_that_ends_with_a_masked_value_is_one_placeholder(queue):
    queue.put(mask=MASK)
    die(queue, error=f"refused by http://shop/a?name={NAME}")
    assert titles(queue) == ["Invalid: refused by <url>"]


@pytest.mark.parametrize("route", ["dead_target", "dead_letter_topic"])
@pytest.mark.parametrize("group_by, title", [(None, f"Invalid: no customer {HIDDEN}"), ("payload.name", f"payload.name={HIDDEN}")])
def test_the_mask_of_a_dead_letter_queue_covers_titles(client, queue, route, group_by, title):
    dlq = client.queue(f"{queue.name}-dlq")
    dlq.put(mask=MASK)
    client.put(f"/topics/{dlq.name}", {})
    client.put(f"/topics/{dlq.name}/subscriptions/{dlq.name}", {})
    queue.put(group_by=group_by, **{route: {"queue": dlq.name} if route == "dead_target" else dlq.name})
    die(queue)
    assert titles(queue) == titles(dlq) == [title]


def test_a_new_mask_of_a_dead_letter_queue_covers_titles_and_splits(start):
    client = Client(start(test_clock=False))
    queue, dlq = client.queue("q"), client.queue("dlq")
    dlq.put()
    queue.put(dead_target={"queue": "dlq"})
    die(queue)
    dlq.put(mask=MASK)
    assert titles(queue) == titles(dlq) == [f"Invalid: no customer {HIDDEN}"]
    client.change_group(die(queue, "first", "failed")["death"]["group"], split_by="payload.name")
    die(queue, error="failed")
    assert NAME not in json.dumps(client.groups(all="yes"))


def test_a_monitor_sees_titles_without_values(start):
    admin = administrator(start, test_clock=False)
    monitor, reader = grant(admin, "monitor"), grant(admin, "read")
    key = die(admin.queue("q"), error="card 4111 of 'Jane Roe' was declined")["death"]["group"]
    assert reader.group(key)["title"] == "Invalid: card 4111 of 'Jane Roe' was declined"
    assert [monitor.group(key)["title"]] == titles(monitor) == ["Invalid: card <n> of <s> was declined"]
    assert [len(client.groups(f"message:*{word}*")) for client in (reader, monitor) for word in ("Jane", "declined")] == [1, 1, 0, 1]

    admin.change_group(key, split_by="payload.name")
    die(admin.queue("q"), "Ann Lee", "card 4111 of 'Jane Roe' was declined")
    admin.queue("by-name").put(group_by="payload.name")
    die(admin.queue("by-name"), "Ann Lee")
    assert {"payload.name=<s>", "[payload.name=<s>] Invalid: card <n> of <s> was declined"} <= set(titles(monitor))


def test_the_events_of_a_monitor_have_titles_without_values(start):
    admin = administrator(start, "--alerts-private", "--outbound", "off", test_clock=False)
    with contextlib.ExitStack() as stack:
        streams = []
        for role in ("read", "monitor"):
            connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(admin.server.host, admin.server.port, timeout=60)))
            connection.request("GET", "/events", headers={"Authorization": f"Bearer {grant(admin, role).token}"})
            streams.append(connection.getresponse())
        key = die(admin.queue("q"), error="bad 'Jane Roe'")["death"]["group"]
        alert = {"queue": "q", "causes": [{"key": key, "title": admin.group(key)["title"], "count": 1}]}
        admin.queue("nixie.alerts").enqueue(json.dumps(alert, separators=(",", ":")))
        for stream, title in zip(streams, ("Invalid: bad 'Jane Roe'", "Invalid: bad <s>"), strict=True):
            events = read_events(stream, {"deaths", "alert"})
            assert events["deaths"]["title"] == events["alert"]["causes"][0]["title"] == title


def test_the_filter_of_a_job_on_a_shared_queue_is_hidden_from_its_sources(start):
    admin = administrator(start, test_clock=False)
    admin.queue("shared").put()
    for team in ("a", "b"):
        admin.queue(team).put(dead_target={"queue": "shared"})
        die(admin.queue(team), f"of-{team}")
    text = "payload.name:of-a OR payload.name:of-b"
    admin.post("/redrives", {"queue": "shared", "filter": text})
    for queue, scope in (("b", HIDDEN), ("shared", text)):
        reader = grant(admin, "read", queues=[queue])
        eventually(lambda reader=reader: reader.audit(action="job_changed"))
        assert {entry["scope"] for entry in reader.audit(action="job_changed")} == {scope}


def test_a_snooze_is_audited(start):
    admin = administrator(start, "--alerts-private", "--outbound", "off", test_clock=False)
    admin.queue("q").put(alerts=[ALERT])
    operator = grant(admin, "operate")
    for seconds in (60, 0):
        assert operator.post("/queues/q/alerts/snooze", {"seconds": seconds}).status == 200
    assert [(e["action"], e["result"]) for e in admin.audit(queue="q", actor=operator.name)] == [
        ("queue_changed", "alerts snoozed for 60 s"), ("queue_changed", "snooze of alerts ended")]
