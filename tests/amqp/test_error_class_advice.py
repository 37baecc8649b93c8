"""The doctor's advice for dead letters without an error class works for AMQP consumers, whose rejections carry no error."""
import contextlib
import importlib

from lib.observe import eventually
from lib.server import ROOT


def test_the_advised_hook_removes_the_finding(broker, channel, queue, monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "clients/nixie-queue")
    nixie = importlib.import_module("nixie")
    reporter = nixie.Reporter(nixie.Client(f"http://127.0.0.1:{broker.port}"))

    def reject(numbers, hook):
        for number in numbers:
            channel.basic_publish("", queue, f"order {number}".encode())
            method, properties, body = channel.basic_get(queue)
            with contextlib.suppress(TimeoutError), hook(properties, body):
                raise TimeoutError
            channel.basic_reject(method.delivery_tag, requeue=False)
        eventually(lambda: len(broker.letters(queue)) == numbers.stop)

    def advice():
        return [finding["fix"] for finding in broker.request("GET", f"/doctor?queue={queue}")["findings"] if finding["code"] == "D16"]

    reject(range(10), lambda *_: contextlib.nullcontext())
    [fix] = advice()
    reject(range(10, 20), lambda properties, body: nixie.hooks.pika(queue, properties, body, reporter=reporter))
    eventually(lambda: not advice())
    assert "add a hook" in fix and "docs/workers/hooks.md" in fix
