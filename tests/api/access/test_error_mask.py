"""The mask entry `error` leaves the class and the frames. tests/matrix/test_error_markers.py checks every route for the rest."""
import json

import pytest

TRACES = {
    "charge (pay.py)": 'Traceback (most recent call last):\n  File "/app/pay.py", line 3, in charge\n    pay()\nPayError: a\nSecret: b\n',
    "com.shop.Pay.charge (Pay.java)": "a.WrapException: Secret\n\tat com.shop.Main.run(Main.java:1)\n"
                                      "Caused by: a.PayError: Secret\n\tat com.shop.Pay.charge(Pay.java:3)\n",
    "charge (pay.js)": "PayError: Secret\n    at charge (/app/pay.js:3:1) {\n  card: 'Secret'\n}\n",
    "Shop.Pay.Charge (unknown)": "Shop.PayError: Secret\n   at Shop.Pay.Charge(String card)\n",
    "main.Pay.Charge (pay.go)": "panic: Secret\n\ngoroutine 1 [running]:\nmain.(*Pay).Charge(0x1)\n\t/app/pay.go:3 +0x1d\n",
    "charge (pay.rb)": "/app/pay.rb:3:in `charge': Secret (PayError)\n\tfrom /app/main.rb:1:in `run'\n",
    "Pay->charge (Pay.php)": "PayError: Secret in /app/Pay.php:3\nStack trace:\n#0 /app/run.php(1): Pay->charge('Secret')\n#1 {main}\n",
}


def fail(queue, **failure):
    queue.enqueue('{"n": 1}', headers={"tenant": "acme"})
    return queue.fail(queue.claim(), permanent=True, **{"error_class": "PayError", "error": "bad Secret", **failure})


@pytest.mark.parametrize("culprit", TRACES)
def test_the_class_and_the_frames_stay(queue, culprit):
    queue.put(mask=["error"])
    fail(queue, detail=TRACES[culprit])
    [cause], [letter] = queue.groups(), queue.letters(attempts="yes")
    assert (cause["title"], cause["culprit"]) == ("PayError: [masked]", culprit)
    assert (letter["payload"], letter["headers"], letter["masked"]) == ('{"n": 1}', {"tenant": "acme"}, True)
    assert f"at {culprit.split()[0]} (" in json.dumps(letter) and "Secret" not in json.dumps(letter)


@pytest.mark.parametrize("name, trace", [
    ("DoesNotExist", 'Traceback (most recent call last):\n  File "/a.py", line 3, in load\nshop.User.DoesNotExist: a\nSecret: b\n'),
    ("ReadTimeout", "/a.rb:3:in `load': Secret (Net::ReadTimeout)\n"),
    ("PayError", 'Secret: a\nTraceback (most recent call last):\n  File "/a.py", line 3, in load\n'),
    ("PayError", "/a.rb:3:in `load': no (Secret)\n"),
])
def test_other_class_names_stay_only_where_they_are_certain(queue, name, trace):
    queue.put(mask=["error"])
    fail(queue, detail=trace)
    assert queue.groups()[0]["title"].endswith(f"{name}: [masked]")
    assert "Secret" not in json.dumps(queue.letters(attempts="yes"))


@pytest.mark.parametrize("term", ["message:*Secret*", "text:Secret"])
def test_a_filter_confirms_no_guess_until_the_entry_is_removed(queue, term):
    fail(queue, detail=TRACES["charge (pay.py)"])
    queue.put(mask=["error"])
    assert queue.letters(term) == [] and len(queue.letters("error:PayError")) == 1
    queue.put(mask=None)
    assert len(queue.letters(term)) == 1


def test_fingerprints_and_group_by_still_separate_causes(queue):
    queue.put(mask=["error"], group_by="header.tenant")
    for failure in ({"fingerprint": "Secret 1"}, {"fingerprint": "Secret 2", "error": "", "error_class": None}, {}):
        fail(queue, **failure)
    titles = [cause["title"] for cause in queue.groups()]
    assert len(titles) == 3 and "header.tenant=acme" in titles and "Secret" not in str(titles)


def test_an_archive_inherits_the_entry(client, queue):
    archive = client.queue(queue.name + "-archive")
    archive.put(archive={}, mask=["payload"])
    queue.put(mask=["error"])
    for path in ("", f"/subscriptions/{archive.name}", f"/subscriptions/{queue.name}"):
        client.put(f"/topics/{queue.name}{path}", {})
    assert archive.info()["policy"]["mask"] == ["payload", "error"]
