"""The incidents. Each asserts the right result, whether or not the server achieves it today."""
import collections
import re
import time

from incidents.drill import VERDICT_SECONDS
from incidents.ledger import CRASH, CURRENCY, OK, SHIPPING, TIMEOUT, healthy
from incidents.redrive import Redrive
from lib.advice import alternatives
from lib.webhooks import Endpoint

BAD_CURRENCY, BAD_SHIPPING = "XTS", "drone"
WORKER_DIED = re.compile(r"died|crash|killed|signal|exit|(worker|consumer) ?(was )?lost", re.IGNORECASE)
FREE_RETRY_PATIENCE_SECONDS = 150  # `protect` delays a free retry by up to two minutes, and no setting shortens that
ROUNDS, MAX_ROUNDS = 20, 90  # of a second or more each; `protect` reacts after 12 s of failures
OUTAGE_ROUNDS = 45  # several times as long as any consumer's retries
ROUND_SECONDS_MAX = 10  # too short for a round of healthy orders that are delivered as probes
NO_DEAD_LETTERS = {"dead_share": 0}  # the objective of an owner who wants to hear of a single letter


def buggy(order, _version):
    return CURRENCY if order["currency"] == BAD_CURRENCY else SHIPPING if order["shipping"] == BAD_SHIPPING else OK


def dead_letters(drill, count):
    """Lets version 1 of the consumer fail on so many orders, and returns their ids."""
    drill.ledger.switch(buggy)
    drill.deploy("1")
    letters = drill.send(count, currency=BAD_CURRENCY)
    drill.require("the orders are dead-lettered", lambda: drill.dead_count() >= count and letters <= drill.ledger.attempted())
    drill.catch_up()
    return letters


def expect_only_dead(drill, culprit):
    dead = drill.dead()
    drill.expect("only-culprit-dead", dead == [culprit], f"the culprit is {culprit}, and the dead letters are {dead}")


def stage_crash(drill):
    """Returns the poison message."""
    ledger = drill.ledger
    poison, *neighbors = batch = drill.create(8 * drill.size)

    def behavior(order, _version):
        # They wait for each other. The timeouts let a message proceed that is delivered in isolation.
        if order["id"] == poison:
            ledger.wait(lambda: set(neighbors) <= {*ledger.running, *ledger.applied()}, 2)
            return CRASH
        if order["id"] in neighbors:
            crashes = len(ledger.crashed)
            ledger.wait(lambda: len(ledger.crashed) > crashes, 2)
            ledger.wait(lambda: poison not in ledger.running)
        return OK

    def supervise():
        return not drill.restart_crashed("1") and drill.dead_count() >= len(set(batch) - ledger.applied())

    def title():
        return drill.get("/groups?sort=count")["groups"][0]["title"]

    ledger.switch(behavior)
    drill.deploy("1")
    drill.publish(batch)
    drill.require("the consumer crashes", lambda: poison in ledger.attempted())
    drill.wait(supervise)
    drill.expect_no_pause()
    expect_only_dead(drill, poison)
    drill.expect("cause-names-crash", drill.wait(lambda: WORKER_DIED.search(title()), 10), title())  # a hook may report late
    return poison


def crash(drill):
    """One message kills a worker that runs eight at once. It alone is dead, its cause says that the worker died, and it warns once."""
    drill.configure(objectives=NO_DEAD_LETTERS)
    drill.adapter.prepare_for_crashes()
    poison, discarded = stage_crash(drill), set()
    if drill.adapter.use_single_process():
        drill.expect_page(1)
        drill.discard_all()
        drill.advance(4 * VERDICT_SECONDS)  # a crash loop's verdict lasts for two minutes, and its alert for another
        drill.expect("recovers", drill.wait(lambda: drill.pages(are_recoveries=True)), drill.status()["health"])
        poison, discarded = stage_crash(drill), {poison}
    drill.audit({poison}, discarded, pages=1 + len(discarded))


