"""A command that kills nixie work takes no other message with it."""
from clitools import wait_until


def test_only_the_poison_is_dead(cli):
    cli.policy(max_retries=2, backoff={"kind": "fixed", "base_seconds": 0})
    messages = cli.put("a", "poison", "b")
    arguments = "-j", 3, "--lease", 3, "--", "sh", "-c", 'sleep 0.3; [ "$(cat)" = poison ] && kill -9 $PPID; sleep 0.5'
    cli.work(*arguments)

    def supervise():
        if cli.workers[-1].process.poll() is not None:
            cli.work(*arguments)
        return all(cli.status(id) in ("succeeded", "dead") for id in messages)

    wait_until(supervise, timeout=60)
    assert [cli.status(id) for id in messages] == ["succeeded", "dead", "succeeded"]
    assert "the worker died" in cli.message(messages[1])["last_error"]
