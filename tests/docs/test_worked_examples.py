"""Runs the worked examples of the pages about rules. Each test reads its figures from the page, or finds its results there."""
import json
import shutil
from concurrent.futures import ThreadPoolExecutor
from itertools import pairwise

import pytest

from lib import on_call
from lib.client import Client
from lib.error_queues import Lot, shop  # noqa: F401
from lib.jobs import Jobs, bury, finish
from lib.observe import eventually
from lib.on_call import DIE, FAIL, MINUTE, SUCCEED, OnCall
from lib.server import run
from lib.worked_examples import Traffic, prose, table

pytestmark = pytest.mark.heavy

PROTECT, DELIVERY, ALERTS = "guides/protect.md", "reference/delivery.md", "guides/alerts.md"
EXTRA_RUNS = 15  # with `protect`, in an outage of an hour


def ten_minute_outage(traffic, failing_kinds, has_keys=False):
    """Sends one message a second, of which every fifth is a mail. Returns the number of dead letters."""
    for second in range(13 * MINUTE):
        kind = "other" if second % 5 else "mail"
        traffic.send(payload=kind, **({"key": kind} if has_keys else {}))
        traffic.step(failing_kinds if MINUTE <= second < 11 * MINUTE else ())
    assert traffic.counts()["pending"] == 0
    return traffic.counts()["dead"]


@pytest.mark.parametrize(("protect", "dead", "failures", "text"), [
    (False, 594, 1800, "leave 594 dead letters"),
    (True, 0, 100, "none dies"),
])
def test_total_outage(start, protect, dead, failures, text):
    traffic = Traffic(start, protect=protect)
    assert ten_minute_outage(traffic, ["mail", "other"]) == dead
    assert round(len(traffic.failed_at), -2) == failures
    assert text in prose(PROTECT)


@pytest.mark.parametrize(("has_keys", "share", "dead"), [(False, 0.5, 119), (True, 0.5, 1), (False, 0.1, 0)])
def test_outage_of_one_kind_of_job(start, has_keys, share, dead):
    traffic = Traffic(start, protect=True, outage_share=share)
    assert ten_minute_outage(traffic, ["mail"], has_keys) == dead
    assert (f" {dead} of 120 die" if dead else f"from 0.5 to {share}") in prose(PROTECT)


@pytest.mark.parametrize(("limit", "others_succeed", "runs", "seconds"), [
    ({"max_retries": 3}, True, 3, 6),
    ({"max_retries": 3}, False, 3 + EXTRA_RUNS, 3606),
    ({"max_retries": 1}, True, 1, 0),
    ({"max_retries": 1}, False, 1, 0),
    ({"max_deliveries": 3}, False, 3, 6),
    ({"max_deliveries": 1}, False, 1, 0),
])
def test_runs_of_a_bad_message(start, limit, others_succeed, runs, seconds):
    traffic = Traffic(start, protect=True, **limit)
    for second in range(MINUTE + seconds + 1):
        if second == MINUTE:
            traffic.send(payload="bad")
        if others_succeed:
            traffic.send()
        traffic.step(["bad"])
    assert (len(traffic.failed_at), traffic.failed_at[-1] - MINUTE, traffic.counts()["dead"]) == (runs, seconds, 1)
    assert f"up to {EXTRA_RUNS} extra times, unless it has its own `max_retries`, or the limit is 1" in prose(PROTECT)


def test_backoff(start):
    traffic = Traffic(start, max_retries=10, backoff={"cap_seconds": 300})
    traffic.send(payload="bad")
    for _ in range(15 * MINUTE):
        traffic.step(["bad"])
    *waits, last = (str(later - earlier) for earlier, later in pairwise(traffic.failed_at))
    assert traffic.counts()["dead"] == 1
    assert f"{', '.join(waits)} and {last} seconds" in prose("guides/retries.md")
    assert f"dead after {traffic.failed_at[-1]} seconds" in prose("guides/retries.md")


@pytest.mark.parametrize(("ttl", "text"), [(600, "600 seconds left, suspension ends after {},"), (60, "with 60, after {}.")])
def test_time_to_live_ends_a_suspension(start, ttl, text):
    traffic = Traffic(start, protect=True, max_retries=2)
    traffic.send(payload="bad", ttl_seconds=ttl)
    for _ in range(ttl):
        traffic.step(["bad"])
    # The last two failures are the attempts, which follow the suspension.
    assert text.format(traffic.failed_at[-2]) in prose(DELIVERY)


def test_only_the_poison_message_dies(start):
    traffic, batches = Traffic(start, lease_seconds=30), []
    traffic.send(payload="poison")
    traffic.send(9)
    for _ in range(5):
        while messages := traffic.claim(10, worker="worker"):
            batches.append(len(messages))
            if any(message["payload"] == "poison" for message in messages):
                break
            traffic.settle(messages, [SUCCEED] * len(messages))
        traffic.wait(30)
        traffic.wait(10)
    assert batches == [10, 10] + [1] * 10
    assert [letter["payload"] for letter in traffic.queue.letters()] == ["poison"]
    assert "one at a time, so nine succeed" in prose(DELIVERY)


def test_time_to_finish(start):
    queue = OnCall(start, objectives={"finish_seconds": 600})
    queue.send()
    queue.wait(4 * MINUTE)
    queue.send()
    assert [queue.wait(6 * MINUTE - 2), queue.wait(2)] == ["healthy", "stalled"]
    for state in "stalled", "healthy":
        queue.settle(queue.claim(), [SUCCEED])
        assert queue.wait(2) == state
    assert "from 12:00 and 12:04 stall the queue at 12:10" in prose(ALERTS)


