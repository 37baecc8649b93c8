"""The letters of several handlers in one dead-letter queue (docs/sources/frameworks.md#several-handlers)."""
import json
import subprocess

import pytest

from lib.server import NIXIE

WATERMILL = {"topic_poisoned": "events", "reason_poisoned": "database is down"}
FORMS = {"watermill": ("handler_poisoned", WATERMILL, {}),
         "mapped": ("service", {"x-error": "database is down"}, {"header-consumer": "service"})}
ORDERS = ["a", "b", "c"]


def fail(broker, handler, header="handler_poisoned", headers=WATERMILL, bodies=ORDERS):
    attributes = {name: {"DataType": "String", "StringValue": value} for name, value in {**headers, header: handler}.items()}
    broker.put(broker.dlq, bodies, MessageAttributes=attributes)


def causes(nixie):
    return {g["title"]: g for g in nixie.call("GET", "/groups?q=queue:orders")["groups"] if g["count"]}


def warnings(nixie, **members):
    return {w["code"]: w for w in nixie.redrive(dry_run=True, **members)["warnings"]}


@pytest.fixture
def table(broker):
    return {handler: broker.declare(f"{broker.work}-{handler}") for handler in ("billing", "mail")}


@pytest.mark.parametrize("is_remapped", [False, True])
@pytest.mark.parametrize("form", FORMS)
def test_each_handler_has_its_cause_and_its_queue(nixie, broker, table, form, is_remapped):
    header, headers, options = FORMS[form]
    options = {**options, "queues": json.dumps(table)}
    for handler in table:
        fail(broker, handler, header, headers)
    nixie.collect(6, options={} if is_remapped else options)
    if is_remapped:
        nixie.add(options=options)
        assert nixie.call("POST", "/sources/orders/remap", {})["changed"] == 6
    assert nixie.call("POST", "/sources/orders/remap", {})["changed"] == 0
    nixie.call("POST", "/queues/orders/regroup", {})
    assert {title: g["count"] for title, g in causes(nixie).items()} == {f"[header.{header}={name}] database is down": 3 for name in table}
    assert "ambiguous_origin" not in warnings(nixie)
    nixie.redrive()
    for queue in table.values():
        assert sorted(broker.take(queue, 3)) == ORDERS and broker.depth(queue) == 3


def test_a_plan_warns_of_several_handlers_for_one_destination(nixie, broker, table):
    fail(broker, "billing")
    fail(broker, "mail", headers={**WATERMILL, "_watermill_requeuer_retries": "2"}, bodies=["b", "c", "d"])
    letters = nixie.collect(6)
    found = warnings(nixie, topic=table["billing"], once=True)
    assert found["ambiguous_origin"]["sent_twice"] == 2 and "same_failure" not in found
    different = " OR ".join(f"id:{letter['id']}" for letter in letters if letter["payload"] in ("a", "d"))
    assert "several handlers" in warnings(nixie, topic=table["billing"], all=False, filter=different)["ambiguous_origin"]["message"]
    for cause in causes(nixie).values():
        assert "ambiguous_origin" not in warnings(nixie, topic=table["billing"], all=False, filter="group:" + cause["key"])


def test_a_remap_forgets_an_entry_that_was_removed(nixie, broker, table):
    fail(broker, "billing", bodies=["a"])
    assert nixie.collect(1, options={"queues": json.dumps(table)})[0]["source"]["topic"] == table["billing"]
    nixie.add()
    nixie.call("POST", "/sources/orders/remap", {})
    assert nixie.letters()[0]["source"]["topic"] == "events"


def test_the_connection_test_reports_unusable_names_in_the_table(nixie, broker, table):
    names = {**table, "audit": broker.work + "-adit", "other": broker.declare("other-" + broker.work)}
    notes = nixie.add(allow=[broker.work + "*"], options={"queues": json.dumps(names)})["notes"]
    missing, unlisted = [note["message"] for note in notes if note.get("option") == "queues"]
    assert f"The queue {names['audit']} " in missing and f"{names['other']}, which matches no pattern" in unlisted


def test_an_invalid_table_is_refused(nixie):
    for text in "billing=orders", '["orders"]', '{"billing": 1}', '{"billing": ""}':
        assert "options.queues" in nixie.refusal(options={"queues": text})


def test_apply_stores_a_table_and_warns_of_a_missing_queue(nixie, broker, table):
    def apply(**options):
        source = nixie.definition(options={"queues": json.dumps({**table, "audit": broker.work + "-adit"}), **options})
        done = subprocess.run([NIXIE, "--server", f"127.0.0.1:{nixie.server.port}", "apply", "-", "--yes"], text=True, check=True,
                              input=json.dumps({"sources": {"orders": source}}), capture_output=True)
        return [line for line in done.stderr.splitlines() if "warning" in line]

    [warning] = apply()
    assert f"The option queues names {broker.work}-adit" in warning
    [warning] = apply(credentials="absent")
    assert "could not be checked" in warning and nixie.call("GET", "/sources/orders")["options"]["credentials"] == "absent"
