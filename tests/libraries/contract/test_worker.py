"""The worker. Leases run on the server's test clock, so they end only when a test says so."""
import collections
import json
import re
import threading

import pytest

from incidents.fleet import in_container
from lib.client import at
from lib.http_proxy import reserved_port
from lib.observe import eventually


def send(queue, *payloads):
    return queue.batch([{"payload": payload} for payload in payloads])["ids"]


def wait_for_counts(worker, queue, **counts):
    worker.wait_for(lambda: counts.items() <= queue.counts().items())


def cause_of(queue, id):
    return queue.client.group(queue.read(id)["death"]["group"])


def test_outcomes(work, queue):
    queue.put(max_retries=1)
    failed, permanent, huge, _ = send(queue, "fail", "permanent", "huge", "good")
    worker = work(concurrency=2, name="mailer", version="1.4")
    wait_for_counts(worker, queue, succeeded=1, dead=3)
    for id, reason, error in (failed, "max_retries", "card declined"), (permanent, "permanent", "card declined"), (huge, "max_retries", "éé"):
        m = queue.read(id)
        assert m["reason"] == reason and m["error_class"].endswith("PaymentError") and m["last_error"].startswith(error)
        assert (m["death"]["worker"], m["death"]["worker_version"]) == ("mailer", "1.4")
        assert "charge" in cause_of(queue, id)["culprit"]
    worker.stop()


def test_message_attributes(work, queue):
    headers = {"a": [1], "large": 2**53 - 1}
    ids = queue.batch([{"payload_base64": "/wA=", "key": "k", "headers": headers}, {"payload_null": True}, {"payload": "\ufeffé"}])["ids"]
    worker = work()
    wait_for_counts(worker, queue, succeeded=3)
    common = {"event": "start", "queue": queue.name, "attempt": 1, "key": None, "headers": {}}
    assert worker.events() == [common | {"id": ids[0], "hex": "ff00", "key": "k", "headers": headers},
                               common | {"id": ids[1], "hex": ""}, common | {"id": ids[2], "hex": "efbbbfc3a9"}]


def test_a_postponement_uses_no_attempt(work, queue):
    queue.put(max_retries=1, lease_seconds=3600)
    postponed, invalid, _ = send(queue, "postpone 59.5", "postpone -1", "good")
    worker = work()
    wait_for_counts(worker, queue, succeeded=1, dead=1)
    m = queue.read(postponed)
    assert (m["status"], m["available_at"], m["retry_count"]) == ("pending", at(60), 0)
    assert "delay" in queue.read(invalid)["last_error"]
    queue.client.now = at(60)
    wait_for_counts(worker, queue, succeeded=2)
    assert queue.read(postponed)["retry_count"] == 0


def test_only_startable_messages_are_claimed(work, queue):
    send(queue, *(f"gate {number}" for number in range(6)))
    worker = work(concurrency=3)
    for finished in range(7):
        running = min(3, 6 - finished)
        worker.wait_for(lambda expected=finished + running: len(worker.events()) == expected)
        wait_for_counts(worker, queue, succeeded=finished, processing=running)
        worker.open_gate(str(finished))


def test_more_slots_than_a_batch(work, queue):
    for _ in range(2):
        send(queue, *["good"] * 550)
    wait_for_counts(work(concurrency=1100), queue, succeeded=1100)


def test_a_job_outlasts_its_lease(work, queue):
    queue.put(lease_seconds=3)
    [id] = send(queue, "gate gate")
    worker = work(concurrency=2)
    worker.wait_for(worker.events)
    for second in 2, 4:
        queue.client.now = at(second)
        worker.wait_for(lambda second=second: queue.read(id)["lease_expires_at"] == at(second + 3))
    worker.open_gate()
    wait_for_counts(worker, queue, succeeded=1)
    assert queue.read(id)["deliveries"] == 1


def test_a_node_that_hangs_is_left_within_the_lease(work, connect, server, queue, proxy):
    """The client's timeout is longer than this test waits."""
    end = threading.Event()
    proxy.intercept = lambda path, forward: forward() if path.endswith("/claim") else end.wait() and None
    [id] = send(queue, "gate gate")
    worker = work(connect(f"{proxy.address},127.0.0.1:{server.port}", timeout=600), lease=3)
    worker.wait_for(worker.events)
    try:
        worker.wait_for(lambda: queue.read(id, now=at(2))["lease_expires_at"] == at(5))
    finally:
        end.set()


