"""`nixie seek` on a terminal."""
from deadtools import Terminal


def test_a_confirmed_seek_discards_only_what_it_showed(cli):
    cli.put("a", "b")
    terminal = Terminal(cli, "seek", cli.queue, "now", "--discard")
    terminal.until(r"permanently discards 2 unfinished messages .* Retention reaches back that far. Continue\? \[y/N\]")
    cli.put("later")
    terminal.type("y\n")
    assert terminal.end()[0] == 0 and cli.api("GET").json()["counts"]["pending"] == 1
