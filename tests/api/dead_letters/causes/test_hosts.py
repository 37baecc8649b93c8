"""A cause's title names the host of a network failure while all its letters share it."""
import json

import pytest

from lib.client import at
from lib.crashes import die, python

HOST, OTHER = "tax.partner.example", "eu-2.mail.partner.example"
LABEL = f" [host {HOST}]"


def status(host, n=1):
    return {"error_class": "HTTPError", "error": f"503 Server Error: Service Unavailable for url: https://{host}/rates/{n}"}


def timeout(host):
    """Only the wrapper has the host, and the worker reports neither its class nor its message."""
    cause = "\nThe above exception was the direct cause of the following exception:\n\n"
    return {"error": "failed", "detail": python("TimeoutError: timed out") + cause + python(f"ReadTimeout: Pool(host='{host}', port=443): no answer")}


def declared(host):
    """As the libraries send an error that lacks the host."""
    return {"error": "timed out", "detail": f"nixie-host {host}\n" + python("ReadTimeout: timed out")}


def title(queue, key):
    return queue.client.group(key)["title"]


@pytest.mark.parametrize("form", [
    "503 Server Error: Service Unavailable for url: https://{host}/rates/{n}",
    "Server error '503 Service Unavailable' for url 'https://ann:secret@{host}:8443/r?n={n}'\nMore: https://docs.example/503",
    "503, message='Service Unavailable', url='https://{host}/rates/{n}'",
    'Could not connect to the endpoint URL: "https://{host}/{n}"',
    'Post "https://{host}/rates/{n}": context deadline exceeded',
    'I/O error on GET request for "https://{host}/rates/{n}": Read timed out',
    "[503] during [GET] to [http://{host}/rates/{n}]",
    "request to https://{host}/rates/{n} failed",
    "Pool(host='{host}', port=443): Read timed out. (order {n})",
    "Cannot connect to host {host}:44{n} ssl:default",
    "Error 111 connecting to {host}:637{n}. Connection refused.",
    'connection to server at "{host}" (10.0.0.{n}), port 5432 failed',
    'could not translate host name "{host}" to address for order {n}',
])
@pytest.mark.parametrize("host", [HOST, OTHER, "10.1.2.3"])
def test_a_title_names_the_shared_host_once(queue, form, host):
    (key,) = {die(queue, form.format(host=host, n=n)) for n in (1, 2, 3)}
    assert title(queue, key).count(host) == 1 and "secret" not in title(queue, key)
    assert die(queue, form.format(host="maps.partner.example", n=4)) == die(queue, form.format(host=host, n=5)) == key
    assert host not in title(queue, key) and "maps" not in title(queue, key)


def test_the_host_comes_from_a_wrapper(queue):
    key = die(queue, **timeout(HOST))
    assert title(queue, key) == "TimeoutError: timed out" + LABEL
    assert die(queue, **timeout("eu." + HOST)) == key
    assert title(queue, key) == "TimeoutError: timed out"


def test_a_library_declares_the_host(queue):
    key = die(queue, **declared(HOST))
    assert title(queue, key) == "ReadTimeout: timed out" + LABEL
    assert die(queue, **declared("not a host")) == die(queue, "timed out", detail=python("ReadTimeout: timed out")) == key
    assert title(queue, key) == "ReadTimeout: timed out"


def test_a_declared_host_does_not_reveal_a_masked_url(queue):
    queue.put(mask=["payload.to"])
    queue.enqueue(json.dumps({"to": f"https://{HOST}/hook"}))
    letter = queue.fail(queue.claim(), permanent=True, **declared(HOST))
    assert queue.read(letter)["detail"].startswith("nixie-host [masked]\nTraceback")
    assert "partner" not in json.dumps([letter, queue.letters(), queue.attempts(letter), queue.groups()])


def test_an_ipv6_address_is_a_host(queue):
    assert title(queue, die(queue, **status("[2001:db8::7]:8443"))).endswith(" [host [2001:db8::7]]")


@pytest.mark.parametrize("error", [
    "the column is missing (Background on this error at: https://docs.example/e/20)",
    'the reply was {"url": "https://docs.example/e/20", "message": "no"}',
    "No route to host while sending",
    "Pool(host='2001:4860:4860::8888', port=443): no answer",
    "401 for url: https://ann:12/3@shop.example/orders",
    "503 for url: https://tax.part...",
    f"503 for url: https://{'a' * 101}.example/",
])
def test_no_host_is_guessed(queue, error):
    assert "[host" not in title(queue, die(queue, error))