def test_a_lost_lease_cancels_the_handler(work, queue):
    queue.put(max_retries=1)
    lost, _ = send(queue, "watch", "good")
    worker = work(lease=3)
    worker.wait_for(worker.events)
    queue.client.now = at(10)
    queue.read(lost)
    worker.wait_for(lambda: worker.events("cancelled"))
    wait_for_counts(worker, queue, succeeded=1)
    assert queue.read(lost)["status"] != "succeeded"


def test_an_unreachable_server_cancels_the_handler_and_does_not_block_the_shutdown(work, connect, orders):
    queue = orders(test_clock=True)
    send(queue, "watch")
    worker = work(connect(queue.url, retry=0.1), queue="orders", lease=3)
    worker.wait_for(worker.events)
    queue.server.kill()
    worker.wait_for(lambda: worker.events("cancelled"))
    worker.process.terminate()
    assert worker.answer().get("kind") in (None, "unavailable")


def test_the_worker_survives_the_deletion_of_its_queue(work, queue):
    send(queue, "gate gate")
    worker = work()
    worker.wait_for(worker.events)
    queue.delete(discard=True)
    worker.open_gate()
    worker.wait_for(lambda: queue.client.get(queue.path).status == 200)  # the next poll creates it
    queue.enqueue()
    wait_for_counts(worker, queue, succeeded=1)


def test_outcomes_fit_a_small_body_limit(work, connect, orders):
    queue = orders("--payload-max", "1K", "--body-max", "64K")
    queue.put(max_retries=1)
    send(queue, *["huge"] * 8)
    wait_for_counts(work(connect(queue.url), queue="orders", concurrency=8), queue, dead=8)


def test_an_incurable_error_ends_the_worker(work, connect, orders):
    assert "lease_seconds" in work(lease=10**6).answer()["error"]
    assert work(connect(orders(token="the-token").url, token="another-token")).answer()["status"] == 401


@pytest.mark.parametrize("policy", [{"max_attempt_seconds": 2}, {"lease_seconds": 3}], ids=["set before", "set during the attempt"])
def test_the_time_limit_frees_the_slots_of_hung_jobs(work, queue, language, policy):
    """The server's clock stands still, so only the worker can end an attempt."""
    queue.put(max_retries=1, **policy)
    hung, other, *_ = send(queue, "gate never", "gate never", *["good"] * 50)
    worker = work(concurrency=2)
    worker.wait_for(lambda: len(worker.events()) >= 2)
    queue.put(max_attempt_seconds=2)
    wait_for_counts(worker, queue, succeeded=50, dead=2)
    for id in hung, other:
        assert (queue.read(id)["error_class"], queue.read(id)["last_error"]) == ("attempt_timeout", "the attempt exceeded the time limit of 2 s")
    if language != "typescript":  # a pending promise has no stack
        assert "hold" in cause_of(queue, hung)["culprit"]
    worker.stop()


def test_the_time_limit_cancels_the_handler(work, queue):
    queue.put(max_retries=1, max_attempt_seconds=2)
    [id] = send(queue, "watch")
    worker = work()
    worker.wait_for(lambda: worker.events("cancelled") and queue.counts()["dead"])
    assert queue.read(id)["error_class"] == "attempt_timeout"


@pytest.mark.parametrize("language", ["python", "django", "go", "java"])  # a pending promise holds no thread
def test_too_many_hung_handlers_end_the_worker(work, queue):
    queue.put(max_retries=1, max_attempt_seconds=1)
    for _ in range(4):
        send(queue, *["gate never"] * 32)
    assert "hung; restart the process" in work(concurrency=32).answer()["error"]


def announce_shutdown(worker, queue, id):
    """Sends SIGTERM, and waits for the extension that it causes."""
    worker.wait_for(worker.events)
    queue.client.now = at(1)
    queue.read(id)
    worker.process.terminate()
    worker.wait_for(lambda: queue.read(id)["lease_expires_at"] == at(3601))


def test_sigterm_finishes_the_running_job_and_starts_no_other(work, queue):
    [id] = send(queue, "gate gate")
    worker = work(concurrency=2, lease=3600)
    announce_shutdown(worker, queue, id)
    [late] = send(queue, "good")
    worker.open_gate()
    assert worker.answer() == {"result": None} and len(worker.events()) == 1
    assert [(m["id"], m["status"], m["retry_count"]) for m in queue.all()] == [(id, "succeeded", 0), (late, "pending", 0)]


