"""Standbys and hand-overs: client addresses, the status port, shared settings, and outages of Kafka. One broker is enough."""
# ruff: noqa: F811
import contextlib
import http.client
import json
import pathlib
import re
import select
import signal
import socket
import ssl
import subprocess
import time

import pika
import pytest

from lib import sign_on
from lib.access import SERVER_TOKEN, grant, revoke
from lib.certificates import issue
from lib.client import Client
from lib.cluster import wait_until
from lib.kafka_admin import Topic
from lib.server import NIXIE, environment, run
from lib.sqs import Failure, Raw
from lib.standbys import certificate, join, request, status, wait_for_role  # noqa: F401


def facts(node, code, **options):
    def report():
        status_code, body = request(node, "/doctor", **options)
        return status_code == 200 and body

    return [f["fact"] for f in wait_until(report, "the doctor answers")["findings"] if f["code"] == code]


def hand_over(leader, successor, **options):
    def has_begun():
        code, reply = request(leader, "/cluster/lead", {"node": successor.name}, **options)
        return code == 202 or reply.get("title") == "leads already"  # the reply to an earlier request was lost

    wait_until(has_begun, "the hand-over starts")


def test_the_leader_sees_client_addresses(join, tmp_path):
    flags, tls = certificate(tmp_path)
    leader, standby = join(*flags, tls=tls), join(*flags, tls=tls)
    for source in "127.0.0.7", "127.0.0.8":
        assert request(standby, "/queues/q/messages", {"payload": "x"})[0] == 201
        assert request(standby, "/queues/q/claim", {}, source=source)[0] == 200
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", standby.amqp_port)) as consumer:
        consumer.channel().basic_consume("q", print)
        port = consumer._impl._transport._sock.getsockname()[1]
        assert {w["address"] for w in request(leader, "/workers")[1]["workers"]} == {"127.0.0.7", "127.0.0.8", f"127.0.0.1:{port}"}

    without_key = b"\0NX\1" + b"127.0.0.9:9".ljust(56, b"\0") + b"0" * 32
    for node in leader, standby:
        with socket.create_connection(("127.0.0.1", node.amqp_port), 30) as s, contextlib.suppress(ConnectionResetError):
            s.sendall(without_key + b"AMQP\0\0\x09\x01")
            assert s.recv(1) == b""


def test_single_sign_on_is_judged_by_the_clients_address(join, tmp_path):
    config = sign_on.settings(tmp_path, "read * team", proxy="127.0.0.7")
    nodes = join("--config", config), join("--config", config, "--sso-user-header", "Remote-User", "--proxy", "127.0.0.1:1")
    expected = "settings of node b differ from the leader's: sso-user-header, proxy"
    wait_until(lambda: facts(nodes[0], "D54", token=SERVER_TOKEN) == [expected], "the doctor reports the difference")
    for node in nodes:
        assert [request(node, "/queues", source=f"127.0.0.{n}", headers=sign_on.identity("team"))[0] for n in (7, 8)] == [200, 403]


def test_a_node_reports_a_certificate_for_other_names_in_either_role(join, tmp_path):
    original, foreign = issue(tmp_path / "original"), issue(tmp_path / "foreign", "DNS:www.example.com")
    settings, tls = tmp_path / "conf", ssl._create_unverified_context()
    settings.write_text(original.settings)
    first, second = join("--config", settings, tls=tls), join("--config", settings, tls=tls)

    def reports(node):
        return facts(node, "D185", port=node.status_port) != []

    settings.write_text(foreign.settings)
    second.process.send_signal(signal.SIGHUP)
    wait_until(lambda: reports(second), "the standby reports its certificate")
    assert not reports(first)
    hand_over(first, second)
    wait_for_role(second, "leader")
    assert len(facts(second, "D185")) == 1
    hand_over(second, first)
    wait_for_role(second, "standby")
    assert reports(second), "a hand-over is no restart"
    settings.write_text(original.settings)
    second.process.send_signal(signal.SIGHUP)
    wait_until(lambda: not reports(second), "the finding ends")


