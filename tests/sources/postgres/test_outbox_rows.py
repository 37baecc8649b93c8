"""How rows become messages, and which rows wait."""
import datetime
import json
import time

import pytest

from lib.alerting import Timeline, bodies, server_pager
from lib.false_clock import FalseClock
from lib.observe import eventually, findings, metric
from lib.webhooks import Endpoint


def seconds_of(text):
    return datetime.datetime.fromisoformat(text).replace(tzinfo=datetime.UTC).timestamp()


@pytest.mark.parametrize("message", [
    {"payload": "Größe \u0000 \"quoted\"", "headers": {"a": [1, 2.5]}, "key": "k", "priority": 3, "max_retries": 7},
    {"payload_base64": "/wA=", "header_list": [{"name": "n", "type": "int32", "value": 4}], "properties": {"message_id": "m"}},
    {"payload_null": True, "key": None}])
def test_a_row_gives_the_same_message_as_a_request(shop, message):
    shop.queue().batch([message])
    shop.database.insert(message)
    shop.database.wait_until_empty()
    sent, read = ({name: value for name, value in m.items() if name != "id" and "_at" not in name} for m in shop.queue().all())
    assert sent == read


def test_an_object_or_array_as_the_payload_is_stored_as_its_json(shop):
    documents = ['{"order":123456789012345678901234567890,"price":1.10,"name":"Größe"}', "[1,{}]", "{}"]
    for document in documents:
        shop.database.insert(f'{{"payload": {document}, "headers": {{"a": 1}}}}')
    shop.database.wait_until_empty()
    assert shop.payloads() == documents


def test_a_column_of_type_jsonb_works_too(shop):
    shop.database.execute("ALTER TABLE nixie_outbox ALTER message TYPE jsonb USING message::jsonb")
    shop.database.insert_numbered(2)
    shop.database.wait_until_empty()
    assert shop.payloads() == ["0", "1"]


def put_behind_a_view(database, message="message", condition="true"):
    """Returns the name of the view, through which a test observes or fails the source's statements."""
    database.execute(f"CREATE VIEW watched AS SELECT id, uuid, created_at, queue, {message} AS message FROM nixie_outbox WHERE {condition};"
                     "GRANT SELECT, DELETE ON watched TO nixie")
    return "watched"


def test_each_message_of_a_large_backlog_is_loaded_only_a_few_times(open_shop, database):
    database.execute("CREATE SEQUENCE loads; GRANT USAGE ON loads TO nixie; CREATE FUNCTION load(message text) RETURNS text STABLE "
                     "LANGUAGE plpgsql AS $$BEGIN PERFORM nextval('loads'); RETURN message; END$$")
    database.execute("INSERT INTO nixie_outbox (queue, message) SELECT 'orders', json_build_object('payload', repeat('x', 50000)) "
                     "FROM generate_series(1, 600)")
    shop = open_shop()
    shop.add(outbox=put_behind_a_view(database, message="load(message)"))
    shop.wait(consumed=600, lag=0)
    assert database.execute("SELECT last_value FROM loads") < 3 * 600


def test_after_a_read_has_timed_out_the_next_one_takes_one_row(open_shop, database):
    """The function stands for messages that load so slowly that a statement can take only five."""
    database.execute("""CREATE FUNCTION load(message text) RETURNS text STABLE LANGUAGE plpgsql AS $$BEGIN
        IF length(set_config('test.loads', concat(current_setting('test.loads', true), 'x'), true)) > 5 THEN
            RAISE query_canceled;
        END IF;
        RETURN message;
    END$$""")
    database.execute("INSERT INTO nixie_outbox (queue, message) SELECT 'orders', json_build_object('payload', repeat('x', 400000)) "
                     "FROM generate_series(1, 20)")
    shop = open_shop()
    shop.add(outbox=put_behind_a_view(database, message="load(message)"))
    shop.wait(consumed=20, lag=0, errors=1)


def test_a_failing_count_leaves_the_lag_unknown(open_shop, database):
    shop = open_shop()
    shop.queue().put(max_messages=2)
    database.insert_numbered(3)
    shop.add(outbox=put_behind_a_view(database, condition="1 / (strpos(current_query(), 'AS waiting') = 0)::int = 1"))
    shop.wait(state="full", consumed=2, lag=None, errors=0)
    shop.queue().put(max_messages=3)
    shop.wait(state="running", consumed=3, lag=0, errors=0)


