"""Scheduled backups keep the last intact copy of a damaged message."""
import pytest

from lib.client import Client
from lib.observe import eventually
from lib.server import run
from lib.storage import compact_past, flip, locate, server_env, small_server


@pytest.mark.parametrize("keep", [0, 1, 2])
def test_the_last_backup_before_each_damage_stays_until_the_repair(tmp_path, keep):
    folder = tmp_path / "backup"
    payloads = ["FIRST" * 20, "SECOND" * 20]
    with small_server(tmp_path / "data") as server:
        def back_up(keep=keep):
            done = run("backup", folder, *(["--keep", keep] if keep else []), env=server_env(server))
            assert done.returncode == 0, done
            return done.stderr

        client = Client(server)
        q = client.queue("q")
        for payload in payloads:
            message = q.enqueue(payload)
            back_up()
            flip(*locate(server.data, payload))
            compact_past(server, client.get("/backup").json["last_segment"])
            eventually(lambda message=message: q.read(message)["status"] == "dead")
            warnings = "".join(back_up() for _ in range(3))

        repair = run("repair", folder, env=server_env(server))
        assert "2 of 2 messages repaired" in repair.stderr, repair
        assert "is kept for `nixie repair`" in warnings
        assert len(list(folder.glob("0*"))) == keep + len(payloads)

        for letter in q.letters():
            q.replay(letter)
        assert sorted(m["payload"] for m in q.claim_many(2)) == payloads
        assert "warning" not in back_up(keep=1)
        assert len(list(folder.glob("0*"))) == 1