def test_different_settings_are_reported_until_they_are_equal(join, broker, tmp_path):
    token, settings = "first-secret", tmp_path / "b.conf"
    flags, tls = certificate(tmp_path)
    leader = join("--token", token, "--amqp-user", "x:1", "--amqp-user", "y:2", *flags, tls=tls)
    other, other_tls = certificate(tmp_path, "other")
    settings.write_text(f"token = second-secret\namqp-user = x:3\nsqs-key = k:b-secret:x\ntls-cert = {other[1]}\ntls-key = {other[3]}\n")
    standby = join("--config", settings, tls=other_tls)
    expected = "settings of node b differ from the leader's: tls-cert, token, amqp-user, sqs-key"
    wait_until(lambda: facts(leader, "D54", token=token) == [expected], "the doctor reports the difference")
    assert expected in leader.stderr()
    assert 'nixie_cluster_settings_differ{node="b"} 1' in request(leader, "/metrics", token=token)[1]
    assert "token" in {n["name"]: n for n in request(leader, "/cluster", token=token)[1]["nodes"]}["b"]["different_settings"]
    assert [status(standby, "/metrics", token=t)[0] for t in (None, token, "second-secret")] == [401, 401, 200]

    def published():
        topic = b"".join(f.read_bytes() for f in (broker.brokers[1].data / f"{tmp_path.name}-0").glob("*.log"))
        assert b"-secret" not in topic
        return set(re.findall(rb'"tags":"(\w+)"', topic))

    standby.restart()
    wait_until(lambda: len(published()) == 2, "the same settings give other tags after a restart")
    wait_until(lambda: facts(leader, "D54", token=token), "the difference is still reported")

    (tmp_path / "token").write_text(token + "\n")  # equal values, written differently
    settings.write_text(f"token-file = {tmp_path}/token\namqp-user = y:2\namqp-user = x:1\ntls-cert = {flags[1]}\ntls-key = {flags[3]}\n")
    standby.process.send_signal(signal.SIGHUP)
    wait_until(lambda: not facts(leader, "D54", token=token), "the finding goes away")
    standby.tls = tls
    assert status(standby, "/metrics", token=token)[0] == 200


def test_a_missing_listener_is_reported(join):
    leader, standby = join(), join()
    assert not facts(leader, "D55")
    leader.stop()
    wait_for_role(standby, "leader")  # otherwise the restarted node may win the election
    leader.amqp = "off"
    leader.start()
    wait_for_role(leader, "standby")
    wait_until(lambda: facts(leader, "D55") == ["listeners differ: node b has amqp, node a does not"], "the finding")


def test_a_standbys_kafka_error_reaches_the_leader(join):
    leader = join()
    join()
    # A node reports one error. After a stall of the broker, that is a connection error for 60 s.
    wait_until(lambda: any("on node b: 1 of 1 replicas" in fact for fact in facts(leader, "D52")), "the finding", timeout=240)
    assert 'nixie_cluster_node_kafka_failing{node="b"} 1' in request(leader, "/metrics")[1]


def test_a_foreign_record_is_reported(join, broker, tmp_path):
    leader = join()
    assert not facts(leader, "D53")
    Topic(broker, tmp_path.name).produce(b"hello")
    assert request(join(), "/queues/q/messages", {"payload": "x"})[0] == 201
    assert facts(leader, "D53") == ["node a has skipped foreign records in the topic: 1"]
    assert "nixie_cluster_foreign_records_total 1" in request(leader, "/metrics")[1]


def test_a_node_started_under_steady_load_serves(join, tmp_path):
    leader = join()
    (tmp_path / "properties").write_text("fetch.wait.max.ms=5000")  # no fetch is empty, even if the load stalls
    load = subprocess.Popen([NIXIE, "bench", "--server", leader.url, "--connections", "2", "--for", "5m"], env=environment())
    try:
        wait_until(lambda: request(leader, "/queues")[1]["queues"], "the load has started")
        standby = join("--kafka-properties", tmp_path / "properties")
        assert request(standby, "/queues/q/messages", {"payload": "empty directory"})[0] == 201
        standby.restart()
        wait_for_role(standby, "standby")
        assert request(standby, "/queues/q/messages", {"payload": "restarted"})[0] == 201
        assert load.poll() is None
    finally:
        load.kill()
        load.wait()


def test_a_node_that_is_catching_up_does_not_blame_kafka(join, tmp_path):
    leader, standby = join(), join()
    standby.stop()
    for _ in range(300):
        assert request(leader, "/queues/q/messages", {"payload": "x" * 2000})[0] == 201
    # With these limits, librdkafka pauses after each small fetch.
    (tmp_path / "properties").write_text("queued.min.messages=1\nmax.partition.fetch.bytes=1000\n")
    standby.flags = [*standby.flags, "--kafka-properties", str(tmp_path / "properties")]
    standby.start()
    wait_until(lambda: status(standby, "/cluster")[1]["confirmed_ms_ago"] > 6000, "the node has been reading for a while")
    wait_until(lambda: "has not caught up" in status(standby, "/readyz")[1]["detail"], "the node says so")


