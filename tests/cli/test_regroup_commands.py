"""The options of nixie group that mute, merge and split, and nixie regroup."""
from deadtools import bury


def test_decisions_are_made_shown_and_undone(own_server):
    cli = own_server.cli
    bury(cli, 1, error="A")
    bury(cli, 1, error="B")
    a, b = (group["key"] for group in cli.ok("groups", "--sort", "title"))

    def change(*options):
        return cli.ok("group", a, *options)[0]

    assert change("--mute")["muted"]
    assert any("muted" in line for line in cli.table("group", a))
    assert "muted" not in change("--unmute")
    assert change("--merge-into", b[:-2])["merged_into"] == b
    assert any(line.startswith("merged into") and b in line for line in cli.table("group", a))
    assert "merged_into" not in change("--unmerge")
    assert change("--split-by", "payload.country")["split_by"] == "payload.country"
    assert "split_by" not in change("--unsplit")
    assert cli.ok("regroup", cli.queue)[0]["queue"] == cli.queue
    for options in (("--mute", "--unmute"), ("--unmerge", "--unsplit"), ("--split-by", ""), ("--merge-into", "")):
        cli.fails(2, "group", a, *options)
