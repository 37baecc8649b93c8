"""The causes of real errors of pydantic, requests and httpx."""
import contextlib
import http.server
import json
import pathlib
import threading

import pytest

from lib import sdk
from lib.client import Client

ERRORS = pathlib.Path(__file__).resolve().parent / "errors"
VALIDATING = """
import json, nixie, pydantic

class Line(pydantic.BaseModel):
    quantity: int

class Order(pydantic.BaseModel):
    lines: list[Line]
    email: str

def handle(message):
    try:
        Order(**json.loads(message.payload))
    except pydantic.ValidationError as error:
        if {wraps}:
            raise nixie.PermanentError("the order is invalid") from error
        raise

nixie.Worker("jobs", handle).run()
"""
FETCHING = """
import json, nixie, {library}

def handle(message):
    {library}.get(json.loads(message.payload), timeout=2).raise_for_status()

nixie.Worker("jobs", handle, concurrency=4).run()
"""


@pytest.fixture
def fail_all(start, program):
    """fail_all(SOURCE, PAYLOADS) runs the worker until all messages are dead, and returns the number of letters by title."""
    server = start(test_clock=False)
    with contextlib.closing(Client(server)) as client:
        queue, workers = client.queue("jobs"), []
        queue.put(max_retries=1)

        def run(source, payloads, variant=""):
            sdk.python(ERRORS, variant=variant)
            if not workers:
                workers.append(program(source, server, ERRORS / f"build{variant}"))
            expected = queue.counts()["dead"] + len(payloads)
            for payload in payloads:
                queue.enqueue(json.dumps(payload))
            workers[0].until(lambda: queue.counts()["dead"] == expected, queue.counts)
            return {group["title"]: group["count"] for group in queue.groups()}
        yield run


@pytest.mark.parametrize("wraps", [False, True])
@pytest.mark.parametrize("variant,codes", [("", ["int_parsing", "missing"]), ("-pydantic1", ["type_error.integer", "value_error.missing"])])
def test_each_invalid_field_is_one_cause(fail_all, variant, codes, wraps):
    orders = [{"lines": [{"quantity": 1}] * good + [{"quantity": f"x{bad}"}] * bad, "email": "a"}
              for good, bad in [(0, 1), (1, 2), (3, 4), (0, 50), (7, 1000)]]
    titles = fail_all(VALIDATING.format(wraps=wraps), [*orders, {"lines": []}], variant)
    assert {title.partition("ValidationError: ")[2]: count for title, count in titles.items()} == {
        f"Order: lines.quantity ({codes[0]})": 5, f"Order: email ({codes[1]})": 1}


class Partner(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path.startswith("/unavailable"):
            self.send_error(503)

    def log_message(self, *_):
        pass


@pytest.fixture
def partner():
    """A server that answers /unavailable with 503, and other paths by closing the connection."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Partner) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.parametrize("library", ["requests", "httpx"])
def test_each_network_failure_names_its_host(fail_all, library, partner, refusing, hanging):
    source = FETCHING.format(library=library)
    urls = [f"http://ann:secret@{place}/{n}?key=secret" for n in (1, 2)
            for place in (f"{partner}/unavailable", f"{partner}/closed", refusing, hanging)]
    titles = fail_all(source, urls)
    assert list(titles.values()) == [2] * 4, titles
    assert all(title.endswith(" [host 127.0.0.1]") and "secret" not in title for title in titles), titles
    titles = fail_all(source, [urls[0].replace("127.0.0.1", "localhost")])
    assert [count for title, count in titles.items() if "[host" not in title] == [3], titles