def share_example(start, is_resolved):
    """Returns the state and the excess after each minute, and the minutes of the alerts to the pager and to the chat."""
    pager = {**on_call.ALERTS[0], "kind": "objective"}
    chat = {"kind": "unhealthy", "format": "slack", "url": pager["url"]}
    queue = OnCall(start, objectives={"dead_share": 0.02}, alerts=[pager, chat])
    figures, minutes = [], {"objective": [], "unhealthy": []}
    traffic = [(int(finished), int(died)) for _, finished, died, *_ in table(ALERTS, "Minute")]
    for minute, (finished, died) in enumerate(traffic + traffic[-1:] * 3, 1):
        queue.process([DIE] * died + [SUCCEED] * (finished - died))
        figures.append([queue.wait(MINUTE), queue.figures()["excess"]])
        kinds = [alert["headers"]["kind"] for alert in queue.client.get("/queues/nixie.alerts/messages").json.get("messages", [])]
        for kind, earlier in minutes.items():
            earlier += [minute] * (kinds.count(kind) - len(earlier))
        if minute == 3 and is_resolved:
            [cause] = queue.queue.groups()
            queue.client.change_group(cause["key"], state="resolved")
    return figures[:len(traffic)], minutes["objective"], minutes["unhealthy"]


def test_share_of_dead_letters(start):
    figures, (page, recovery), (_, chat_recovery) = share_example(start, is_resolved=True)
    assert figures == [[state, int(excess)] for *_, excess, state in table(ALERTS, "Minute")]
    assert (f"the page after minute {page}, and the recovery after minute {recovery}. "
            f"The chat hears of the recovery after minute {chat_recovery}") in prose(ALERTS)


def test_unattended_letters_keep_the_page_for_a_share_open(start):
    figures, pager, chat = share_example(start, is_resolved=False)
    assert (len(pager), len(chat)) == (1, 1)
    assert f"neither hears of a recovery, and the queue stays `{figures[-1][0]}`" in prose(ALERTS)


@pytest.mark.parametrize("row", table("guides/redrive.md", "Succeeded"))
def test_sample_of_a_redrive(start, row):
    succeeded, died, unsettled = map(int, row[:3])
    queue = OnCall(start)
    letters, jobs = bury(queue.queue, 500), Jobs(queue.client)
    job = jobs.redrive(queue="jobs")
    eventually(lambda: jobs.read(job)["open"] == succeeded + died + unsettled)
    sample = queue.claim(500)
    assert [message["id"] for message in sample] == letters[:10]
    queue.settle(sample[:succeeded + died], [SUCCEED] * succeeded + [FAIL] * died)
    queue.wait(1)
    eventually(lambda: jobs.read(job)["state"] == row[3])
    if unsettled == 0:
        eventually(lambda: jobs.read(job)["open"] == 100)
        eventually(lambda: not finish(queue.queue) and jobs.is_done(job))
        assert "{succeeded} succeeded and {died_again} died again".format(**jobs.read(job)) in prose("guides/redrive.md")


def consume(lot, count, failures):
    for _ in range(failures):
        lot.move("orders", "errors")
    for _ in range(count - failures):
        lot.channel.basic_ack(lot.get("orders")[0].delivery_tag)


def test_redrive_from_an_error_queue(shop):  # noqa: F811
    lot = Lot(shop)
    shop.orders.batch([{"payload": f"order {number}"} for number in range(100)])
    consume(lot, 100, failures=5)
    assert f"lists those {len(lot.cli('dead', 'orders').stdout.splitlines())} letters" in prose("guides/error-queues.md")
    with ThreadPoolExecutor() as pool:
        command = pool.submit(lot.cli, "redrive", "orders", "--all", "--yes")
        consume(lot, 5, failures=1)
    job, status = json.loads(command.result().stdout), command.result().returncode
    assert f"{job['succeeded']} succeeded and {job['died_again']} died again, and exits with {status}" in prose("guides/error-queues.md")


def test_redrive_waits_for_a_republished_retry(shop):  # noqa: F811
    lot = Lot(shop)
    shop.orders.dead("order", headers={"x-retries": 0})
    job = shop.redrive()
    lot.move("orders", "orders", {"x-retries": 1})
    assert job()["open"] == 1
    consume(lot, 1, failures=0)
    eventually(lambda: job()["succeeded"] == 1)
    assert "`x-retries` raised from 0 to 1" in prose(DELIVERY)


def test_rollback_to_a_copy(start, tmp_path):
    server = start(data=tmp_path / "current", test_clock=False)
    Client(server).queue("welcome").batch([{"payload": "old"}] * 100)
    server.stop()
    shutil.copytree(tmp_path / "current", tmp_path / "before")
    queue = Client(server.start()).queue("welcome")
    finish(queue)
    queue.batch([{"payload": "new"}] * 50)
    finish(queue, "fail", 3, permanent=True)
    letters = queue.counts()["dead"]
    server.stop()

    run("restore", "--replace", tmp_path / "before", tmp_path / "current").check_returncode()
    counts = Client(server.start()).queue("welcome").counts()
    assert (counts["dead"], counts["succeeded"]) == (0, 0)
    text = f"the {counts['pending']} are delivered again, and the 50 are gone, including the {letters} letters"
    assert text in prose("operations/upgrading.md")