def test_more_oversized_rows_than_a_batch_block_nothing_and_are_read_once_corrected(shop):
    shop.database.insert_numbered(1500, "q" * 2000)
    shop.database.insert({"payload": "later"})
    shop.wait(consumed=1, lag=1500)
    shop.database.execute("UPDATE nixie_outbox SET queue = 'orders'")
    shop.wait(consumed=1501, lag=0, warning=None)


def test_a_low_id_that_commits_late_is_read_and_a_rollback_is_not(shop):
    with shop.database.connect() as slow, shop.database.connect() as failed:
        for connection, payload in (slow, "slow"), (failed, "failed"):
            connection.execute("INSERT INTO nixie_outbox (queue, message) VALUES ('orders', %s)", [json.dumps({"payload": payload})])
        shop.database.insert({"payload": "quick"})
        shop.database.wait_until_empty()
        failed.rollback()
    shop.database.wait_until_empty()
    assert shop.payloads() == ["quick", "slow"]


def test_the_idempotency_key_is_the_users(shop):
    for payload, key in ("a", "k"), ("b", "k"), ("c", None), ("c", None):
        shop.database.insert({"payload": payload, "idempotency_key": key})
    shop.database.wait_until_empty()
    assert shop.payloads() == ["a", "c", "c"]
    assert (shop.status()["consumed"], shop.status()["repeated"]) == (3, 1)
    assert shop.queue().enqueue("d", idempotency_key="k", expect=200)["payload"] == "a"


def insert_with_key(database, row_id, uuid, payload, queue="orders"):
    database.execute("INSERT INTO nixie_outbox (id, uuid, queue, message) OVERRIDING SYSTEM VALUE VALUES (%s, %s, %s, %s)",
                     row_id, f"{uuid:032x}", queue, json.dumps({"payload": payload}))


def test_a_row_that_returns_is_recognized_and_counted_even_after_the_source_was_removed(shop):
    for _ in range(2):
        insert_with_key(shop.database, 1, 7, "once")
        shop.database.wait_until_empty()
    shop.wait(consumed=1, repeated=1)
    shop.client.delete("/sources/shop")
    shop.server.restart(kill=True)
    insert_with_key(shop.database, 1, 7, "once")
    shop.add()
    shop.wait(consumed=0, repeated=1, lag=0)
    assert shop.payloads() == ["once"]


def test_rows_with_the_same_uuid_are_all_stored_even_if_one_waits_between_the_others(open_shop, database):
    shop = open_shop()
    shop.queue("orders-full").put(max_messages=1)
    for row_id, queue in enumerate(["orders-full", "orders", "orders-full", "orders"]):
        insert_with_key(database, row_id, 0, str(row_id), queue)
    shop.add()
    shop.wait(state="full", lag=1, consumed=3)
    shop.queue("orders-full").put(max_messages=2)
    database.wait_until_empty()
    assert (shop.payloads(), shop.payloads("orders-full"), shop.status()["repeated"]) == (["1", "3"], ["0", "2"], 0)


def test_the_id_of_one_receipt_and_the_uuid_of_another_are_a_new_row(shop):
    for row_id in 2, 1:
        insert_with_key(shop.database, row_id, row_id, "old")
        shop.database.wait_until_empty()
    shop.server.kill()
    insert_with_key(shop.database, 1, 2, "new")
    shop.server.start()
    shop.database.wait_until_empty()
    assert shop.payloads() == ["old", "old", "new"]


def insert_again(database, **columns):
    """Always gives the row the id 1, as after a restart of the sequence."""
    row = {"uuid": f"{0:032}", "created_at": "2020-01-01", "queue": "orders", "message": '{"payload": "a"}', **columns}
    database.execute("INSERT INTO nixie_outbox (id, uuid, created_at, queue, message) OVERRIDING SYSTEM VALUE VALUES (1, %s, %s, %s, %s)",
                     *row.values())


@pytest.mark.parametrize("is_killed", [False, True])
def test_with_a_constant_uuid_and_a_reused_id_only_an_equal_row_is_a_repeat(shop, is_killed):
    other = '{"payload": "b"}'
    rows = [{}, {"message": other}, {"queue": "orders-b"}, {"created_at": "2020-01-02"}, {"uuid": "7" * 32},
            {"uuid": "7" * 32, "message": other}]
    for columns in [*rows, rows[0], rows[-1]]:
        if is_killed:
            shop.server.kill()
        insert_again(shop.database, **columns)
        if is_killed:
            shop.server.start()
        shop.database.wait_until_empty()
    assert (shop.payloads(), shop.payloads("orders-b")) == (["a", "b", "a", "a", "b"], ["a"])


