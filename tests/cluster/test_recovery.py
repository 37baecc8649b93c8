"""The procedures of docs/operations/cluster-recovery.md, run with the page's own commands against one real broker."""
import contextlib
import os
import re
import shlex
import shutil
import subprocess

import pytest

from lib.client import Client
from lib.cluster import ClusterClient, wait_until
from lib.kafka import SETTINGS, Kafka, NotFetched
from lib.rabbitmq import CACHE
from lib.server import NIXIE, ROOT, Server, StartFailed, environment, run

SMALL = ("--payload-max", "16K")


@pytest.fixture(scope="module")
def kafka(tmp_path_factory):
    """A single broker, so that truncating its file loses data."""
    if shutil.which("java") is None:
        pytest.skip("Kafka needs java: scripts/setup test installs it")
    try:
        broker = Kafka(tmp_path_factory.mktemp("kafka"), CACHE / "nixie", brokers=1, settings=SETTINGS)  # short sessions, for quick restarts
    except NotFetched as e:
        pytest.skip(f"no Kafka: {e}")
    with broker:
        yield broker


@pytest.fixture
def pair(new_cluster):
    cluster = new_cluster(*SMALL, nodes=2)
    cluster.init("--segment-bytes", "256K")
    return cluster.start()


def roles(cluster):
    leader = cluster.leader()
    return leader, next(n for n in cluster.nodes if n is not leader)


