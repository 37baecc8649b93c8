"""What stays visible when copies of masked values are hidden. tests/matrix/test_markers.py shows that the values do not."""
import json
import pprint

import pytest

from lib.access import administrator, grant
from lib.client import Client, at
from lib.masked_copies import HIDDEN, IBAN, MASK, PAYLOAD, check_that_a_fan_out_keeps_the_mask, die, redrive, redrive_out_of_a_masked_queue
from lib.observe import eventually


def test_only_the_quotation_is_hidden(queue):
    queue.put(mask=MASK)
    letter = die(queue, key=IBAN, headers={"x-exception-message": f"bad {IBAN}", "shop": "north"})
    assert (letter["last_error"], letter["key"]) == (f"no account {HIDDEN} here", HIDDEN)
    assert letter["headers"] == {"x-exception-message": HIDDEN, "shop": "north"}
    assert queue.attempts(letter)[-1]["error"] == letter["last_error"]
    die(queue, PAYLOAD.replace("Ann", "Bob"), "no account ACCOUNT-of-Bob here")
    assert [(g["title"], g["count"]) for g in queue.groups()] == [(f"Invalid: no account {HIDDEN} here", 2)]
    assert [len(queue.letters(q)) for q in (f"message:*{IBAN}*", f"text:{IBAN}", f"key:{IBAN}", "text:here")] == [0, 0, 0, 2]


def test_a_filter_cannot_probe_an_error_that_quotes_a_header(queue):
    queue.put(mask=MASK)
    die(queue, "{}", headers={"auth": IBAN})
    assert [len(queue.letters(q)) for q in ("message:*ACCOUNT*", "message:*here")] == [0, 1]


@pytest.mark.parametrize("payload, error", [(f'{{"account": "{IBAN}", "n', f"no account {HIDDEN} here"),
                                            pytest.param(PAYLOAD + " " * 300_000, HIDDEN, id="large")])
def test_the_error_of_a_payload_that_is_hidden_whole(queue, payload, error):
    queue.put(mask=MASK)
    letter = die(queue, payload)
    assert (letter["error_class"], letter["last_error"]) == ("Invalid", error)


def test_a_new_mask_rewrites_titles(start):
    client = Client(start(test_clock=False))
    queue = client.queue("q")
    queue.replay(die(queue, error_class="Gone"))
    queue.succeed(queue.claim())
    die(queue)
    keys = {g["key"] for g in queue.groups(all="yes")}
    queue.put(mask=MASK)
    client.server.restart()
    groups = Client(client.server).groups(all="yes")
    assert sorted(g["title"] for g in groups) == [f"Gone: {HIDDEN}", f"Invalid: no account {HIDDEN} here"]
    assert {g["key"] for g in groups} == keys


def test_a_mask_of_a_recreated_queue_rewrites_titles(start):
    client = Client(start(test_clock=False))
    client.queue("dlq").put()
    queue = client.queue("q")
    queue.put(dead_target={"queue": "dlq"})
    die(queue)
    queue.delete()
    queue.put(mask=MASK)
    assert [g["title"] for g in client.groups()] == [f"Invalid: no account {HIDDEN} here"]


def test_a_job_shows_what_is_not_masked(client, queue):
    queue.put(mask=MASK)
    die(queue)
    patch = [{"op": "set", "path": "payload.n", "value": 2}, {"op": "set", "path": "payload.customer", "value": {"iban": "new"}}]
    terms = 'payload.n:1 OR -(payload.customer.iban:{} header.shop:a) payload.**.x:{} header."auth:a":{} text:{}'
    job = client.post("/redrives", {"queue": queue.name, "filter": terms.format('"a b"', 1, "c*", "d"), "patch": patch}).json
    assert job["patch"] == [patch[0], {**patch[1], "value": HIDDEN}]
    assert job["filter"] == client.audit(queue=queue.name, order="newest")[0]["scope"] == terms.format(*[HIDDEN] * 4)
    eventually(queue.claim)


def test_a_patched_copy_hides_the_error_headers_of_its_original(queue):
    queue.put(mask=MASK)
    letter = die(queue, headers={"x-exception-message": f"bad {IBAN}"})
    queue.edit(letter, patch=[{"op": "remove", "path": "payload.customer"}])
    assert queue.list(status="pending")[0]["headers"] == {"x-exception-message": HIDDEN}
    assert queue.claim()["headers"] == {"x-exception-message": f"bad {IBAN}"}


def test_an_operator_can_replay_and_edit_a_message_with_a_copied_mask(start):
    admin = administrator(start, test_clock=False)
    target, operator = admin.queue("target"), grant(admin, "operate").queue("target")
    target.put()
    admin.queue("source").put(mask=MASK, forward_to="target")
    admin.queue("source").enqueue(PAYLOAD)
    eventually(target.list)
    operator.replay(target.fail(target.claim(), permanent=True))
    operator.edit(target.fail(target.claim(), permanent=True), patch=[{"op": "set", "path": "payload.n", "value": 2}])
    admin.server.restart(kill=True)
    shown = Client(admin.server, token=admin.token).queue("target").all()
    assert len(shown) == 2 and IBAN not in json.dumps(shown)