@pytest.mark.parametrize("uuid, change, payloads", [
    ("gen_random_uuid()", "ALTER TABLE nixie_outbox ALTER message TYPE jsonb USING message::jsonb", ["0", "1"]),
    (f"'{7:032}'", "TRUNCATE nixie_outbox RESTART IDENTITY; INSERT INTO nixie_outbox (queue, message) "
                   "SELECT 'orders', json_build_object('payload', 'new') FROM generate_series(1, 2)", ["0", "1", "new", "new"])],
    ids=["a migration", "new rows with the same ids and uuid"])
def test_a_change_of_the_table_between_a_read_and_its_deletion(shop, database, uuid, change, payloads):
    database.execute(f"ALTER TABLE nixie_outbox ALTER uuid SET DEFAULT {uuid}")
    database.insert_numbered(1)
    database.wait_until_empty()
    shop.client.post("/sources/shop/pause")
    shop.wait(state="paused")
    database.insert_numbered(1, first=1)
    shop.wait(lag=1)
    with database.connect() as migration:
        migration.execute("LOCK nixie_outbox IN SHARE MODE")
        shop.client.post("/sources/shop/resume")
        shop.wait(consumed=2)
        migration.execute(change)
    database.wait_until_empty()
    assert shop.payloads() == payloads


def test_the_advised_change_of_created_at_repeats_no_stored_row(open_shop, database):
    database.execute("ALTER TABLE nixie_outbox ALTER created_at TYPE timestamp")
    shop = open_shop()
    [advice] = [note["message"] for note in shop.add()["notes"] if "created_at" in note["message"]]
    with database.connect() as migration:
        shop.client.post("/sources/shop/pause")
        shop.wait(state="paused")
        database.insert({"payload": "once"})
        migration.execute("SELECT FROM nixie_outbox FOR UPDATE")
        shop.client.post("/sources/shop/resume")
        shop.wait(consumed=1)
        shop.server.kill()
        migration.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'nixie' AND datname = current_database()")
        migration.execute(advice.partition("run: ")[2])
    assert database.count() == 1
    shop.server.start()
    database.wait_until_empty()
    assert shop.payloads() == ["once"]


@pytest.mark.parametrize("clock_lead", [0, 7200, -7200])
def test_a_delay_counts_from_created_at_even_if_the_clocks_differ(open_shop, tmp_path, clock_lead):
    clock = FalseClock(tmp_path / "clock")
    clock.shift(f"{clock_lead:+}")
    shop = open_shop(env=clock.env)
    shop.queue("orders-late").put(delay_seconds=3600)
    shop.add()
    shop.database.insert({"payload": "due", "delay_seconds": 3600}, age=3601)
    shop.database.insert({"payload": "waits", "delay_seconds": 3600}, age=600)
    shop.database.insert({"payload": "waits"}, "orders-late", age=600)
    shop.database.wait_until_empty()
    assert [m["payload"] for m in shop.queue().claim_many(2)] == ["due"]
    for waiting in shop.queue().all()[1], shop.queue("orders-late").all()[0]:
        assert seconds_of(waiting["available_at"]) - seconds_of(waiting["created_at"]) == pytest.approx(3000, abs=60)


def test_odd_times_block_nothing(shop):
    for created_at in "infinity", "-infinity", "0001-01-01", "200000-01-01":
        shop.database.execute("""INSERT INTO nixie_outbox (created_at, queue, message) VALUES (%s, 'orders', '{"payload": ""}')""", created_at)
    shop.database.wait_until_empty()
    assert len(shop.queue().claim_many(10)) == 4


def test_rows_for_full_queues_stay_in_order_while_other_queues_go_on(shop):
    full = ["orders-a", "orders-it's \\ full"]
    for name in full:
        shop.queue(name).put(max_messages=400)
        shop.database.insert_numbered(2000, name)
    shop.database.insert_numbered(5)
    shop.wait(state="full", lag=3200, warning=None)
    assert len(shop.payloads()) == 5
    for name in full:
        queue, taken = shop.queue(name), []
        while len(taken) < 2000:
            if claimed := queue.claim_many(300, wait_seconds=5):
                queue.settle([{"id": m["id"], "action": "succeed"} for m in claimed])
            taken += [int(m["payload"]) for m in claimed]
        assert taken == list(range(2000))
    shop.wait(state="running", lag=0)


