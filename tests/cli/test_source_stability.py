"""nixie source add names the experimental parts of a source, in one line on stderr."""
import json
import socket

import pytest
from clitools import Cli

from lib.sqs_source import SqsSource


@pytest.fixture
def nixie(start, tmp_path, live):
    source = SqsSource(start, tmp_path, live)
    source.cli = Cli(f"http://127.0.0.1:{source.server.port}", tmp_path)
    return source


def warnings_of_add(nixie, *flags):
    done = nixie.cli.run("source", "add", "orders", nixie.broker.url, "--dead", nixie.broker.dlq, "--option", "credentials=aws", *flags)
    assert done.returncode == 0 and json.loads(done.stdout)["kind"] == "sqs" and "experimental" not in done.stdout
    return [line for line in done.stderr.splitlines() if "experimental" in line]


def test_an_experimental_kind_is_named_once(nixie):
    [line] = warnings_of_add(nixie)
    assert line.endswith("support for sqs is experimental; see docs/reference/stability.md")
    assert "experimental" not in nixie.cli.run("source", "show", "orders").stderr


@pytest.mark.parametrize("header, parts", [("rbs2-error-details", "sqs, rebus"), ("x-exception-message", "sqs")])
def test_only_an_experimental_dialect_is_named(nixie, header, parts):
    nixie.broker.put(nixie.broker.dlq, ["a"], MessageAttributes={header: {"DataType": "String", "StringValue": "boom"}})
    assert nixie.collect(1)[0]["source"]["dialect"] in ("rebus", "spring")
    [line] = warnings_of_add(nixie, "--dry-run", "--replace")
    assert f"support for {parts} is experimental" in line


def test_a_stable_kind_is_not_named(nixie, fake):
    with socket.socket() as closed_port:
        closed_port.bind(("127.0.0.1", 0))
        url = f"kafka://127.0.0.1:{closed_port.getsockname()[1]}"
        reply = nixie.request("PUT", "/sources/orders?probe=false&dry_run=true", {"url": url, "dead": ["dlt"]})
    assert reply.status == 200 and reply.headers.get("nixie-experimental") is None
    done = fake(lambda *_: (200, reply.json)).cli.run("source", "add", "orders", url)
    assert done.returncode == 0 and "experimental" not in done.stderr
