"""nixie topic, topics, subscribe, unsubscribe and publish."""
import re
import shlex

import pytest

from lib.server import ROOT, run


def test_example_of_the_manual(start):
    server = start(test_clock=False)
    example = re.search(r"```sh\n(.*?)```", (ROOT / "docs/guides/topics.md").read_text(), re.S)[1]
    for line in example.splitlines():
        done = run(*shlex.split(line)[1:], "-o", "table", "--server", f"http://{server.host}:{server.port}")
        assert done.returncode == 0, done.stderr
    assert [row.split() for row in done.stdout.splitlines()[1:]] == [["billing", "#", "{}", "-"], ["shipping-eu", "eu.*", "{}", "-"]]


def test_lifecycle(cli):
    topic = f"events/{cli.queue}"
    [created] = cli.ok("topic", "create", topic, "--type", "headers", "--idempotency-window", "60")
    assert created["idempotency_window_seconds"] == 60 and created in cli.ok("topics")
    cli.ok("subscribe", topic, cli.queue, "--headers", '{"region": "eu"}')
    first, second = (cli.ok("publish", topic, "x", "-H", "region=eu", "--idempotency-key", "k")[0] for _ in range(2))
    assert second["duplicate"] and second["id"] == first["id"]
    assert cli.ok("publish", topic, "--lines", "-H", "region=eu", stdin=b"a\nb\n")[0]["copies"] == 2
    assert "has subscriptions" in cli.run("topic", "delete", topic).stderr
    cli.ok("unsubscribe", topic, cli.queue)
    assert "matched no subscription" in cli.run("publish", topic, "x", "-H", "region=eu").stderr
    cli.ok("topic", "delete", topic)
    assert "no such topic" in cli.run("publish", topic, "x").stderr
    assert len(cli.ok("ls", cli.queue)) == 3


@pytest.mark.parametrize("args", [["topic", "make", "t"], ["topic", "delete", "t", "--delayed"], ["publish", "", "x"], ["topics", "t" * 256],
                                  ["subscribe", "t", "q", "--headers", "a=b"], ["enqueue", "q", "x", "--routing-key", "k"]])
def test_usage_error(cli, args):
    assert cli.run(*args).returncode == 2
