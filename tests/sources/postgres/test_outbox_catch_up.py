"""A uid call sees every row that was committed before it, or says that it may not."""
import concurrent.futures
import contextlib
import json
import socket

from lib.observe import eventually
from lib.outbox import Database
from lib.server import run

INSERT = "INSERT INTO nixie_outbox (queue, message) VALUES ('orders', %s)"
WRITERS, ROUNDS = 8, 40


def job(uid, payload="x", **members):
    return {"payload": payload, "uid": uid, **members}


def cli(shop, *args):
    return run(*args, "--server", f"http://{shop.server.host}:{shop.server.port}")


def pause(shop, action="pause"):
    assert cli(shop, "source", action, "shop").returncode == 0


def cancel_when_possible(queue, uid):
    """On a loaded machine, the source may be behind for a moment."""
    replies = []
    eventually(lambda: replies.append(queue.client.call("DELETE", f"{queue.path}/uids/{uid}")) or replies[-1].status != 503)
    assert replies[-1].status == 200 or len(replies) > 1 and "is discarded" in replies[-1].json["detail"], replies


def is_behind(reply):
    return "outbox_behind" in reply.json or "Nixie-Outbox" in reply.headers


def look_up(queue, uid):
    """Repeats the call only if the reply admits that it may be outdated."""
    replies = []
    eventually(lambda: replies.append(queue.client.get(f"{queue.path}/uids/{uid}")) or not is_behind(replies[-1]))
    return replies[-1].json


@contextlib.contextmanager
def locked(database):
    """No statement of the source gets an answer meanwhile."""
    with database.connect() as connection:
        connection.execute("LOCK TABLE nixie_outbox")
        yield connection


def test_the_first_row_of_a_new_queue(shop):
    shop.database.insert(job("a"))
    assert look_up(shop.queue(), "a")["payload"] == "x"


def test_concurrent_commits(shop):
    """Transactions overlap, so rows commit out of the order of their ids. Every call follows its own commit at once."""
    def write(writer):
        queue, uid = shop.queue(), f"visit-{writer}"
        with shop.database.connect() as connection:
            for number in range(ROUNDS):
                connection.execute(INSERT, [json.dumps(job(uid, str(number), delay_seconds=3600))])
                connection.execute("SELECT pg_sleep(random() / 200)")
                connection.commit()
                if (writer + number) % 2:
                    found = look_up(queue, uid)
                    assert (found["payload"], found["outcome"]) == (str(number), None)
                cancel_when_possible(queue, uid)

    with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(write, range(WRITERS)))
    shop.database.wait_until_empty()
    counts = shop.queue().counts()
    assert (counts["pending"], counts["discarded"]) == (0, WRITERS * ROUNDS)


def test_a_row_behind_several_batches(shop):
    with shop.database.connect() as connection:
        connection.execute("INSERT INTO nixie_outbox (queue, message) SELECT 'orders', '{\"payload\": \"n\"}' FROM generate_series(1, 20000)")
        connection.execute(INSERT, [json.dumps(job("last"))])
    assert look_up(shop.queue(), "last")["payload"] == "x"


