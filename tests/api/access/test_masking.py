"""A queue's mask hides values from people, but not from consumers."""
import base64
import json

import pika
import pytest

from lib.access import administrator, grant
from lib.client import Client
from lib.routes import READS
from lib.server import run
from lib.sqs import Failure, Raw

SECRET, HIDDEN = "4111-secret", "[masked]"
MASK = ["payload.card", "header.auth*"]
PAYLOAD, HEADERS = {"card": {"number": SECRET}, "amount": 1}, {"auth.token": SECRET, "shop": "a"}
PATCH = [{"op": "set", "path": "payload.amount", "value": 2}]


def dead_letter(queue, **policy):
    queue.put(**policy)
    queue.enqueue(json.dumps(PAYLOAD), headers=HEADERS, max_retries=1)
    claimed = queue.claim()
    assert (json.loads(claimed["payload"]), claimed["headers"]) == (PAYLOAD, HEADERS)
    return queue.fail(claimed)


@pytest.mark.parametrize("path, payload, shown", [
    ("a.b", '{"a": {"b": 1, "c": 1.10}, "b": 2}', '{"a":{"b":#,"c":1.10},"b":2}'),
    ("a.b", '[{"a": [{"b": 1}, {"b": 2}]}]', '[{"a":[{"b":#},{"b":#}]}]'),
    ("a.1", '{"a": [1, 2]}', '{"a":[#,#]}'),
    ("*.b", '{"x": {"b": 1}, "y": {}}', '{"x":{"b":#},"y":{}}'),
    ("a", '{"a": 1, "\\u0061": 2}', '{"a":#,"a":#}'),
    ("a.b", '{"a": "{\\"b\\": 1}"}', '{"a":#}'),
    ("a", '{"b":  1}', '{"b":  1}'),
    ("a", '{"a": "truncated', HIDDEN),
    pytest.param("a", "[" * 2000 + "]" * 2000, "[" * 32 + "#" + "]" * 32, id="deep"),
])
def test_paths(queue, path, payload, shown):
    queue.put(mask=[f"payload.{path}"])
    message = queue.enqueue(payload)
    assert queue.payload(message).decode() == shown.replace("#", f'"{HIDDEN}"')
    assert message.get("masked", False) == (shown != payload)


@pytest.mark.parametrize("encode", [base64.b64encode, base64.encodebytes])
def test_an_error_that_quotes_a_decoded_value(queue, encode):
    queue.put(mask=MASK)
    queue.enqueue(json.dumps({"card": encode(SECRET.encode()).decode()}))
    letter = queue.fail(queue.claim(), permanent=True, error=f"declined {SECRET}")
    assert letter["last_error"] == f"declined {HIDDEN}"


@pytest.mark.parametrize("mask", ["payload", ["card"], ["payload."], ["payload.a[0]"], ["headers.a"], [1], ["payload"] * 33])
def test_invalid_masks(queue, mask):
    assert queue.put(mask=mask, expect=422)["errors"][0]["field"] == "mask"


def test_a_large_payload_is_hidden_whole_also_after_a_restart(start):
    server = start("--payload-max", "4M")
    queue, payload = Client(server).queue("q"), json.dumps({"card": SECRET * 200_000})
    queue.put(mask=MASK)
    message = queue.enqueue(payload)
    server.restart(kill=True)
    queue = Client(server).queue("q")
    assert queue.payload(message).decode() == queue.list()[0]["payload"] == HIDDEN
    assert queue.claim()["payload"] == payload


@pytest.mark.parametrize("is_moved", [False, True])
def test_no_route_filter_or_command_reveals_a_value(start, is_moved):
    client = Client(start(test_clock=False))
    client.queue("dlq").put()
    letter = dead_letter(client.queue("q"), mask=MASK, dead_target={"queue": "dlq"} if is_moved else None)
    name = letter["queue"]
    assert json.loads(letter["payload"]) == {"card": HIDDEN, "amount": 1}
    for path in READS:
        assert SECRET.encode() not in client.get(path.format(queue=name, id=letter["id"], key=letter["death"]["group"], job=1)).body, path
    for more in ({}, {"patch": PATCH}):
        plan = client.post("/redrives", {"queue": name, "all": True, "dry_run": True, **more})
        assert plan.json["examples"] and SECRET.encode() not in plan.body
    for text, count in [("payload.amount:1 header.shop:a", 1), ("payload.card.number:4*", 0), ("-payload.card.number:5*", 0),
                        ("header.auth.token:4*", 0), ("-header.auth.token:5*", 0)]:
        assert len(client.letters(text)) == len(client.queue(name).list(q=text)) == count, text
        assert client.post("/discards", {"filter": text, "why": "other", "dry_run": True}).json["selected"] == count
    other = client.queue("q").enqueue(json.dumps({"card": "other", "amount": 2}))
    for command in (["show", letter["id"]], ["diff", letter["id"], other["id"]], ["export", name]):
        done = run(*map(str, command), "--server", f"{client.server.host}:{client.server.port}")
        assert "amount" in done.stdout and SECRET not in done.stdout, done
    assert "cannot be imported" in done.stderr