def hang(drill):
    """One message hangs its handler, and there is a time limit. It alone is dead, the worker goes on, and there is no warning."""
    ledger = drill.ledger
    hung, *_ = batch = drill.create(8)

    def behavior(order, _version):
        if order["id"] == hung:
            ledger.wait(lambda: False)
        return OK

    drill.adapter.limit_time(drill.lease_seconds)
    ledger.switch(behavior)
    drill.deploy("1")
    drill.publish(batch)
    drill.require("the handler hangs", lambda: hung in ledger.running)
    drill.wait(drill.dead_count, 2 * drill.attempts * drill.lease_seconds)  # a hung attempt is no progress
    expect_only_dead(drill, hung)
    drill.expect_processed("worker-continues", drill.send(20))
    drill.expect_no_pause()
    drill.audit({hung}, pages=0)


def follow_outage_advice(drill):
    """Applies the first alternative of each fix, such as "set protect: true, or ...". That and what it names for rejections must suffice."""
    queue = drill.adapter.queue
    doctor = drill.cli("doctor", queue, check=False)
    assert doctor.returncode in (0, 10, 11), doctor.stderr
    advice = {option for finding in doctor.rows if "outage" in finding["fact"] for option in alternatives(finding["fix"])[0]}
    drill.expect("advises-protect", advice == {"--set=protect=true"}, doctor.stdout)
    drill.expect("advises-the-rest", all(name in doctor.stdout for name in drill.adapter.protect_settings), doctor.stdout)
    drill.configure(protect=True)