def test_concurrent_calls_share_a_read_and_other_queues_cause_none(open_shop, database, network):
    shop, reads = open_shop(), []
    shop.add(url=database.url("?sslmode=disable", port=network.route(database.postgres.port)))
    for name in "orders", "other":
        shop.queue(name).enqueue(uid="a")
    look_up(shop.queue(), "a")
    network.edit_request = lambda data: reads.extend([1] * data.count(b"AS first_rows")) or data
    with contextlib.ExitStack() as stack:
        with locked(database):
            callers = [stack.enter_context(socket.create_connection((shop.server.host, shop.server.port), 60)) for _ in range(200)]
            for caller in callers:
                caller.sendall(b"GET /queues/orders/uids/a HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert "outbox_behind" not in shop.queue("other").by_uid("a")
            assert shop.queue("other").cancel_uid("a")["status"] == "discarded"
            reads.clear()
        assert all(caller.recv(12) == b"HTTP/1.1 200" for caller in callers)
    look_up(shop.queue(), "a")
    assert 0 < len(reads) < len(callers) / 2  # the source also polls


def assert_behind(shop, known):
    """The queue has one waiting message with the uid `known`."""
    queue = shop.queue()
    assert queue.by_uid("a")["payload"] == known and queue.by_uid("a")["outbox_behind"] is True
    refusal = queue.cancel_uid("a", expect=503)
    assert refusal["title"] == "outbox behind" and "waits any more; the source shop" in refusal["detail"]


def test_a_paused_source(shop):
    queue = shop.queue()
    queue.enqueue("old", uid="a")
    pause(shop)
    shop.database.insert(job("a", "new"))
    shop.database.insert(job("b"))
    assert_behind(shop, "old")
    assert queue.by_uid("a")["outcome"] == "discarded"
    for name, title in ("orders", "no such message"), ("orders-new", "no such queue"):
        unknown = shop.client.get(f"/queues/{name}/uids/b")
        assert (unknown.status, unknown.json["title"], unknown.headers["Nixie-Outbox"]) == (404, title, "behind")
        assert set(unknown.json) == {"type", "title", "status", "detail"} and "the source shop" in unknown.json["detail"]
    for uid in "ab":
        assert "waits any more" in queue.cancel_uid(uid, expect=503)["detail"]
    queue.enqueue(uid="c")
    queue.claim()
    assert "cannot be cancelled" in queue.cancel_uid("c", expect=503)["detail"]

    assert b"may hold a newer message" in cli(shop, "outcome", "orders", "a").stderr.encode()

    pause(shop, "resume")
    cancel_when_possible(queue, "a")
    found = look_up(queue, "a")
    assert (found["payload"], found["outcome"]) == ("new", "discarded")


def test_a_database_that_does_not_answer(shop):
    shop.queue().enqueue("old", uid="a")
    with locked(shop.database):
        assert_behind(shop, "old")


def test_a_full_queue_holds_back_only_its_own_calls(shop):
    shop.queue().put(max_messages=1)
    shop.database.insert(job("a", "old"))
    shop.database.insert(job("a", "new"))
    shop.database.insert(job("a", "other"), "orders-other")
    assert look_up(shop.queue("orders-other"), "a")["payload"] == "other"
    assert_behind(shop, "old")
    assert look_up(shop.queue(), "a")["payload"] == "new"  # the cancellation has made room


def test_calls_do_not_wait_for_a_queue_that_stays_full(shop):
    """If each waited for three seconds, they would not end in time."""
    queue, replies = shop.queue(), []
    queue.put(max_messages=1)
    for payload in "old", "new":
        shop.database.insert(job("a", payload))
    eventually(lambda: replies.append(queue.client.get(queue.path + "/uids/a")) or len(replies) == 100, 120)
    assert all(map(is_behind, replies))


def test_every_outbox_of_the_queue_is_read(shop, postgres):
    second = Database(postgres)
    shop.add(name="second", url=second.url())
    for number, database in enumerate([shop.database, second] * 5):
        database.insert(job("a", str(number)))
        assert look_up(shop.queue(), "a")["payload"] == str(number)
    with locked(second):
        assert "the source second" in shop.queue().by_uid("b", expect=404)["detail"]


def test_a_source_is_replaced_or_removed_during_a_call(shop):
    shop.queue().enqueue("old", uid="a")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        with locked(shop.database) as connection:
            connection.execute(INSERT, [json.dumps(job("a", "new"))])
            lookup = pool.submit(look_up, shop.queue(), "a")
            shop.add(query="?probe=false", allow=["orders"])
        assert lookup.result()["payload"] == "new"
        with locked(shop.database):
            lookup = pool.submit(look_up, shop.queue(), "a")
            assert shop.client.call("DELETE", "/sources/shop").status < 300
            assert lookup.result()["payload"] == "new"


def test_a_long_poll_loses_the_flag_once_the_source_has_caught_up(shop):
    queue = shop.queue()
    queue.enqueue("old", uid="a")
    pause(shop)
    shop.database.insert(job("b", delay_seconds=3600))
    assert queue.by_uid("a", wait=1)["outbox_behind"] is True
    with concurrent.futures.ThreadPoolExecutor() as pool:
        poll = pool.submit(shop.queue().by_uid, "a", wait=60)
        queue.by_uid("a", wait=1)
        pause(shop, "resume")
        look_up(queue, "a")
        queue.succeed(queue.claim())
        assert poll.result()["outcome"] == "succeeded" and "outbox_behind" not in poll.result()


def test_callers_that_leave_large_bodies_and_a_shutdown(shop):
    shop.queue().enqueue(uid="a")
    request = b"GET /queues/orders/uids/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%b"
    with locked(shop.database), contextlib.ExitStack() as stack:
        callers = [stack.enter_context(socket.create_connection((shop.server.host, shop.server.port), 60)) for _ in range(5)]
        for caller, size in zip(callers, (0, 200_000, 0, 200_000), strict=False):
            caller.sendall(request % (size, b" " * size))
        callers[0].close()
        callers[1].close()
        assert [caller.recv(12) for caller in callers[2:4]] == [b"HTTP/1.1 200"] * 2
        callers[4].sendall(request % (0, b""))
        shop.status()
        shop.server.stop()