def fill(node):
    """Enqueues until the node is the leader and its disk is full."""
    def is_refused():
        return request(node, "/queues/q/messages", [{"payload": "x" * 100_000}] * 8)[0] == 507
    wait_until(lambda: is_refused() and status(node, "/healthz")[1].get("role") == "leader" and is_refused(), "the disk is full")


def assert_delivers(node):
    wait_until(lambda: request(node, "/queues/q/claim", {})[1].get("claimed"), "a message is delivered")


def test_a_standby_does_not_lead_until_the_log_fits_on_its_disk(join, tmp_path):
    settings = tmp_path / "b.conf"
    settings.write_text("data-max-bytes = 16M")
    leader, standby = join("--data-max-bytes", "32M"), join("--config", settings, "--election-timeout", 2)
    fill(leader)
    wait_until(lambda: "pending writes are retried" in standby.stderr(), "the standby is out of space")
    leader.kill()
    time.sleep(6)  # longer than the election timeout of a full node
    assert not standby.epochs()
    assert standby.stderr().count("pending writes are retried") == 1
    assert facts(standby, "D51", port=standby.status_port) == ["node b has a full disk"]
    settings.write_text("data-max-bytes = 64M")
    standby.process.send_signal(signal.SIGHUP)
    assert_delivers(standby)


def test_equally_full_disks_keep_their_leader(join):
    leader, standby = join("--data-max-bytes", "24M"), join("--data-max-bytes", "24M")
    wait_until(lambda: [n["incomplete"] for n in request(leader, "/cluster")[1]["nodes"]] == [False, False], "a successor")
    standby.process.send_signal(signal.SIGSTOP)  # its last report still says that it has room
    try:
        fill(leader)
        wait_until(lambda: "the disk is full" in leader.stderr(), "the leader looks for a successor")
    finally:
        standby.process.send_signal(signal.SIGCONT)
    wait_until(lambda: [n["full"] for n in request(standby, "/cluster")[1].get("nodes", [])] == [True, True], "both report a full disk")
    assert "hands over" not in leader.stderr() and not standby.epochs()
    assert_delivers(standby)


def test_the_largest_of_the_full_disks_leads(join):
    large, small = join("--data-max-bytes", "32M"), join("--data-max-bytes", "24M")
    fill(large)
    large.kill()
    wait_until(small.epochs, "the standby leads, with the whole log but without a reserve")
    large.start()
    wait_until(lambda: len(large.epochs()) == 2, "the larger node leads again")
    assert_delivers(small)


def test_nodes_answer_while_kafka_is_down(join, broker, tmp_path):
    flags, tls = certificate(tmp_path)
    leader, standby = join(*flags, tls=tls), join(*flags, tls=tls)
    assert "nixie_node_leader 0" in status(standby, "/metrics")[1] and "nixie_node_leader 1" in status(leader, "/metrics")[1]
    assert "nixie_build_info" in request(standby, "/metrics")[1]  # the API port still serves the leader's
    broker.brokers[1].kill()
    try:
        with tls.wrap_socket(leader.connect(), server_hostname="127.0.0.1") as writer:
            writer.sendall(b'POST /queues/q/messages HTTP/1.1\r\nHost: localhost\r\nContent-Length: 15\r\n\r\n{"payload":"x"}')
            wait_until(lambda: facts(standby, "D50") and facts(standby, "D52"), "the leader's doctor reports the outage")
        assert 'nixie_cluster_kafka_failing{kind="connection"} 1' in request(leader, "/metrics")[1]
        assert any(e["current"] for e in request(leader, "/cluster")[1]["kafka_errors"])
        wait_until(lambda: status(standby, "/readyz")[0] == 503, "the standby is not ready")
        assert status(standby, "/healthz")[0] == 200 and not facts(leader, "D25")
        assert 'nixie_node_kafka_failing{kind="connection"} 1' in status(standby, "/metrics")[1]

        leader.kill()
        assert "no record of node b" in run("doctor", "--server", f"https://{standby.http}", "--cacert", flags[1]).stdout
        code, problem = request(standby, "/queues/q/messages", {"payload": "x" * 500000})
        assert (code, problem["title"]) == (503, "no leader")
        for binding in "json", "query":  # SDKs retry only errors that they can parse
            sqs = Raw(standby, binding)
            sqs.connection = http.client.HTTPSConnection("127.0.0.1", standby.port, context=tls, timeout=30)
            with pytest.raises(Failure, match="ServiceUnavailable"):
                sqs("ListQueues")
    finally:
        broker.start()
    wait_for_role(standby, "leader")


def test_a_waiting_client_is_served_by_the_standby_that_takes_over(join):
    leader, standby = join(), join()
    leader.kill()
    assert request(standby, "/queues/q/messages", {"payload": "x"})[0] == 201


