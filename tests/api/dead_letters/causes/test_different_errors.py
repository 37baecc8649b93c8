"""Different errors stay apart when only `detail` has their message, or only a constraint's name or a reply's code tells them apart."""
import json

import pytest

from lib.crashes import die, python

FRAME = "\n    at async save (/app/dist/save.js:10:3)"


def die_with_detail(queue, detail, payload="x", **fields):
    queue.enqueue(payload)
    return queue.fail(queue.claim(), permanent=True, detail=detail, **({"error": None} | fields))["death"]["group"]


@pytest.mark.parametrize("form,title", [
    ("{}", "{}"),
    ("\n{}\n", "{}"),
    ("** (RuntimeError) {}\n    lib/shop.ex:7: Shop.run/1", "** (RuntimeError) {} lib/shop.ex:7: Shop.run/1"),
    ("{}" + FRAME, "{}"),
    ("nixie-task shop.charge\n{}", "[task shop.charge] {}"),
    ("QueryError: \nThe call was invalid:\n\n\n{}" + FRAME, "QueryError: The call was invalid: {}"),
    ("QueryError:\r\n{}\r" + FRAME, "QueryError: {}"),
    ("Error: failed\n    at run (/app/a.js:1:1)\nCaused by: QueryError: \n{}" + FRAME, "QueryError: {}"),
    ("org.kit.StoreException: \n### {}\n\tat com.shop.Orders.save(Orders.java:7)", "org.kit.StoreException: ### {}"),
    (python("AssertionError: \n{}"), "AssertionError: {}"),
])
def test_the_detail_has_the_message(queue, form, title):
    first, again, other = (die_with_detail(queue, form.format(text))
                           for text in ("the card of order 7 has expired", "the card of order 8 has expired", "the disk is full"))
    assert first == again != other
    assert queue.client.group(other)["title"] == title.format("the disk is full")


def test_a_reported_message_takes_precedence(queue):
    assert die(queue, "failed", detail="the disk is full") == die(queue, "failed", detail="the card has expired")


def test_the_log_after_an_exception_without_a_message_does_not_count(queue):
    keys = {die_with_detail(queue, f"java.lang.NullPointerException\n{line}\n\tat com.shop.Orders.save(Orders.java:7)")
            for line in ("the disk is full", "the card has expired")}
    assert len(keys) == 1


@pytest.mark.parametrize("mask,title", [("payload.name", "[masked] is banned"), ("error", "unknown error")])
def test_a_mask_applies_to_the_message_in_a_detail(queue, mask, title):
    queue.put(mask=[mask])
    die_with_detail(queue, "Rumpelstiltskin is banned", payload=json.dumps({"name": "Rumpelstiltskin"}))
    assert [group["title"] for group in queue.groups()] == [title]


@pytest.mark.parametrize("form", [
    'duplicate key value violates unique constraint "{name}"',
    'insert or update on table "orders" violates foreign key constraint "{name}"\nDETAIL:  Key (id)=({n}) is not present.',
    'duplicate key value violates unique constraint \\"{name}\\"',
    "ER_DUP_ENTRY: Duplicate entry '{n}' for key 'users.{name}'",
    "a foreign key constraint fails (`shop`.`orders`, CONSTRAINT `{name}` FOREIGN KEY (`owner`))",
    "Violation of UNIQUE KEY constraint '{name}'. The duplicate key value is ({n}).",
    "Cannot insert duplicate key row in object 'dbo.users' with unique index '{name}'.",
    "ORA-00001: unique constraint (SHOP.{name}) violated",
    "could not execute statement; SQL [n/a]; constraint [{name}]",
    "SQLITE_CONSTRAINT: CHECK constraint failed: {name}",
])
@pytest.mark.parametrize("names", [("UQ_1a2b3c4d5e6f708192a3b4c5d6e", "UQ_9f8e7d6c5b4a39281706f5e4d3c"), ("SYS_C0012345", "SYS_C0012346"),
                                   ("shop_order_user_id_1a2b3c4d_uniq", "shop_order_team_id_9f8e7d6c_uniq")])
def test_each_constraint_is_a_cause(queue, form, names):
    def violate(name, n):
        error = form.format(name=name, n=n)
        return die(queue, error, error_class="Error", detail=f"Error: {error}{FRAME}")

    key = violate(names[0], 1)
    assert violate(names[1], 2) != key == violate(names[0], 3)
    assert names[0] in queue.client.group(key)["title"]


@pytest.mark.parametrize("form", ["SMTPRecipientsRefused: {{'{0}@example.com': ({1}, b'5.0.0 <{0}@example.com> refused')}}",
                                  "SMTPDataError: ({1}, b\"{0}'s mail\")"])
def test_each_code_of_a_mail_server_is_a_cause(queue, form):
    first, again, other = (die_with_detail(queue, python(form.format(*reply))) for reply in [("ann", 550), ("bo", 550), ("ann", 554)])
    assert first == again != other
    title = queue.client.group(other)["title"]
    assert "554" in title and "@" not in title


@pytest.mark.parametrize("form", ["no value for key 'cus_1a2b3c{}'", "the constraint of order_1a2b3c{} is broken", "no index 'logs-2027-0{}'"])
def test_other_ids_stay_values(queue, form):
    assert die(queue, form.format(1)) == die(queue, form.format(2))
