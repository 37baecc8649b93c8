"""The package, its configuration and the producer."""
import importlib.metadata
import os
import pickle
import subprocess
import sys

import pytest
from lib.collector import certificate


@pytest.fixture
def producer(nixie, server):
    with nixie.Client(f"127.0.0.1:{server.port}") as client:
        yield client


def test_package_is_typed_and_needs_only_the_standard_library(site):
    distribution, = importlib.metadata.distributions(path=[str(site)])
    assert not distribution.requires
    assert {"py.typed", "LICENSE"} <= {file.name for file in distribution.files}
    subprocess.run([sys.executable, "-S", "-c", "import nixie; nixie.hooks.celery"], cwd=site, check=True)


def test_payloads_fields_and_batches(producer, queue):
    assert producer.enqueue_batch(queue.name, []) == []
    first = producer.enqueue(queue.name, "é", headers={"a": 1})
    rest = producer.enqueue_batch(queue.name, iter([b"\xff\x00", ("x", {"priority": 9})]), priority=1)
    assert [(m["id"], m["payload"] or m["payload_base64"], m.get("priority"), m.get("headers")) for m in queue.all()] == [
        (first, "é", None, {"a": 1}), (rest[0], "/wA=", 1, None), (rest[1], "x", 9, None)]
    assert producer.enqueue(queue.name, "a", idempotency_key="k") == producer.enqueue(queue.name, "b", idempotency_key="k")


def test_a_connection_is_reused_but_not_by_a_forked_process(nixie, proxy, queue):
    producer = nixie.Client(proxy.address)
    producer.enqueue(queue.name, "before")
    if (child := os.fork()) == 0:
        try:
            producer.enqueue(queue.name, "child")
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    producer.enqueue(queue.name, "after")
    before, in_child, after = (address for address, _, _ in proxy.requests)
    assert before == after != in_child


def test_refusals_name_their_cause(nixie, producer, server, queue):
    with pytest.raises(nixie.ApiError, match="422.*dealy_seconds") as caught:
        producer.enqueue(queue.name, "x", dealy_seconds=1)
    assert pickle.loads(pickle.dumps(caught.value)).status == 422
    with pytest.raises(nixie.ApiError, match="413"):
        producer.enqueue(queue.name, "x" * 20_000_000)
    queue.put(max_messages=1)
    queue.enqueue()
    with pytest.raises(nixie.UnavailableError, match="429"):
        nixie.Client(f"127.0.0.1:{server.port}", retry_seconds=0).enqueue(queue.name, "x")


def test_bad_arguments(nixie, producer):
    for call, message in [(lambda: producer.enqueue("q", {1}), "json.dumps"),
                          (lambda: producer.enqueue("", "x"), "queue name"),
                          (lambda: producer.enqueue_batch("q", "text"), "list of payloads"),
                          (lambda: producer.enqueue_batch("q", ["x"] * 1001), "at most 1000"),
                          (lambda: producer.enqueue_batch("q", ["x", "y"], idempotency_key="k"), "its own"),
                          (lambda: nixie.Client("prod"), "HOST:PORT"),
                          (lambda: nixie.Client("amqp://127.0.0.1"), "HOST:PORT"),
                          (lambda: nixie.Client("https://127.0.0.1", cacert="/nonexistent"), "CA file /nonexistent"),
                          (lambda: nixie.Client(token="a\nb"), "one line"),
                          (lambda: nixie.Worker("q", print, concurrency=0), "concurrency"),
                          (lambda: nixie.Worker("q", print, permanent=[ValueError]), "tuple"),
                          (lambda: nixie.Worker("q", lambda message: (yield)), "generator")]:
        with pytest.raises((TypeError, ValueError), match=message):
            call()


def test_tls_and_a_rotated_token_file(nixie, start, tmp_path, monkeypatch):
    cert, key = certificate(tmp_path, "nixie")
    server = start("--tls-cert", cert, "--tls-key", key, env={"NIXIE_TOKEN": "the-current-token"})
    token = tmp_path / "token"
    token.write_text("the-former-token")
    monkeypatch.setenv("NIXIE_SERVER", f"https://127.0.0.1:{server.port}/")
    monkeypatch.setenv("NIXIE_TOKEN_FILE", str(token))
    with pytest.raises(nixie.NixieError, match="NIXIE_CACERT"):
        nixie.Client().enqueue("q", "x")
    monkeypatch.setenv("NIXIE_CACERT", str(cert))
    producer = nixie.Client(retry_seconds=0, timeout=120)
    with pytest.raises(nixie.ApiError, match="401"):
        producer.enqueue("q", "x")
    token.write_bytes(b"\xef\xbb\xbfthe-current-token\r\n")
    first = producer.enqueue("q", "x")

    server.http = f"127.0.0.1:{server.port}"
    server.restart(kill=True)
    assert producer.enqueue("q", "x") > first  # a stale connection does not use up the only attempt
    producer.close()
