"""What the chat is told about a cause that has an open page or an acknowledgement, and about one failing message or worker."""
import json

import pytest

from lib.alerting import default_objectives
from lib.on_call import DAY, DIE, FAIL, FLAGS, HOUR, MINUTE, SUCCEED
from lib.pager import WEBHOOK
from lib.triage import DURABLE, SLOW_RETRIES, Triage, error

RETRIES = {"protect": False, "max_retries": 5, "backoff": {"kind": "fixed", "base_seconds": 30, "jitter": "none"}}
CARD_ERROR = error("CardError", FAIL)


def in_chat(*kinds):
    return [WEBHOOK, *({"kind": kind, "format": "slack", "url": "http://127.0.0.1:2/"} for kind in kinds)]


def chat_site(start, *flags, kinds=("unhealthy",), **policy):
    """The objectives are the server's, because a queue's own would replace the rules about failures and stalls."""
    defaults = default_objectives(finish_seconds="1h", dead_share="0.05", triage_seconds="1d")
    return Triage(start, *(flags or FLAGS), *defaults, **{"objectives": None, "alerts": in_chat(*kinds), **RETRIES, **policy})


def bad_message(site, outcome=FAIL):
    """It uses up its attempts in a quiet queue, which then works again."""
    site.send()
    while messages := site.claim():
        site.settle(messages, [outcome])
        site.wait(30)
    for _ in range(4):
        site.succeed()


def outage(site, minutes=5):
    for _ in range(2 * minutes):
        site.send(3)
        messages = site.claim(100)
        site.settle(messages, [FAIL] * len(messages))
        site.wait(30)


def recover(site):
    for _ in range(5):
        site.send(100)
        messages = site.claim(1000)
        site.settle(messages, [SUCCEED] * len(messages))
        site.wait(MINUTE)


@pytest.fixture(params=["page", "acknowledgement", "both"])
def known(start, request):
    """A queue whose KeyError is known, and a function that returns what the chat has been told since."""
    site = chat_site(start)
    bad_message(site)
    if request.param != "acknowledgement":
        site.wait(DAY)
        assert site.kinds() == ["unattended"]
    if request.param != "page":
        site.acknowledge(for_seconds=7 * DAY)
    site.wait(2 * HOUR)
    site.succeed()
    told = len(site.chat())
    return site, lambda: site.chat()[told:]


def test_a_known_cause_is_no_news_but_another_is(known):
    site, news = known
    for _ in range(3):
        bad_message(site)
        site.wait(HOUR)
    assert news() == []
    bad_message(site, CARD_ERROR)
    [message] = news()
    assert message.startswith("CardError: it went wrong - jobs is degraded")


def test_absent_workers_are_news_each_time_and_name_no_known_error(known):
    site, news = known
    for _ in range(2):
        bad_message(site)
        site.send()
        site.wait(16 * MINUTE)
        site.settle(site.claim(), [SUCCEED])
        recover(site)
    assert [message for message in news() if message != "jobs has recovered"] == ["jobs is stalled: 1 message waits, and no worker asks for work"] * 2


def test_each_outage_of_a_known_cause_is_news_once(known):
    site, news = known
    assert site.client.patch("/queues/jobs", {"max_retries": 100}).status == 200
    for count in 1, 2:
        outage(site, 10)
        assert news()[-1].startswith("KeyError: rate - jobs is failing") and sum("in a row" in message for message in news()) == count
        recover(site)


def test_a_surge_of_a_known_cause_is_news(known):
    site, news = known
    for _ in range(50):
        site.exhaust()
    site.succeed(100)
    [message] = news()
    assert message.startswith("KeyError: rate - jobs is failing")


def test_the_recovery_of_a_known_cause_is_news(known):
    site, news = known
    bad_message(site)
    site.redrive([SUCCEED] * 2)
    recover(site)
    assert news() == ["jobs has recovered"]


def test_further_late_messages_and_the_first_death_of_a_page_are_no_news(start):
    site = chat_site(start, kinds=("unhealthy", "new_group"), **SLOW_RETRIES)
    for _ in range(6):
        site.fail()
        for _ in range(11):
            site.succeed()
            site.wait(2 * MINUTE)
    site.exhaust()
    site.process([error("CardError")])
    site.wait(MINUTE)
    assert len(site.chat()) == 1 and "still being retried" in site.chat()[0]
    assert [cause["error_class"] for document in site.documents("new_group") for cause in document["causes"]] == ["CardError"]