def test_the_doctor_reports_entries_that_match_nothing(client, queue):
    def facts():
        return [f["fact"] for f in client.get(f"/doctor?queue={queue.name}").json["findings"] if f["code"] == "D30"]

    queue.put(mask=[*MASK, "payload.Email"])
    assert facts() == []
    die(queue)
    queue.enqueue('{"email": "a"}', priority=5)
    assert facts() == ["the mask hides nothing at header.auth*, payload.Email in 2 recent messages"]
    queue.enqueue('{"Email": "a"}', headers={"auth": "a"})
    assert facts() == []
    queue.batch([{"payload": "{}"}] * 100)
    assert "payload.customer.iban" in facts()[0]


@pytest.mark.parametrize("value, quoted", [("erika.mustermann@example.org", "{'n': 1, 'cu...mann@example.org'}"),
                                           (" erika@example.org ", "erika@example.org"), ("DE89 3704 0044 0532", "DE89370400440532"),
                                           ("Bearer sk_live_51Habcdefgh", "sk_live_51Habcdefgh")])
def test_a_value_that_the_application_has_shortened(queue, value, quoted):
    queue.put(mask=MASK)
    error = die(queue, json.dumps({"customer": {"iban": value}}), f"bad input {quoted}; wait...and retry")["last_error"]
    assert HIDDEN in error and quoted[-12:-2] not in error and error.endswith("wait...and retry")


def test_a_patch_cannot_send_a_placeholder(queue):
    queue.put(mask=MASK)
    queue.edit(die(queue), patch=[{"op": "set", "path": "payload.customer", "value": {"iban": HIDDEN, "zip": 1}}], expect=422)


def test_a_value_that_pprint_has_wrapped(queue):
    address = "Erika Mustermann, Heidestrasse 17, 51147 Koeln, Germany"
    queue.put(mask=MASK)
    letter = die(queue, json.dumps({"customer": {"iban": address}}), pprint.pformat({"iban": address}, width=40))
    assert letter["last_error"] == f"{{'iban': '{HIDDEN}'}}"


def test_a_negated_term_does_not_select_by_a_hidden_copy(queue):
    queue.put(mask=MASK)
    die(queue, error_class=f"E{IBAN}", properties={"correlation_id": IBAN, "message_id": IBAN})
    assert [queue.letters(f"-{term}{IBAN}") for term in ("correlation_id:", "message_id:", "error:E")] == [[], [], []]


@pytest.mark.parametrize("entry, other, is_moved", [("payload.ibna", "ping", False), ("payload.**.ibna", '{"a": "Hi {name}"}', False),
                                                    ("payload.ibna", "{}", True)])
def test_the_doctor_reports_a_misspelt_entry_that_hides_other_content(client, queue, entry, other, is_moved):
    client.queue(f"{queue.name}-dlq").put()
    queue.put(mask=[entry], dead_target={"queue": f"{queue.name}-dlq"} if is_moved else None)
    die(queue)
    die(queue, other)
    assert "D30" in [f["code"] for f in client.get(f"/doctor?queue={queue.name}").json["findings"]]


def test_a_mask_survives_a_redrive_elsewhere_and_a_later_fan_out(start):
    client = Client(start(test_clock=False))
    redrive_out_of_a_masked_queue(client)
    check_that_a_fan_out_keeps_the_mask(client)


def route_to(queue, **arguments):
    return {"amqp": {"arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue.name, **arguments}}}


def schedule(client, **policy):
    """Sends a message through a delay queue to a masked queue, and claims it there."""
    delay, orders = client.queue("delay"), client.queue("orders")
    orders.put(mask=MASK, **policy)
    delay.put(protocols=route_to(orders, **{"x-message-ttl": 5000}))
    delay.enqueue(PAYLOAD)
    client.now = at(6)
    eventually(lambda: orders.list(status="pending"))
    return delay, orders, orders.claim()


def test_a_retry_stays_masked_in_the_delay_queue_that_was_its_first_queue(start):
    client = Client(start(), now=at(0))
    delay, orders, message = schedule(client, protocols=route_to(client.queue("delay")))
    orders.fail(message, permanent=True, error=f"no account {IBAN}")
    [retry] = delay.all()
    assert json.loads(retry["payload"])["customer"] == {"iban": HIDDEN}
    assert IBAN not in json.dumps([retry, delay.attempts(retry)])


def test_a_redrive_elsewhere_keeps_the_mask_of_the_queue_where_the_message_died(start):
    client = Client(start(), now=at(0))
    _, orders, message = schedule(client)
    orders.fail(message, permanent=True, error=f"no account {IBAN}")
    repair = client.queue("repair")
    repair.put()
    redrive(orders, repair)
    [sent] = repair.all()
    assert json.loads(sent["payload"])["customer"] == {"iban": HIDDEN}
    assert IBAN not in json.dumps([sent, repair.attempts(sent)])