def test_a_kill_during_the_shutdown_uses_no_attempt(work, queue):
    [id] = send(queue, "gate never")
    worker = work(lease=3600)
    announce_shutdown(worker, queue, id)
    worker.process.kill()
    worker.process.wait()
    m = queue.read(id, now=at(4000))
    assert (m["status"], m["retry_count"]) == ("pending", 0)


def test_the_end_of_the_grace_period_releases_the_message(work, queue):
    [id] = send(queue, "gate never")
    worker = work(concurrency=2, grace=0.1)
    worker.wait_for(worker.events)
    worker.process.terminate()
    worker.answer()  # on a slow machine, an error says that the release was not confirmed in time
    eventually(lambda: queue.read(id)["status"] == "pending")
    assert queue.read(id)["retry_count"] == 0 and len(worker.events()) == 1


def test_the_grace_period_limits_the_wait_for_a_server_that_hangs(work, connect, queue, proxy):
    end = threading.Event()
    proxy.intercept = lambda path, forward: forward() if path.endswith("/claim") else end.wait() and None
    send(queue, "gate never")
    worker = work(connect(proxy.address, timeout=600, retry=600), lease=3600, grace=0.1)
    worker.wait_for(worker.events)
    worker.process.terminate()
    try:
        assert worker.answer().get("kind") in (None, "unavailable")
    finally:
        end.set()


def test_outcomes_survive_a_kill_and_move_to_the_second_address(work, connect, orders):
    queue = orders(test_clock=True)
    ids = send(queue, *["gate gate"] * 10)
    with reserved_port() as port:
        worker = work(connect(f"{queue.url},127.0.0.1:{port}"), queue="orders", concurrency=3)
        worker.wait_for(lambda: len(worker.events()) == 3)
        queue.client.close()
        queue.server.kill()
        worker.open_gate()
        worker.wait_for(lambda: "retrying" in worker.output.read_text())
        queue.server.http = f"127.0.0.1:{port}"
        queue.server.start()
    wait_for_counts(worker, queue, succeeded=10)
    assert sorted(event["id"] for event in worker.events()) == ids


def test_a_kill_under_load_loses_and_duplicates_no_message(work, connect, orders):
    queue = orders()
    queue.put(lease_seconds=2, max_retries=250, backoff={"kind": "fixed", "base_seconds": 0})
    worker, producer, sent = work(connect(queue.url), queue="orders", concurrency=8), connect(queue.url, retry=600), []
    for number in range(8):
        producer.send("batch", queue="orders", jobs=[{"text": "good"}] * 50)
        if number == 4:
            worker.wait_for(worker.events)
            queue.client.close()
            queue.server.restart(kill=True)
        sent += [id for id, _ in producer.answer()["result"]]
    wait_for_counts(worker, queue, succeeded=400, pending=0, processing=0)
    runs = collections.Counter(event["id"] for event in worker.events())
    assert sorted(runs) == sent and all(runs[m["id"]] <= m["deliveries"] for m in queue.all())


def test_replicas_in_containers_have_their_own_names_and_process_ids(work, connect, queue, proxy):
    """Each is process 1 of its own host."""
    send(queue, *["gate never"] * 3)
    for number in range(3):
        wrapper = [*in_container(["unshare", "--uts"]), "sh", "-c", f'hostname pod-{number} && exec "$@"', "sh"]
        worker = work(connect(proxy.address, wrapper))
        worker.wait_for(worker.events)
    assert [json.loads(body)["worker"] for _, _, body in proxy.requests[:3]] == [m["worker"] for m in queue.all()] == [
        "pod-0:1", "pod-1:1", "pod-2:1"]
    assert len({id for id in proxy.processes if re.fullmatch("[0-9a-f]{32}", id)}) == len(set(proxy.processes)) == 3


def test_all_clients_of_a_process_send_one_id(work, connect, queue, proxy):
    program = connect(proxy.address)
    program.call("enqueue", queue=queue.name, job={"text": "good"})
    program.call("connect", server=proxy.address, timeout=120)
    wait_for_counts(work(program), queue, succeeded=1)
    assert len(proxy.processes) >= 3 and len(set(proxy.processes)) == 1
