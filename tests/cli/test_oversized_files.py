"""A file that is too large is refused with a message."""
import pytest


@pytest.mark.parametrize("command", [
    "import-rabbitmq FILE", "import-sqs FILE", "import-servicebus FILE", "import FILE --yes", "apply -f FILE", "doctor -f FILE",
    "enqueue QUEUE --file FILE", "publish topic --file FILE", "edit QUEUE ID --payload FILE --yes", "queues QUEUE --put FILE",
])
def test_it_is_refused(cli, tmp_path, command):
    cli.policy(max_retries=1)
    letter, = cli.put("order")
    cli.ok("fail", cli.queue, "-", "--error", "broken", stdin=cli.run("claim", cli.queue).stdout.encode())
    path = tmp_path / "large"
    path.write_bytes(b"\x01" * (200 << 20))
    done = cli.run(*({"FILE": str(path), "QUEUE": cli.queue, "ID": str(letter)}.get(word, word) for word in command.split()), timeout=120)
    path.unlink()
    assert done.returncode > 0 and "longer than" in done.stderr, done.stderr