def test_a_long_message_leaves_room_for_the_host(queue):
    for n in (1, 2):
        key = die(queue, f"order {n}: the tax service for url https://{HOST}/x said " + "no räte " * 40)
    assert title(queue, key).endswith(LABEL) and 190 < len(title(queue, key).encode()) <= 200


def discard_letters(queue):
    for letter in queue.letters():
        queue.discard(letter)


def test_a_cause_that_recurs_names_the_host_of_its_new_letters(queue):
    key = die(queue, **status(HOST))
    die(queue, **status(OTHER))
    discard_letters(queue)
    die(queue, **status(OTHER))
    assert title(queue, key).endswith(f" [host {OTHER}]")
    die(queue, **status(HOST))
    assert "partner" not in title(queue, key)


@pytest.mark.parametrize("seconds,is_named", [(60, False), (2 * 86400, True)])
def test_a_consumer_of_the_letters_does_not_make_the_host_alternate(queue, seconds, is_named):
    letters = queue.client.queue(queue.name + ".dlq")
    letters.put()
    queue.put(dead_target={"queue": letters.name})
    key = die(queue, **status(HOST))
    letters.succeed(letters.claim())
    later = at(seconds)
    queue.enqueue("x", now=later)
    queue.fail(queue.claim(now=later), now=later, permanent=True, **status(OTHER))
    assert (OTHER in title(queue, key), HOST in title(queue, key)) == (is_named, False)


def retry(queue, failure):
    queue.enqueue("x")
    queue.fail(queue.claim(), **failure)
    return queue.groups(retrying="yes")[0]["title"]


@pytest.mark.parametrize("failure", [status, timeout, declared])
def test_retrying_messages_must_share_the_host_too(queue, failure):
    assert [retry(queue, failure(HOST)) for _ in range(30)][-1].endswith(LABEL)
    assert "partner" not in retry(queue, failure(OTHER))


def test_old_letters_do_not_name_the_host_of_a_new_outage(queue):
    queue.put(max_retries=1)
    assert retry(queue, status(HOST)).endswith(LABEL)
    queue.put(max_retries=3)
    assert retry(queue, status(HOST)).endswith(LABEL)
    assert "partner" not in retry(queue, status(OTHER))
    assert [(group["count"], group["retrying"]["count"]) for group in queue.groups(retrying="yes")] == [(1, 2)]


def test_a_cause_without_letters_names_the_host_of_its_retrying_messages(queue):
    queue.put(max_retries=1)
    retry(queue, status(HOST))
    discard_letters(queue)
    queue.put(max_retries=3)
    assert retry(queue, status(OTHER)).endswith(f" [host {OTHER}]")


def test_a_merged_cause_loses_its_host(queue):
    target, other = die(queue, **status(HOST)), die(queue, **timeout(OTHER))
    assert queue.client.patch(f"/groups/{other}", {"merged_into": target}).status == 200
    assert die(queue, **timeout(OTHER)) == target
    assert "partner" not in title(queue, target)


def test_a_part_of_a_split_cause_has_no_host(queue):
    key = die(queue, **status(HOST))
    assert queue.client.patch(f"/groups/{key}", {"split_by": "payload.shop"}).status == 200
    queue.enqueue('{"shop": "north"}')
    part = queue.fail(queue.claim(), permanent=True, **status(OTHER))["death"]["group"]
    assert part != key and "partner" not in title(queue, part)


@pytest.mark.parametrize("failure", [status, timeout, declared])
@pytest.mark.parametrize("mask,value", [("payload.to", HOST), ("payload.to", "partner"), ("payload.to", f"HTTPS://{HOST.upper()}/hook"),
                                        ("error", "anything")])
@pytest.mark.parametrize("is_set_later", [False, True])
def test_a_mask_hides_the_host(queue, failure, mask, value, is_set_later):
    queue.put(mask=["payload.other" if is_set_later else mask])
    queue.enqueue(json.dumps({"to": value}))
    queue.fail(queue.claim(), permanent=True, **failure(HOST))
    assert queue.groups()[0]["title"].endswith(LABEL) == is_set_later
    queue.put(mask=[mask])
    assert "host" not in queue.groups()[0]["title"] and "tax" not in queue.groups()[0]["title"]