def commands(heading, block, replacements):
    section = (ROOT / "docs/operations/cluster-recovery.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    text = re.findall(r"```sh\n(.*?)```", section, re.S)[block]
    text = re.sub(r"sudo (-u nixie )?|-o nixie -g nixie ", "", text)
    for old, new in replacements.items():
        text = text.replace(old, str(new))
    return [shlex.split(line) for line in text.splitlines()]


def execute(words, env=None):
    done = subprocess.run([NIXIE if word == "nixie" else word for word in words], env=environment(env), text=True,
                          capture_output=True, timeout=120, check=False)
    assert done.returncode == 0, done
    return done.stdout


def follow_manual(cluster, node, heading, block=0):
    replacements = {"/var/lib/nixie": node.data, "kafka://b1:9092,b2:9092,b3:9092/nixie": cluster.url,
                    "/backup/nixie": cluster.directory / "backup"}
    output = ""
    for words in commands(heading, block, replacements):
        if words[0] == "systemctl":
            getattr(node, words[1])()
        else:
            output += execute(words)
    return output


def enqueue(node, prefix, count=40):
    queue = Client(node).queue("orders")
    sent = [f"{prefix}{i}".ljust(10000, ".") for i in range(count)]
    for payload in sent:
        queue.enqueue(payload)
    return sent


def payloads(node):
    return [m["payload"] for m in ClusterClient(node).queue("orders").all()]


def assert_topic_holds(cluster, expected):
    """A new node has nothing but the topic."""
    cluster.wait_for_answer()
    new = cluster.new_node("new").start()
    cluster.stop()
    cluster.nodes.append(new)
    cluster.wait_for_answer(through=new)
    assert payloads(new) == expected


def topic_file(cluster):
    return max((cluster.kafka.brokers[1].data / f"{cluster.topic}-0").glob("*.log"))


def truncate_topic(cluster, size):
    cluster.kafka.stop()
    os.truncate(topic_file(cluster), size)
    cluster.kafka.start()


def delete_topic(cluster):
    directory = topic_file(cluster).parent
    cluster.kafka.delete_topic(cluster.topic)
    wait_until(lambda: not directory.exists(), "the topic is deleted")


def wait_for_checkpoints(node, count=3):
    seen = set()

    def has_enough():
        with contextlib.suppress(FileNotFoundError):
            seen.add((node.data / "replica").read_bytes())
        return len(seen) > count
    wait_until(has_enough, "the node writes checkpoints")


def test_lost_topic(pair):
    leader, standby = roles(pair)
    wait_for_checkpoints(standby, 2)
    sent = enqueue(leader, "m")
    leader.kill()
    standby.kill()
    delete_topic(pair)
    assert leader.spawn().wait(60) == 1

    def rank(node):
        return [int(n) for n in re.search(r"epoch (\d+), position (\d+)", follow_manual(pair, node, "Lost topic")).groups()]
    other, chosen = sorted(pair.nodes, key=rank)
    follow_manual(pair, chosen, "Lost topic", 1)
    follow_manual(pair, other, "Rejoin with an empty directory")
    assert_topic_holds(pair, sent)


def test_a_cluster_that_returns_to_a_copy_of_a_node_reissues_no_id(new_cluster, tmp_path):
    with Server(tmp_path / "data", *SMALL) as server:
        first = Client(server).queue("q").enqueue()["id"]
    new_cluster(nodes=0).init("--data", server.data)
    shutil.copytree(server.data, tmp_path / "copy")
    assert "nixie cluster leave" in run("restore", "--replace", tmp_path / "copy", server.data).stdout
    assert all(file.read_bytes() == (server.data / file.name).read_bytes() for file in (tmp_path / "copy").glob("segment-*"))
    for data in tmp_path / "copy", server.data:
        run("cluster", "leave", data).check_returncode()
        with Server(data, *SMALL) as single:
            assert (Client(single).queue("q").enqueue()["id"] == first + 1) == (data != server.data)


@pytest.mark.parametrize("nodes", ["running", "killed"])
def test_lost_tail_is_republished(pair, nodes):
    leader, standby = roles(pair)
    sent = enqueue(leader, "before", 5)
    size = topic_file(pair).stat().st_size
    sent += enqueue(leader, "checkpointed")
    wait_for_checkpoints(standby)
    sent += enqueue(leader, "tail", 5)
    if nodes == "killed":
        leader.kill()
        standby.kill()
    truncate_topic(pair, size)
    pair.start()
    wait_until(lambda: "republishing" in leader.stderr() + standby.stderr(), "the topic is repaired")
    assert_topic_holds(pair, sent)


def recover_messages(aside, queue, target):
    names = {"/var/lib/nixie/aside-ID": aside, "/var/lib/nixie": aside.parent, ":8074": ":0"}
    salvage, serve = commands("Data moved aside", 0, names)
    assert run(*salvage[1:]).returncode == (3 if aside.suffix == ".tail" else 0)
    server = Server(aside.parent / "recovered")
    server.command = lambda: [NIXIE, *serve[1:], *SMALL]
    with server:
        for words in commands("Data moved aside", 1, {"8074": server.port, "SOURCE": queue}):
            execute(words, {"NIXIE_SERVER": target.url})


def overwrite_tail(pair, count):
    """Kafka loses `count` acknowledged messages, and the cluster continues without the only node that has them."""
    leader, standby = roles(pair)
    kept = enqueue(leader, "before", 1)
    standby.stop()
    wait_for_checkpoints(leader, 2)
    checkpoint = (leader.data / "replica").read_bytes()
    size = topic_file(pair).stat().st_size
    lost = enqueue(leader, "lost", count)
    leader.kill()
    (leader.data / "replica").write_bytes(checkpoint)  # the node was killed before its next checkpoint
    truncate_topic(pair, size)
    pair.wait_for_answer(through=standby.start())
    return leader, standby, lost, kept + enqueue(standby, "kept", 5)


def wait_for_aside(pair, node):
    node.start()
    wait_until(lambda: "moving it aside" in node.stderr(), "the data is moved aside")
    pair.wait_for_answer(through=node)
    return node.data / re.search(r"moving it aside to (\S+)", node.stderr())[1]


def get(node, path):
    return ClusterClient(node).raw("GET", path, b"", {}).body.decode()


def test_overwritten_tail_is_moved_aside(pair):
    old, new, lost, kept = overwrite_tail(pair, 40)
    aside = wait_for_aside(pair, old)
    wait_until(lambda: "D56" in get(new, "/doctor"), "the doctor reports the directory")
    assert f'nixie_cluster_log_moved_aside{{node="{old.name}"}} 1' in get(new, "/metrics")
    recover_messages(aside, "orders", new)
    shutil.rmtree(aside)
    wait_until(lambda: "D56" not in get(new, "/doctor"), "the finding ends")
    new.stop()
    pair.wait_for_answer(through=old)
    assert payloads(old) == kept + kept[:1] + lost


def test_overwritten_last_write_is_recovered(pair):
    old, new, lost, kept = overwrite_tail(pair, 1)
    aside = wait_for_aside(pair, old)
    # If the node wrote a mark before it was killed, it knows that the write was acknowledged and keeps the whole log.
    recover_messages(aside, "salvaged-2" if aside.suffix == ".tail" else "orders", new)
    assert set(payloads(new)) == {*kept, *lost}


def test_frames_after_a_damaged_one_are_saved(pair):
    old, new, lost, kept = overwrite_tail(pair, 40)
    with min(old.data.glob("segment-*")).open("r+b") as segment:
        segment.seek(segment.read().index(b"lost0."))
        segment.write(b"damage")
    refused = run("cluster", "leave", old.data)
    assert refused.returncode == 1 and "log salvage" in refused.stderr
    recover_messages(wait_for_aside(pair, old), "salvaged-2", new)
    assert payloads(new) == kept + lost[1:]


def test_restore_from_a_backup(pair):
    leader, standby = roles(pair)
    sent = enqueue(leader, "m")
    execute(["nixie", "backup", pair.directory / "backup", "--server", leader.url])
    enqueue(leader, "later", 1)
    pair.stop()
    delete_topic(pair)
    follow_manual(pair, standby, "Restore a cluster from a backup")
    follow_manual(pair, leader, "Rejoin with an empty directory")
    assert_topic_holds(pair, sent)


def test_interrupted_init(new_cluster):
    cluster = new_cluster(*SMALL, nodes=2)
    status = cluster.new_node("status")  # never started: only its address is used
    cluster.nodes[1] = cluster.new_node("b", "--status-http", status.http)
    source, other = cluster.nodes
    with Server(source.data, *SMALL, "--segment-bytes", "256K", test_clock=False) as alone:
        sent = enqueue(alone, "m", 300)
    cluster.init("--data", source.data)
    # The state that a killed init leaves: a part of the upload, and no checkpoint.
    (source.data / "replica").unlink()
    truncate_topic(cluster, 2_000_000)
    other.start()
    wait_until(lambda: "was interrupted" in other.stderr(), "the node reports the incomplete log")
    with cluster.new_node("c"):
        expected = ['"node b has an incomplete log"', "node c has an incomplete log and cannot take over", "D51"]
        wait_until(lambda: all(text in get(status, "/doctor") for text in expected), "the doctor reports both nodes")
    other.stop()
    assert not other.epochs()
    assert "incomplete" in run("cluster", "leave", other.data).stderr
    delete_topic(cluster)
    cluster.init("--data", source.data)
    cluster.wait_for_answer(through=other.start())
    assert payloads(other) == sent


def test_deleting_the_checkpoint_by_hand_keeps_the_log(pair):
    leader, standby = roles(pair)
    sent = enqueue(leader, "m")
    assert "stop the node first" in run("cluster", "leave", leader.data).stderr
    standby.stop()
    leader.stop()
    (leader.data / "replica").unlink()
    (leader.data / "replica-begun").touch()  # as older nodes leave it
    with Server(leader.data, *SMALL, test_clock=False) as alone:
        assert payloads(alone) == sent
    with pytest.raises(StartFailed, match="a log of its own"):
        leader.start()
    with Server(leader.data, *SMALL, test_clock=False) as alone:
        assert payloads(alone) == sent


def test_init_and_leave_need_few_descriptors(new_cluster, tmp_path):
    with Server(tmp_path / "data", "--segment-bytes", "256K", "--payload-max", "64K") as server:
        for _ in range(70):  # one segment each
            Client(server).queue("q").batch([{"payload": "x" * 60000}] * 4)
    for command in (("init", new_cluster(nodes=0).url, "--data", server.data), ("leave", server.data)):
        done = run("cluster", *command, prefix=("prlimit", "--nofile=64:64"), timeout=120)
        assert done.returncode == 0, done
    assert "280 messages" in done.stdout


def test_checkpoints_continue_on_a_full_file_system(new_cluster, mount_disk):
    cluster = new_cluster(*SMALL, nodes=1)
    cluster.init("--segment-bytes", "256K")
    node, disk = cluster.nodes[0], mount_disk(4)
    node.data = disk / "data"
    cluster.start()
    wait_for_checkpoints(node, 1)
    with pytest.raises(OSError, match="No space"):
        (disk / "filler").write_bytes(bytes(4 << 20))
    wait_for_checkpoints(node)


@pytest.mark.parametrize("exists", [False, True], ids=["missing", "empty"])
def test_a_directory_without_a_log_is_refused(new_cluster, tmp_path, exists):
    data = tmp_path / "mistyped"
    if exists:
        data.mkdir()
    cluster = new_cluster(nodes=0)
    assert str(data) in cluster.init("--data", data, expect=1).stderr
    assert run("cluster", "leave", data).returncode == 1
    assert data.exists() == exists and not list(data.glob("segment-*"))
    assert "multiple of 8" in cluster.init("--segment-bytes", "3000001", expect=2).stderr
    cluster.init()  # the topic's name is still free


def test_a_node_with_a_missing_segment_is_told_to_rejoin(new_cluster):
    cluster = new_cluster(*SMALL, nodes=1)
    cluster.init("--segment-bytes", "256K")
    node = cluster.start().leader()
    for _ in range(4):
        Client(node).queue("q").batch([{"payload": "x" * 16000}] * 10)
    node.stop()
    sorted(node.data.glob("segment-*"))[1].unlink()
    with pytest.raises(StartFailed, match=r"is missing.*Rejoin with an empty directory"):
        node.start()