def test_a_small_row_does_not_pass_a_large_one_that_waits(shop):
    queue = shop.queue()
    queue.put(max_bytes=100)
    queue.enqueue("a" * 50)
    shop.database.insert({"payload": "b" * 60})
    shop.database.insert({"payload": "c"})
    shop.wait(state="full", lag=2)
    queue.succeed(queue.claim())
    shop.database.wait_until_empty()
    assert [m["payload"][0] for m in queue.claim_many(5)] == ["b", "c"]


def test_a_queue_that_declares_its_overflow_gets_the_row(shop):
    shop.queue().put(max_messages=1, overflow="dead")
    shop.database.insert_numbered(3)
    shop.database.wait_until_empty()
    assert sorted(letter["payload"] for letter in shop.queue().letters("reason:max_length")) == ["1", "2"]


def test_a_full_disk_leaves_the_rows_in_the_table(open_shop, mount_disk):
    shop = open_shop(data=mount_disk(48) / "data", env={"NIXIE_SEGMENT_BYTES": "4M"})
    shop.add()
    shop.database.execute("INSERT INTO nixie_outbox (queue, message) SELECT 'orders', json_build_object('payload', lpad(n::text, 20000)) "
                          "FROM generate_series(0, 2999) n")
    assert shop.wait(state="full")["error"] is None and shop.database.count() > 0
    queue, taken = shop.queue(), []
    while len(taken) < 3000:
        if claimed := queue.claim_many(100, wait_seconds=5):
            queue.settle([{"id": m["id"], "action": "succeed"} for m in claimed])
        taken += [int(m["payload"]) for m in claimed]
    assert taken == list(range(3000))


@pytest.mark.parametrize("queue, size", [("orders", 600_000), ("q" * 2000, 1)])
def test_a_row_that_cannot_be_stored_whole_stays_and_is_reported(open_shop, queue, size):
    shop = open_shop("--payload-max", "64K", env={"NIXIE_SEGMENT_BYTES": "1M"}, test_clock=True)
    line = Timeline(shop.server)
    shop.add()
    shop.database.insert({"payload": "x" * size}, queue)
    shop.database.insert({"payload": "later"})
    shop.wait(state="running", lag=1, consumed=1)
    eventually(lambda: shop.status()["warning"])
    line.wait(300)
    status = shop.wait(state="failing", lag=1, consumed=1, collected=0)
    assert "the row with id 1 cannot be stored whole" in status["warning"] and status["warning"][:80] in status["error"]
    assert shop.payloads() == ["later"]
    shop.database.execute("DELETE FROM nixie_outbox")
    shop.wait(state="running", warning=None)


def test_rows_that_a_trigger_keeps_stop_the_source_without_repeats(shop):
    shop.database.execute("CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';"
                          "CREATE TRIGGER keep BEFORE DELETE ON nixie_outbox FOR EACH ROW EXECUTE FUNCTION keep()")
    shop.database.insert_numbered(2)
    assert "remove the trigger" in shop.wait(state="failing")["error"]
    shop.database.execute("DROP TRIGGER keep ON nixie_outbox")
    shop.database.wait_until_empty()
    assert shop.payloads() == ["0", "1"]


def test_waiting_rows_are_visible_and_page_after_five_minutes(open_shop):
    with Endpoint(200) as endpoint:
        shop = open_shop(*server_pager(endpoint), test_clock=True)
        line = Timeline(shop.server)
        shop.queue().put(max_messages=1)
        shop.add()
        assert shop.wait(state="running", lag=0)["oldest_seconds"] == 0
        for age in 0, 200, 100:
            shop.database.insert({"payload": "x"}, age=age)
        assert 200 <= shop.wait(state="full", lag=2)["oldest_seconds"] < 300
        assert 200 <= metric(shop.client, 'nixie_source_oldest_seconds{source="shop",kind="postgres"}') < 300
        assert metric(shop.client, 'nixie_source_lag{source="shop",kind="postgres"}') == 2
        line.wait(10)
        assert line.alerts() == []

        line.wait(290)
        assert shop.wait(state="failing")["error"].endswith("for 5 minutes or more: the queue orders is full")
        assert findings(shop.client)["D60"] == "critical"
        line.wait(10)
        line.await_delivery()
        assert [(body["subject"], body["state"]) for body in bodies(endpoint)] == [("shop", "failing")]

        shop.queue().put(max_messages=10)
        shop.wait(state="running", lag=0)
        line.wait(10, 60)
        line.await_delivery()
        assert bodies(endpoint)[-1]["state"] == "healthy"