def test_a_waiting_client_is_not_relayed_to_the_restarted_leader(join):
    leader, standby = join(), join()
    leader.kill()
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", standby.port, timeout=30)) as waiting:
        waiting.request("POST", "/queues/q/messages", json.dumps({"payload": "x"}))
        wait_until(lambda: "cannot reach the leader" in standby.stderr() or standby.epochs(), "a refused connection")
        # Like a restarted node before the election, this socket accepts connections and does not answer.
        with socket.create_server(("127.0.0.1", leader.port)):
            assert waiting.getresponse().status == 201


def test_clients_outlast_a_leader_that_restarted_unnoticed(join):
    leader, standby = join(), join()
    leader.kill()
    # A restarted node accepts connections. It is silent while it starts, and then refuses the previous process's key.
    with socket.create_server(("127.0.0.1", leader.port)) as restarted, contextlib.ExitStack() as stack:
        clients, relayed = [], []
        for _ in "silent", "refused":
            client = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", standby.port, timeout=30)))
            client.request("POST", "/queues/q/messages", json.dumps({"payload": "x"}))
            clients.append(client)
            if restarted in select.select([restarted, client.sock], [], [], 30)[0]:  # unless the election is over
                relayed.append(stack.enter_context(restarted.accept()[0]))
        for connection in relayed[1:]:
            connection.close()
        assert [client.getresponse().status for client in clients] == [201, 201]


def test_a_stopping_leader_does_not_wait_for_clients(join):
    leader, standby = join(), join()
    wait_until(lambda: [n["incomplete"] for n in request(leader, "/cluster")[1]["nodes"]] == [False, False], "a successor")
    channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", standby.amqp_port)).channel()
    channel.queue_declare("jobs", durable=True)
    channel.basic_publish("", "jobs", b"takes long")
    next(channel.consume("jobs"))  # this consumer never answers again
    with leader.connect() as uploader:
        uploader.sendall(b"POST /queues/q/messages HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{")
        leader.stop()
    assert re.search(r"hands over to b, with [1-9]\d* connections open", leader.stderr())
    wait_for_role(standby, "leader")
    wait_until(lambda: request(standby, "/queues/jobs")[1].get("counts", {}).get("pending") == 1, "the message is requeued")


def test_a_former_leader_keeps_its_process_and_its_settings(join, tmp_path):
    token = tmp_path / "token"
    token.write_text("secret")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(tmp_path / "n"))
        systemd.settimeout(30)
        a, b = join("--token-file", token, env={"NOTIFY_SOCKET": str(tmp_path / "n")}), join("--token", "secret")
        name = pathlib.Path(f"/proc/{a.process.pid}/comm").read_text()
        token.unlink()  # the settings on disk are now invalid
        for old, new in (a, b), (b, a):
            hand_over(old, new, token="secret")
            wait_for_role(old, "standby")
            wait_for_role(new, "leader")
        assert [request(a, "/queues", token=t)[0] for t in (None, "secret")] == [401, 200]
        assert pathlib.Path(f"/proc/{a.process.pid}/comm").read_text() == name

        hand_over(a, b, token="secret")
        a.stop()  # SIGTERM during a hand-over is not lost
        states = [systemd.recv(4096)]
        while b"STOPPING=1" not in states[-1]:
            states.append(systemd.recv(4096))
        assert sum(b"READY=1" in state for state in states) >= 2


@pytest.mark.parametrize("flags, message", [
    (["--status-http", "127.0.0.1:0"], "requires --cluster"),
    (["--status-http", "0.0.0.0:0", "--cluster", "kafka://127.0.0.1:1/t", "--node", "a"], "reachable from other machines")])
def test_status_port_is_validated(flags, message):
    done = run("serve", "--check", *flags)
    assert done.returncode == 2 and message in done.stderr


def test_named_tokens_and_revocations_survive_a_failover(join):
    leader, standby = join("--token", SERVER_TOKEN), join("--token", SERVER_TOKEN)
    admin = Client(leader, token=SERVER_TOKEN)
    wait_until(lambda: admin.post("/tokens", {"name": "first", "roles": ["read"]}).status == 201, "all nodes support tokens")
    clients = [grant(admin, role) for role in ("monitor", "produce", "admin")]
    revoke(admin, clients[2])
    wait_until(lambda: [status(standby, "/metrics", token=c.token)[0] for c in clients] == [200, 403, 401], "the standby has the tokens")
    leader.kill()
    wait_for_role(standby, "leader")
    assert [request(standby, "/metrics", token=c.token)[0] for c in clients] == [200, 403, 401]