def stage_outage(drill):
    ledger = drill.ledger

    def expect_few_dead():
        count = drill.dead_count()
        drill.expect("at-most-30-dead", count <= 30, f"{count} healthy messages are dead")

    ledger.switch(lambda _order, _version: TIMEOUT)
    orders = drill.send(1000)
    # The outage is timed from the server's reaction, so that a slow consumer does not save the messages.
    has_reacted = drill.wait(lambda: drill.slowdown() or drill.dead_count() > 30)
    end = time.monotonic() + 2 * drill.adapter.retry_seconds
    drill.wait(lambda: time.monotonic() > end or drill.dead_count() > 30)
    expect_few_dead()
    drill.expect("slows-down", has_reacted, drill.status())
    drill.expect_page(1)
    ledger.switch(healthy)
    orders |= ledger.attempted()
    # The skipped minute has lengthened the wait for the next probe by a tenth of it, and also the delays of the free retries.
    drill.advance(VERDICT_SECONDS // 10)
    drill.wait(lambda: not drill.slowdown())
    drill.advance(VERDICT_SECONDS)
    has_resumed = drill.wait(lambda: len(orders - ledger.applied()) <= drill.dead_count(), FREE_RETRY_PATIENCE_SECONDS)
    expect_few_dead()
    drill.expect("unattended", has_resumed, f"{len(orders - ledger.applied())} orders were not processed")
    drill.expect_no_pause()
    drill.audit(orders - ledger.applied(), pages=1)


def outage(drill):
    """A dependency is down for longer than the retries last. It warns once, at most 30 of 1,000 messages die, and work resumes
    unattended."""
    drill.deploy("1")
    drill.catch_up()
    follow_outage_advice(drill)
    stage_outage(drill)


def two_bugs(drill):
    """Two bugs appear a minute apart. It warns twice, and announces two causes, each with its exception, function and field."""
    def trigger(**fields):
        ids = [order_id for _ in range(30) for order_id in drill.create(1, **fields) + drill.create(4)]
        expected = drill.dead_count() + 30
        drill.publish(ids)
        drill.require("the orders are dead-lettered", lambda: drill.dead_count() >= expected)
        drill.catch_up()
        return set(ids[::5])

    def is_announced(exception):
        return exception in str(drill.alerts())

    def summaries():
        return [alert["summary"] for alert in drill.alerts()]

    def expect_cause(exception, function, field):
        keys = [cause["key"] for cause in drill.causes() if exception in cause["title"] and cause["count"] == 30]
        drill.expect("names-exception", keys, f"no cause has the 30 letters of {exception}")
        cause = drill.cli("group", keys[0]).rows[0]
        drill.expect("names-function", function in (cause.get("culprit") or ""), f"the culprit is {cause.get('culprit')}")
        fields = [row["field"] for rows in ("differences", "hints") for row in (cause.get("comparison") or {}).get(rows, [])]
        drill.expect("names-field", fields and fields[0].endswith(field), f"the trigger is {field}, and the cause names {fields}")

    drill.configure(alerts=[{"kind": "new_group", "url": drill.webhook.url}])
    drill.ledger.switch(buggy)
    drill.deploy("1")
    letters = trigger(currency=BAD_CURRENCY)
    drill.expect("first-alert", drill.wait(lambda: is_announced("CurrencyError"), 70), summaries())
    drill.expect_page(1)
    letters |= trigger(shipping=BAD_SHIPPING)
    drill.expect("two-causes", drill.wait(lambda: len(drill.causes()) == 2), [cause["title"] for cause in drill.causes()])
    expect_cause("CurrencyError", "convert", "currency")
    expect_cause("ShippingError", "ship", "shipping")
    drill.expect_page(2)
    drill.expect("second-alert", drill.wait(lambda: is_announced("ShippingError"), 10), summaries())
    drill.expect("two-alerts", len(drill.alerts()) == 2, summaries())
    drill.audit(letters, pages=2)


def redrive_with_late_errors(drill, count):
    """The errors of the first letters arrive between the plan and its confirmation, as they can under load."""
    # Until then, these letters have a cause of their own, which must not page however slow the run is. The objective tolerates them while
    # they are the only letters. Once the others have failed in a row for 45 s, any cause with ten letters pages despite the objective.
    late_count = 5
    drill.configure(objectives={"dead_share": 0.01})
    with Endpoint(200) as delayed:
        drill.adapter.variables["NIXIE_SERVER"] = f"http://127.0.0.1:{delayed.port}"
        letters = dead_letters(drill, late_count)
        del drill.adapter.variables["NIXIE_SERVER"]
        letters |= dead_letters(drill, count - late_count)
    drill.require("all orders are dead-lettered", lambda: drill.dead_count() >= count)
    plan = drill.cli("redrive", drill.adapter.redrive_queue(), "--all", "--dry-run").rows[0]
    replies = [drill.client.raw("POST", report.path, report.body) for report in delayed.received]
    assert replies and all(reply.status in (202, 204) for reply in replies), replies
    return Redrive(drill, letters, "--fence", plan["fence"])


def early_redrive(drill):
    """1,000 letters are redriven before the fix. The job stops with at most 100 sent, and reports no success. Only the bug warns."""
    redrive = redrive_with_late_errors(drill, 1000) if drill.adapter.can_report_late else Redrive(drill, dead_letters(drill, 1000))
    drill.wait(lambda: redrive.is_settled() or redrive.job()["sent"] > 100)
    job = redrive.job()
    redrive.expect("at-most-100-sent", max(job["sent"], len(redrive.delivered())) <= 100)
    redrive.expect("job-stops", job["state"] == "stopped" and redrive.delivered())
    redrive.audit(pages=1)


def relapse(drill):
    """The sample succeeds, and then the dependency fails. The job stops with at most 200 of 1,000 letters dead again. The bug and
    the dependency each warn once."""
    drill.configure(objectives=NO_DEAD_LETTERS)
    ledger, letters, sample = drill.ledger, dead_letters(drill, 1000), set()
    drill.expect_page(1)
    size = drill.cli("redrive", drill.adapter.redrive_queue(), "--all", "--dry-run").rows[0]["sample"]

    def failing(order, _version):
        return TIMEOUT if order["id"] in letters and order["id"] not in sample else OK

    def stalling(order, version):
        if order["id"] in letters and len(sample) < size:
            sample.add(order["id"])
        if failing(order, version) == TIMEOUT:
            ledger.wait_for_switch()
        return failing(order, version)

    def stalled():
        return letters.intersection(ledger.running) - sample

    ledger.switch(stalling)
    redrive = Redrive(drill, letters, *drill.adapter.own_retry_options)
    drill.wait(lambda: stalled() or redrive.has_ended() and redrive.job()["remaining"] > 0)
    redrive.expect("sample-passes", stalled())
    drill.require("the broker confirms the letters", lambda: not redrive.job().get("unsent"))
    # The dependency stalls until the job has sent all it will without an outcome, so the failures do not race with the job.
    sent = None
    while sent != (sent := redrive.job()["sent"]):
        time.sleep(0.5)
    ledger.switch(failing)
    drill.wait(lambda: len(redrive.failed()) > 200 or redrive.is_settled() and len(redrive.delivered()) >= redrive.job()["sent"])
    redrive.expect("at-most-200-dead", len(redrive.failed()) <= 200)
    redrive.expect("job-stops", redrive.job()["state"] == "stopped")
    pages = 2 if drill.adapter.reports_errors else 1
    drill.expect_page(pages)
    redrive.audit(pages=pages)


def partial_fix(drill):
    """After the fix, 2% of the letters and a run of 20 early ones are still bad, and the consumer restarts. The others are processed
    unattended, and the bug warns once."""
    letters = dead_letters(drill, 1000)
    bad = set(sorted(letters)[25::50] + sorted(letters)[30:50])
    drill.stop_consumer()
    drill.ledger.switch(lambda order, _version: CURRENCY if order["id"] in bad else OK)
    redrive = Redrive(drill, letters)
    drill.wait(redrive.has_ended, drill.adapter.restart_seconds)
    drill.deploy("2")
    redrive.expect_unattended(letters - bad)
    redrive.audit(pages=1)


def unrelated_release(drill):
    """A redrive waits for the fix, and another release comes first. That one gets only samples, and the fixed one gets the rest. The
    bug warns once."""
    ledger, letters = drill.ledger, dead_letters(drill, 200)

    def sampled(*versions):
        return letters & {attempt.id for attempt in ledger.attempts[redrive.since:] if attempt.version in versions}

    ledger.switch(lambda order, version: OK if version == "3" else buggy(order, version))
    redrive = Redrive(drill, letters, "--when-deployed", "--quiet-seconds", 3, queue=drill.adapter.queue)
    drill.deploy("2")
    drill.wait(lambda: sampled("2") and redrive.job()["open"] == 0, drill.adapter.patience_seconds / 2)
    drill.deploy("3")
    redrive.expect("only-samples", len(sampled("1", "2")) <= 40)
    redrive.expect_unattended(letters - sampled("1", "2"))
    redrive.audit(pages=1)


def ordering(drill):
    """An event of an entity dies, and later ones follow. It warns once. After the redrive, the entity's events were applied in order."""
    ledger, events = drill.ledger, drill.create(6)

    def publishing(order, _version):
        if order["id"] == events[0]:  # the later events are in the queue before the second one fails
            ledger.wait_for_switch()
        return OK

    def expect_applied(expected):
        applied = list(dict.fromkeys(attempt.id for attempt in ledger.attempts if attempt.id in events and attempt.outcome == OK))
        drill.expect("in-order", applied == expected, f"the events were applied as {[events.index(event) + 1 for event in applied]}")

    drill.configure(order="park", objectives=NO_DEAD_LETTERS)
    ledger.switch(publishing)
    drill.deploy("1")
    drill.publish(events[:5], "customer-17")
    ledger.switch(lambda order, _version: TIMEOUT if order["id"] == events[1] else OK)
    drill.require("the second event is dead-lettered", drill.dead_count)
    drill.publish(events[5:], "customer-17")
    drill.expect_processed("worker-continues", drill.send(10))
    drill.expect_page(1)
    expect_applied(events[:1])
    ledger.switch(healthy)
    if rejects_retried := drill.adapter.reject_retried():
        drill.deploy("2")
        failures = {events[1]: TIMEOUT}
        ledger.switch(lambda order, _version: failures.pop(order["id"], OK))
    redrive = Redrive(drill, {events[1]})
    drill.expect_processed("unattended", set(events))
    expect_applied(events)
    if rejects_retried:
        expect_only_dead(drill, events[1])
        drill.discard_all()
    redrive.audit(pages=1)


def expect_expiry(drill, queue, target, total):
    """The doctor announces the end of the retention of `queue`, and a shorter one removes the letters."""
    doctor = drill.cli("doctor", drill.adapter.queue, check=False)
    drill.expect("expiry-announced", doctor.returncode == 11 and "D09" in [row["code"] for row in doctor.rows], doctor.stdout)
    drill.configure(queue, **{"retention.dead_seconds": 1})
    drill.expect("retention-applies", drill.wait(lambda: drill.dead_count() == 0), f"the letters outlive the retention of {queue}")
    discarded = sum(row["discarded_total"] for row in drill.cli("balance").rows if row["queue"] in (drill.adapter.queue, target))
    drill.expect("true-counts", discarded == total, f"{total} letters expired, and {discarded} are counted as discarded")


def silent_loss(drill):
    """The retention of the queue ends, then that of its DLQ, and later the DLQ is missing. Nothing disappears unannounced, and the bug
    warns once."""
    target = drill.adapter.dead_letter_queue
    if not target:
        target = "orders.dead"
        drill.create_queue(target)
        drill.configure(dead_target={"queue": target})
    drill.configure(objectives=NO_DEAD_LETTERS, alerts=[{"kind": "soonest_expiry", "url": drill.webhook.url}])
    expiring = dead_letters(drill, 5)
    drill.expect_page(1)
    drill.configure(expire_moved=True, **{"retention.dead_seconds": 3600})
    drill.expect("expiry-announced", drill.wait(drill.alerts), "no alert was sent")
    drill.expect("true-counts", drill.alerts()[0]["dead"] == 5 and drill.dead() == sorted(expiring), drill.alerts())
    expect_expiry(drill, drill.adapter.queue, target, 5)

    drill.configure(expire_moved=None, **{"retention.dead_seconds": None})
    expiring |= drill.send(5, currency=BAD_CURRENCY)
    drill.require("further orders are dead-lettered", lambda: drill.dead_count() >= 5)
    drill.configure(target, **{"retention.dead_seconds": 3600})
    expect_expiry(drill, target, target, 10)

    drill.cli("queues", target, "--delete", "--discard", "--yes")
    unroutable = drill.send(5, currency=BAD_CURRENCY)
    drill.expect("unroutable-kept", drill.wait(lambda: drill.dead_count() >= 5), f"{drill.dead_count()} of 5 letters are listed")
    drill.audit(unroutable, expiring, pages=1)


def rounds(drill, is_complete=lambda: True, count=ROUNDS):
    """Yields at most once a second: `count` times, and then until the condition holds."""
    for number in range(MAX_ROUNDS):
        if number >= count and is_complete():
            return
        end = time.monotonic() + 1
        yield
        time.sleep(max(0, end - time.monotonic()))


def expect_rate(drill, ids):
    is_prompt = drill.wait(lambda: set(ids) <= drill.ledger.applied(), ROUND_SECONDS_MAX, is_renewed=False)
    drill.expect("keeps-rate", is_prompt, f"{len(set(ids) - drill.ledger.applied())} of {len(ids)} healthy orders are waiting")


def expect_prompt(drill, ids):
    """The healthy orders of a round are processed at once, and no worker is slowed."""
    expect_rate(drill, ids)
    slowdown = drill.slowdown()
    drill.expect("keeps-rate", not slowdown or slowdown["kind"] == "key", slowdown)


def expect_none_dead(drill):
    drill.wait(lambda: drill.orders <= drill.ledger.applied() or drill.dead_count(), FREE_RETRY_PATIENCE_SECONDS)
    drill.expect("none-dead", drill.dead_count() == 0, f"{drill.dead_count()} healthy messages are dead")


def expect_all_survive(drill):
    expect_none_dead(drill)
    drill.audit(set(), patience=FREE_RETRY_PATIENCE_SECONDS, pages=1)  # the background traffic has free retries too


def frequent_bug(drill):
    """A bug fails a fifth of the messages, and each has ten attempts. The others keep their rate, the bad ones end as dead letters,
    and it warns once."""
    bad = set()
    drill.adapter.allow_attempts(10)
    drill.configure(protect=True)
    drill.ledger.switch(buggy)
    drill.deploy("1")
    for _ in rounds(drill):
        failing, others = drill.create(2, currency=BAD_CURRENCY), drill.create(8)
        bad.update(failing)
        drill.publish(failing + others)
        expect_prompt(drill, others)
    has_ended = drill.wait(lambda: drill.dead_count() >= len(bad), FREE_RETRY_PATIENCE_SECONDS)
    drill.expect("bad-ones-dead", has_ended, f"{drill.dead_count()} of {len(bad)} bad orders are dead")
    attempts = collections.Counter(attempt.id for attempt in drill.ledger.attempts if attempt.id in bad)
    drill.expect("ten-attempts", min(attempts.values()) >= 10, attempts)
    drill.audit(bad, pages=1)


def bad_worker(drill):
    """One of six workers fails everything. No message dies, the others keep working, and Nixie warns once and names that worker."""
    def expect_named(source, text):
        drill.expect("names-worker", drill.is_broken_worker_named(text), f"{source}: {text}")

    drill.configure(protect=True, alerts=[{"kind": "breaker_opened", "url": drill.webhook.url}])
    drill.deploy("1")
    drill.break_worker()
    for _ in rounds(drill, drill.alerts):
        drill.send(12)
    slowdown, findings = drill.slowdown(), drill.cli("doctor", drill.adapter.queue, check=False).rows
    drill.expect("none-dead", drill.dead_count() == 0, f"{drill.dead_count()} healthy messages are dead")
    drill.expect("slows-worker", slowdown and slowdown["kind"] == "worker", slowdown)
    drill.expect_page(1)
    drill.expect_no_pause()
    expect_all_survive(drill)
    expect_named("the queue", slowdown["summary"])
    expect_named("the doctor", " ".join(finding["fact"] for finding in findings if finding["code"] == "D160"))
    expect_named("the alert", " ".join(alert["summary"] for alert in drill.alerts()))


def bad_tenant(drill):
    """All messages of one tenant's key fail for a while. It warns once, the other tenants keep their rate, and that tenant's messages
    succeed afterwards."""
    def send(tenant):
        ids = drill.create(3, tenant=tenant)
        drill.publish(ids, tenant)
        return ids

    def fail_tenant():
        drill.ledger.switch(lambda order, _version: TIMEOUT if order.get("tenant") == "tenant-0" else OK)
        for _ in rounds(drill, lambda: drill.slowdown() or drill.dead_count()):
            send("tenant-0")
            expect_prompt(drill, [order_id for number in (1, 2, 3) for order_id in send(f"tenant-{number}")])

    drill.configure(protect=True)
    drill.deploy("1")
    drill.expect_processed("worker-starts", set(send("tenant-0")))
    if drill.adapter.has_three_deliveries:
        # They outlast a brief failure. After a minute, a probe risks a last delivery, so the failure that pages needs more.
        fail_tenant()
        drill.ledger.switch(healthy)
        expect_none_dead(drill)
        drill.adapter.allow_attempts(10)
    fail_tenant()
    slowdown = drill.slowdown()
    drill.expect_page(1, awaits_deliveries=True)  # a minute without a failed probe would look like a recovery, and risk a last delivery
    drill.ledger.switch(healthy)
    expect_all_survive(drill)
    drill.expect("names-key", slowdown and '"tenant-0"' in slowdown["summary"], slowdown)


def end_outage(drill, affected):
    """Restores the dependency after its page, and returns the orders that have died: at most 1% of the affected ones."""
    ledger = drill.ledger
    drill.expect_page(1)
    ledger.switch(healthy)
    drill.orders.update(list(ledger.orders))  # the background traffic has failed too
    has_resumed = drill.wait(lambda: len(drill.orders - ledger.applied()) <= drill.dead_count(), FREE_RETRY_PATIENCE_SECONDS)
    dead = set(drill.dead())
    drill.expect("at-most-1%-dead", len(dead) <= len(affected) / 100, f"{len(dead)} of {len(affected)} healthy messages are dead")
    drill.expect("unattended", has_resumed, f"{len(drill.orders - ledger.applied() - dead)} orders were not processed")
    return dead


def partial_outage(drill):
    """A dependency that four of five jobs need is down for longer than the retries last. At most 1% of them die, the other jobs keep
    their rate, and the rest follows unattended. It warns once."""
    def needs_dependency(order_id):
        return int(order_id.removeprefix("order-")) % 5 != 0

    affected = set()
    drill.configure(protect=True)
    drill.deploy("1")
    drill.ledger.switch(lambda order, _version: TIMEOUT if needs_dependency(order["id"]) else OK)
    for _ in rounds(drill, count=OUTAGE_ROUNDS):
        ids = drill.send(10)
        affected.update(filter(needs_dependency, ids))
        expect_rate(drill, ids - affected)
    drill.audit(end_outage(drill, affected), pages=1)


def second_outage(drill):
    """An outage ends, and another begins five minutes later, with and without `protect`. Each warns once within two minutes, and its
    recovery is reported. The queue has `dead_share` off, or the first incident would last while its dead letters remain."""
    drill.configure(objectives={"dead_share": "off"})
    ledger = drill.ledger

    def stage(number):
        ledger.switch(lambda _order, _version: TIMEOUT)
        drill.wait(lambda: len(drill.pages()) >= number, 120, is_renewed=False)
        drill.expect("pages", len(drill.pages()) == number, drill.pages())
        drill.expect("no-early-recovery", len(drill.pages(are_recoveries=True)) == number - 1, drill.pages(are_recoveries=True))
        ledger.switch(healthy)
        affected = set(ledger.orders)
        drill.orders.update(affected)
        drill.require("the backlog is finished", lambda: len(affected - ledger.applied()) <= drill.dead_count())
        drill.advance(150)
        drill.expect("recovers", drill.wait(lambda: drill.status()["health"]["state"] == "healthy"), drill.status()["health"])
        drill.advance(150)
        drill.expect("recovers", drill.wait(lambda: len(drill.pages(are_recoveries=True)) == number), drill.pages(are_recoveries=True))

    drill.deploy("1")
    for number in 1, 2, 3, 4:
        if number == 3:
            drill.configure(protect=True)
        stage(number)
    drill.audit(set(drill.dead()), pages=4)


def delivery_limit(drill):
    """An outage is followed by a bug, and the protocol's own limit allows three deliveries. No message runs more than three times, at
    most 1% of the healthy ones die, and the bad ones end as dead letters. The outage and the bug each warn once."""
    ledger, affected, bad = drill.ledger, set(), set()
    drill.adapter.allow_three_deliveries()
    drill.configure(protect=True)
    drill.deploy("1")
    ledger.switch(lambda _order, _version: TIMEOUT)
    for _ in rounds(drill, count=OUTAGE_ROUNDS):
        affected |= drill.send(8)
    dead = end_outage(drill, affected)

    ledger.switch(buggy)
    for _ in rounds(drill):
        bad |= drill.send(2, currency=BAD_CURRENCY)
        drill.send(8)
    dead |= bad
    has_ended = drill.wait(lambda: drill.dead_count() >= len(dead), FREE_RETRY_PATIENCE_SECONDS)
    drill.expect("bad-ones-dead", has_ended, f"{len(bad.intersection(drill.dead()))} of {len(bad)} bad orders are dead")
    drill.audit(dead, pages=2)
    runs = collections.Counter(attempt.id for attempt in ledger.attempts)
    drill.expect("three-runs", max(runs.values()) <= 3 + drill.adapter.republished_retries, runs.most_common(5))
    drill.expect("three-runs", {runs[order_id] for order_id in bad} == {3}, {order_id: runs[order_id] for order_id in bad})
    if target := drill.adapter.dead_letter_queue:
        moved = drill.get(f"/queues/{target}")["counts"]["pending"]
        drill.expect("bad-ones-dead", moved == len(dead), f"{moved} of {len(dead)} letters are in {target}")


# 14 is in test_lost_machine.py.
INCIDENTS = dict(enumerate([crash, hang, outage, two_bugs, early_redrive, relapse, partial_fix, unrelated_release, ordering,
                            silent_loss, frequent_bug, bad_worker, bad_tenant], start=1))
INCIDENTS |= {15: partial_outage, 16: second_outage, 17: delivery_limit}
