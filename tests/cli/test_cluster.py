"""nixie cluster, against replies of a cluster; tests/cluster has a real one."""
import re

import pytest

from lib.server import run


def node(name, **more):
    return {"name": name, "leads": False, "away": False, "full": False, "behind_bytes": 0, "heard_ms_ago": 380, "version": "1.2.3",
            "addresses": {"http": "10.0.0.1:8072"}, **more}


def cluster(leader, epoch, confirmed=100):
    nodes = [node(n, leads=n == leader) for n in "abc"]
    return {"leader": leader, "epoch": epoch, "confirmed_ms_ago": confirmed, "nodes": nodes, "count": 3}


def changing(*replies):
    """The lead is asked for; then come these replies to who looks, the last one again and again."""
    left = list(replies)

    def reply(method, path, _):
        if method == "POST":
            assert path == "/cluster/lead"
            return 202, cluster("a", 4)
        return left.pop(0) if len(left) > 1 else left[0]
    return reply


@pytest.mark.parametrize("args, said", [
    (["follow"], "follow: must be lead or init"),
    (["lead"], "needs the name of a node"),
    (["remove"], "remove needs the name of a node"),
    (["remove", "b"], "this needs --yes"),
    (["remove", "b", "--no-wait"], "--no-wait requires lead"),
    (["lead", "b", "--yes"], "--yes requires remove"),
    (["lead", "b", "c"], "one argument too many"),
    (["--reason", "x"], "require lead"),
    (["-q", "init", "kafka://x/y"], "init comes first"),
])
def test_wrong_usage(args, said):
    done = run("cluster", *args, env={"NIXIE_SERVER": "http://127.0.0.1:1"})
    assert done.returncode == 2 and said in done.stderr, done.stderr


def test_a_kafka_client_that_cannot_be_created(tmp_path):
    (tmp_path / "properties").write_text(f"security.protocol=SSL\nssl.certificate.location={tmp_path}/missing.pem\n")
    done = run("cluster", "init", "kafka://127.0.0.1:1/topic", "--kafka-properties", tmp_path / "properties")
    assert done.returncode == 2 and "ssl.certificate.location" in done.stderr, done


def test_a_server_without_a_cluster(cli):
    assert "no cluster (404): this server is not part of a cluster" in cli.fails(4, "cluster")
    assert "is not part of a cluster" in cli.fails(4, "cluster", "lead", "b")


def test_the_table(fake):
    nodes = [node("a", leads=True), node("b", behind_bytes=3 * 1024 * 1024 + 1, full=True), node("c", away=True, behind_bytes=512, heard_ms_ago=3660000)]
    f = fake(lambda *_: (200, {**cluster("a", 1), "nodes": nodes}))
    lines = [re.split(r" {2,}", line.strip()) for line in f.cli.table("cluster")]
    assert lines == [["NODE", "ROLE", "BEHIND", "VERSION", "DISK", "HEARD"], ["a", "leader", "0", "1.2.3", "ok", "380ms ago"],
                     ["b", "standby", "3072 KiB", "1.2.3", "full", "380ms ago"], ["c", "away", "512 B", "1.2.3", "ok", "1h01m ago"]]
    assert f.cli.ok("cluster", "-o", "ndjson") == nodes


def test_nothing_is_confirmed(fake):
    done = fake(lambda *_: (200, cluster("a", 1, confirmed=61000))).cli.run("cluster")
    assert done.returncode == 0 and "Kafka has confirmed no writes for 61 s" in done.stderr


def test_another_leads(fake):
    """Meanwhile the server may refuse, hang up, or not know."""
    f = fake(changing((200, cluster("a", 4)), None, (503, {"status": 503, "title": "draining"}), (200, cluster(None, 5)), (200, cluster("b", 5))))
    done = f.cli.run("cluster", "lead", "b", "--reason", "new kernel", "-o", "ndjson")
    assert done.returncode == 0 and '"b"' in done.stdout, done.stderr
    assert f.requests[0][2] == {"node": "b", "reason": "new kernel"}


def test_a_third_one_leads(fake):
    assert "b did not take over: c is the leader" in fake(changing((200, cluster("c", 5)))).cli.fails(1, "cluster", "lead", "b")


def test_the_new_leader_has_another_token(fake):
    done = fake(changing((401, {"status": 401, "title": "unauthorized"}))).cli.run("cluster", "lead", "b")
    assert done.returncode != 0 and "another node leads now, but its credentials differ" in done.stderr


def test_without_waiting(fake):
    f = fake(changing((500, {})))
    assert f.cli.run("cluster", "lead", "b", "--no-wait").returncode == 0 and len(f.requests) == 1


def test_nobody_takes_over(fake):
    f = fake(changing((200, cluster("a", 4))))
    assert "b is not the leader after 30 s" in f.cli.fails(1, "cluster", "lead", "b", timeout=60)


@pytest.mark.parametrize("silences", [[3000, 4000, 5001], [300, 900, 100], [60000]], ids=["just stopped", "live", "absent"])
def test_a_removal_waits_until_the_node_is_absent_or_reports(fake, silences):
    left = list(silences)

    def reply(method, *_):
        return 200, {**cluster("a", 1), "nodes": [node("a", leads=True)] + ([node("c", heard_ms_ago=left.pop(0))] if method == "GET" else [])}

    f = fake(reply)
    assert [n["name"] for n in f.cli.ok("cluster", "remove", "c", "--yes", "--reason", "replaced", "-o", "ndjson")] == ["a"]
    assert not left and f.requests[-1][:3] == ("POST", "/cluster/remove", {"node": "c", "reason": "replaced"})


def test_completion(fake):
    f = fake(lambda *_: (200, cluster("a", 1)))

    def offered(*words):
        return [line.split("\t")[0] for line in f.cli.run("completion", "words", "--", "cluster", *words).stdout.splitlines()]
    assert offered("") == ["lead", "remove", "init"] and offered("lead", "") == offered("remove", "") == ["a", "b", "c"]