@pytest.mark.parametrize("step_seconds, is_failing", [(90, False), (160, True)])
def test_a_moving_backlog_fails_only_if_its_rows_wait_for_five_minutes(open_shop, database, step_seconds, is_failing):
    """In each step, two rows arrive. They wait for three more steps, and are the lowest rows only in the last of those."""
    shop = open_shop(test_clock=True)
    line, queue, states = Timeline(shop.server), shop.queue(), []
    queue.put(max_messages=2)
    queue.batch([{"payload": "first"}] * 2)
    shop.add()
    for step in range(7):
        if step >= 4:
            queue.settle([{"id": m["id"], "action": "succeed"} for m in queue.claim_many(2)])
            shop.wait(consumed=2 * (step - 3), lag=6)
        line.wait(step_seconds)
        for row in 1, 2:  # the source fails at the second measurement, and a new lag shows that one has happened
            database.insert({"payload": "x"})
            status = shop.wait(lag=2 * min(step, 3) + row)
        states.append(status["state"])
    assert [state == "failing" for state in states] == [False] * 2 + [is_failing] * 5
    queue.put(max_messages=100)
    shop.wait(state="running", lag=0)


def test_an_old_row_that_leaves_at_once_is_no_failure(open_shop):
    shop = open_shop()
    shop.database.insert({"payload": "from before a downtime"}, age=86400)
    shop.add()
    states = set()
    eventually(lambda: states.add((status := shop.status())["state"]) or (status["lag"], status["consumed"]) == (0, 1))
    assert "failing" not in states


def test_old_rows_of_a_long_transaction_are_not_overdue(shop):
    shop.queue().put(max_messages=1)
    for _ in range(2):
        shop.database.insert({"payload": "x"}, age=400)
    for lag in range(1, 4):
        assert shop.wait(lag=lag, state="full")["oldest_seconds"] >= 400
        shop.database.insert({"payload": "x"}, age=400)


@pytest.mark.parametrize("zone, column", [("Europe/Berlin", "timestamp DEFAULT timezone('utc', now())"),
                                          ("America/New_York", "timestamp DEFAULT timezone('utc', now())"), ("UTC", "timestamptz")])
def test_without_a_usable_created_at_a_delay_counts_from_the_reading(open_shop, database, zone, column):
    database.execute(f"ALTER TABLE nixie_outbox DROP created_at, ADD created_at {column}; ALTER DATABASE {database.name} SET timezone = '{zone}'")
    shop = open_shop()
    [advice] = [note["message"] for note in shop.add()["notes"] if "created_at" in note["message"]]
    database.execute("INSERT INTO nixie_outbox (queue, message) VALUES ('orders', %s)", json.dumps({"payload": "x", "delay_seconds": 600}))
    database.wait_until_empty()
    [waiting] = shop.queue().all()
    assert seconds_of(waiting["available_at"]) - seconds_of(waiting["created_at"]) == pytest.approx(600, abs=30)
    database.execute(advice.partition("run: ")[2])
    assert "created_at" not in json.dumps(shop.add()["notes"])


def test_a_paused_source_takes_nothing_and_fails_with_an_overdue_row(open_shop):
    shop = open_shop(test_clock=True)
    line = Timeline(shop.server)
    shop.add()
    shop.client.post("/sources/shop/pause")
    shop.wait(state="paused", lag=0)
    shop.database.insert({"payload": "x"})
    shop.wait(state="paused", lag=1)
    line.wait(300)
    eventually(lambda: (shop.status()["error"] or "").endswith("the source is paused"))
    time.sleep(0.3)
    assert (shop.status()["state"], shop.status()["lag"], shop.database.count()) == ("failing", 1, 1)
    shop.client.post("/sources/shop/resume")
    shop.database.wait_until_empty()
