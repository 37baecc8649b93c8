"""Undoing a discard job leaves later discards of its messages in place."""
from deadtools import bury


def test_later_discards_are_not_undone(cli):
    untouched, discarded, cancelled = bury(cli, 3)
    [job] = cli.ok("discard", cli.queue, "--all", "--why", "test", "--yes", "-q")
    cli.ok("undiscard", cli.queue, discarded, cancelled)
    cli.ok("discard", cli.queue, discarded, "--why", "duplicate")
    cli.ok("replay", cli.queue, cancelled)
    cli.ok("cancel", cli.queue, cancelled)

    restored = cli.ok("undiscard", cli.queue, "--job", job["id"])
    assert [message["id"] for message in restored] == [untouched]
    assert cli.status(discarded) == cli.status(cancelled) == "discarded"
