"""nixie apply does not overwrite a change that was made while it waited for confirmation."""
from deadtools import Terminal


def test_a_concurrent_change_is_kept(own_server, tmp_path):
    own = own_server.cli
    path = tmp_path / "queues.yaml"
    path.write_text("queues: {a: {}}")
    own.ok("apply", str(path), "--yes")
    path.write_text("queues: {a: {owner: ann}}")
    terminal = Terminal(own, "apply", str(path))
    terminal.until(r"\[y/N\] ")
    own.ok("queues", "a", "--set", "owner=bob")
    terminal.type("y\n")
    assert terminal.end()[0] != 0
    assert own.ok("queues", "a")[0]["policy"]["owner"] == "bob"