def test_a_masked_export_cannot_be_imported(client, queue):
    dead_letter(queue, mask=MASK)
    (error,) = client.take_in("copy", queue.letters(exact="yes"), expect=422)["errors"]
    assert (error["field"], error["code"]) == ("letters[0].masked", "not_allowed")


@pytest.mark.parametrize("edit", [{"patch": PATCH},
                                  {"payload": json.dumps({"amount": 2, "card": HIDDEN}), "headers": {"shop": "a", "auth.token": HIDDEN}}])
def test_an_edit_keeps_the_hidden_values(queue, edit):
    assert SECRET not in json.dumps(queue.edit(dead_letter(queue, mask=MASK), **edit))
    claimed = queue.claim()
    assert (json.loads(claimed["payload"]), claimed["headers"]) == ({**PAYLOAD, "amount": 2}, HEADERS)


def test_an_edit_cannot_move_a_hidden_value(queue):
    letter = dead_letter(queue, mask=MASK)
    for payload in ({"amount": HIDDEN}, {"card": {"number": HIDDEN}}, [{"card": HIDDEN}]):
        queue.edit(letter, payload=json.dumps(payload), expect=422)
    queue.edit(letter, payload=letter["payload"] + "not JSON", expect=422)
    queue.edit(letter, headers={"shop": HIDDEN}, expect=422)


@pytest.mark.parametrize("masked", ["q", "dlq"])
def test_an_operator_cannot_send_a_letter_to_a_queue_without_the_mask(start, masked):
    admin = administrator(start, test_clock=False)
    operator = grant(admin, "operate")
    for name in ("plain", "safe", "dlq"):
        admin.queue(name).put(mask=MASK if name in ("safe", masked) else None)
    letter = dead_letter(admin.queue("q"), mask=MASK if masked == "q" else None, dead_target={"queue": "dlq"})
    if masked == "dlq":
        for name in ("q", "dlq"):
            operator.queue(name).edit(letter, patch=PATCH, expect=403)
            assert operator.post("/redrives", {"queue": name, "all": True}).status == 403
        with pytest.raises(Failure, match="AccessDenied"):
            Raw(admin.server, "json", **{"X-Amz-Security-Token": operator.token})(
                "StartMessageMoveTask", SourceArn="arn:aws:sqs:us-east-1:000000000000:dlq")
    for to, status in (("plain", 403), ("safe", 202)):
        assert operator.post("/redrives", {"queue": "dlq", "all": True, "to": to, "patch": PATCH}).status == status


def test_typed_amqp_headers(amqp_server):
    queue = Client(amqp_server).queue("masked-headers")
    queue.put(mask=MASK)
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", amqp_server.amqp_port)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare(queue.name, durable=True)
        channel.basic_publish("", queue.name, b"{}", pika.BasicProperties(headers=HEADERS))
        queue.fail(queue.claim(), permanent=True)
        (letter,) = queue.letters(exact="yes")
        assert SECRET not in json.dumps(letter) and SECRET.encode() not in base64.b64decode(letter["envelope_base64"])
        queue.edit(letter, headers={**letter["headers"], "shop": "b"})
        assert channel.basic_get(queue.name, auto_ack=True)[1].headers["auth.token"] == SECRET


def test_every_value_of_a_repeated_header(client, queue):
    queue.put(mask=MASK)
    headers = [{"name": "auth", "type": "string", "value": f"{SECRET}-{i}"} for i in range(3)]
    reply = client.raw("POST", f"{queue.path}/messages", json.dumps({"payload": "{}", "header_list": headers}))
    assert reply.json["header_list"] and SECRET.encode() not in reply.body
    assert client.raw("POST", f"{queue.path}/claim").json["message"]["header_list"] == headers


def test_sqs_keeps_the_mask_and_receives_the_original(server, queue):
    sqs = Raw(server, "json")
    queue.put(mask=MASK)
    sqs("SetQueueAttributes", QueueUrl=queue.name, Attributes={"VisibilityTimeout": "5"})
    sqs("SendMessage", QueueUrl=queue.name, MessageBody=SECRET, MessageAttributes={"auth": {"DataType": "String", "StringValue": SECRET}})
    (message,) = queue.list()
    assert SECRET not in json.dumps(message)
    assert sqs("ReceiveMessage", QueueUrl=queue.name)["Messages"][0]["Body"] == SECRET


def test_the_mask_of_a_deleted_queue_in_the_middle_of_a_chain(start):
    client = Client(start())
    first, middle, last = (client.queue(name) for name in ("first", "middle", "last"))
    last.put()
    middle.put(mask=MASK, max_retries=1, dead_target={"queue": "last"})
    message = dead_letter(first, dead_target={"queue": "middle"})
    middle.fail(middle.claim(), permanent=True)
    path = f"/queues/last/messages/{message['id']}"
    for _ in range(2):  # the second queue of this name has not moved anything
        assert client.call("DELETE", "/queues/middle").status < 300
        client.server.restart()
        client = Client(client.server)
        assert client.get(path).json["masked"] and SECRET.encode() not in client.get(path).body
        client.queue("middle").put()
    assert client.call("PATCH", "/queues/middle", {"mask": None}).status == 200
    assert SECRET.encode() in client.get(path).body