def test_another_cause_is_news_each_time_although_the_queue_stays_late(start):
    site = chat_site(start, **SLOW_RETRIES)
    site.fail()
    for _ in range(2):
        site.wait(2 * HOUR)
        site.succeed()
        site.process([error("CardError")] * 6 + [SUCCEED] * 60)
        recover(site)
    assert [message.partition(":")[0] for message in site.chat()] == ["KeyError", "CardError", "CardError"]


def test_absent_workers_are_news_beside_the_page_of_a_parked_key(start):
    site = chat_site(start, order="park")
    site.queue.park("k")
    site.send(key="k")
    for _ in range(4):
        site.wait(20 * MINUTE)
        site.succeed()
    site.send()
    site.wait(16 * MINUTE)
    parked, absent = site.chat()
    assert "parked or blocked" in parked and "no worker" in absent


@pytest.mark.parametrize("form, repeats", [("slack", False), ("json", True)])
def test_the_kind_failing_repeats_a_known_cause_only_to_a_program(start, form, repeats):
    site = chat_site(start, alerts=[{"kind": "failing", "format": form, "url": "http://127.0.0.1:2/"}])
    bad_message(site)
    site.acknowledge()
    site.wait(HOUR)
    bad_message(site)
    assert len(site.chat("failing")) == 1 + repeats
    site.wait(HOUR)
    outage(site)
    assert len(site.chat("failing")) == 2 + repeats


def test_the_end_of_an_acknowledgement_is_one_line(start):
    def notices():
        documents = [json.loads(m["payload"]) for m in site.raised()]
        return [document["summary"] for document in documents if document["kind"] == "acknowledgement_ended"]

    site = chat_site(start, *DURABLE)
    site.process([DIE, error("CardError"), SUCCEED])
    for name in "KeyError", "CardError":
        site.acknowledge(name, for_seconds=HOUR)
    site.mark("CardError", state="resolved")
    site.wait(HOUR - MINUTE)
    assert notices() == []
    for _ in range(2):
        site.restart()
        site.wait(2 * MINUTE)
    assert notices() == [f"KeyError: rate - jobs: the acknowledgement of the cause {site.key()} has ended"]


def test_the_death_of_a_message_that_kept_failing_is_no_recovery(start):
    site = chat_site(start, *DURABLE)
    for _ in range(2):
        bad_message(site)
        site.wait(HOUR)
        site.restart()
    assert len(site.chat()) == 1 and site.chat()[0].endswith("keeps failing")
    site.redrive([SUCCEED] * 2)
    recover(site)
    assert site.chat()[1:] == ["jobs has recovered"]


@pytest.mark.parametrize("is_free, state", [(True, "healthy"), (False, "degraded")])
def test_only_failures_that_use_an_attempt_make_a_message_keep_failing(start, is_free, state):
    site = chat_site(start, max_retries=100, rules=[{"error": "Busy", "action": "release"}])
    site.send()
    for attempt in range(15):
        site.settle(site.claim(), [error("Busy", FAIL) if is_free and attempt < 10 else FAIL])
        site.process([SUCCEED] * 20)
        site.wait(30)
    assert site.wait(0) == state


@pytest.mark.parametrize("protect", [False, True])
@pytest.mark.parametrize("versions", ["111", "211"])
def test_the_alert_about_a_failing_worker_names_its_own_error(start, protect, versions):
    """The queue's most frequent error belongs to one message, which any worker may get."""
    site = chat_site(start, protect=protect, max_retries=250, backoff={"kind": "fixed", "base_seconds": 1, "jitter": "none"})
    bad = site.fail(6)
    for _ in range(40):
        for worker in 1, 2, 0:
            site.send(20 if worker else 2)
            messages = site.claim(100, worker=f"host{worker}:1", worker_version=versions[worker])
            site.settle(messages, [FAIL if m["id"] in bad else SUCCEED if worker else error("DiskFull", FAIL) for m in messages])
        site.wait(5)
    about_worker = [message for message in site.chat() if "fails far more often" in message]
    assert len(about_worker) == 1 and about_worker[0].startswith("DiskFull") and site.reason().endswith("DiskFull: it went wrong")


def test_a_second_error_that_shares_the_page_is_reported(start):
    site = chat_site(start)
    for name in "KeyError", "CardError":
        site.process([error(name)] * 30 + [SUCCEED] * 200)
        site.wait(MINUTE)
        site.wait(2)
    assert len(site.documents()) == 1
    assert [summary.partition(":")[0] for summary in site.chat()] == ["KeyError", "CardError"]
