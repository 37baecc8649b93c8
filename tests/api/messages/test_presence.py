"""Presence connections: the deliveries of a dead process end before their leases, and those of a living one do not."""
import contextlib
import http.client
import json
import socket
import threading

import pytest

from lib.access import SERVER_TOKEN, grant
from lib.alert_delivery import alert, endpoint, serve, take  # noqa: F401
from lib.client import T0, Client, at
from lib.observe import eventually, metric


# ruff: noqa: F811


class Process:
    """A worker process with one message, by default of a queue of its name."""

    def __init__(self, client, name, queue=None, **policy):
        self.client, self.name, self.queue, self.headers = client, name, queue or client.queue(name), {"Nixie-Process": name}
        if not queue:
            self.queue.put(lease_seconds=3600, **policy)
        self.message = self.claim()

    def claim(self):
        self.queue.enqueue()
        return self.client.post(f"{self.queue.path}/claim", {}, headers=self.headers).json["message"]

    def connect(self, proxy=None, token=None, expect=200, host="localhost"):
        """With `proxy`, the connection comes from that address, and not from the port that the process names."""
        self.socket = socket.create_connection(("127.0.0.1", self.client.server.port), 60, (proxy or "127.0.0.1", 0))
        self.client.sockets.enter_context(self.socket)
        body = json.dumps({"local_port": 1 if proxy else self.socket.getsockname()[1]})
        authorization = f"Authorization: Bearer {token}\r\n" if token else ""
        self.socket.sendall(f"PUT /presence HTTP/1.1\r\nHost: {host}\r\nNixie-Process: {self.name}\r\n{authorization}"
                            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        assert self.socket.recv(4096).startswith(b"HTTP/1.1 %d" % expect)
        return self

    def close(self, connection=None):
        """Returns when the server has seen it."""
        connection = connection or self.socket
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(4096):
            pass
        return self

    def state(self):
        message = self.queue.read(self.message)
        return message["status"], message["retry_count"], message.get("error_class")


RUNNING, LOST = ("processing", 0, None), ("pending", 1, "connection_lost")


@pytest.fixture
def new_client(start):
    with contextlib.ExitStack() as stack:
        def make(*flags, token=None):
            client = Client(start(*flags), now=T0, token=token)
            client.sockets = stack
            stack.callback(client.close)
            return client
        yield make


@pytest.fixture
def client(new_client):
    return new_client()


def pass_silence(client, second, **connection):
    """Lets 15 seconds pass from `second` on, and waits until the server has judged the processes that were silent by then."""
    client.now = at(second)
    control = Process(client, f"control{second}").connect(**connection).close()
    client.now = at(second + 15)
    eventually(lambda: control.state() == LOST)


def test_the_deliveries_of_a_dead_process_end_after_15_seconds(client):
    first = Process(client, "first").connect().close()
    client.now = at(1)
    dead, alive, old = Process(client, "dead").connect(), Process(client, "alive").connect(), Process(client, "old")
    other = client.queue("other")
    other.put(max_retries=2, backoff={"kind": "fixed", "base_seconds": 0})
    last_attempt = other.enqueue()
    other.fail(other.claim())
    client.post("/queues/other/claim", {}, headers=dead.headers)
    dead.close()
    client.now = at(15)
    eventually(lambda: first.state() == LOST)
    assert dead.state() == RUNNING
    client.now = at(16)
    eventually(lambda: dead.state() == LOST)
    assert alive.state() == old.state() == RUNNING
    assert client.queue("other").read(last_attempt)["status"] == "pending"  # either message may have killed the process
    assert dead.queue.read(dead.message)["retry_after"] == at(18)
    dead.queue.succeed(dead.message, lease=dead.message["lease"], expect=409)


def test_a_message_that_kills_its_worker_dies(client):
    poison = Process(client, "poison", max_retries=1).connect().close()
    pass_silence(client, 0)
    assert poison.state() == ("dead", 1, "connection_lost")
    assert "the worker died" in poison.queue.groups()[0]["title"]


def test_a_crash_loop_raises_the_alert_within_two_minutes(serve, endpoint):
    """The queue has the default policy, and a supervisor restarts the worker every 15 seconds."""
    client = serve()
    queue = client.queue("orders")
    queue.put(alerts=[alert(endpoint, "json", "unhealthy")])
    queue.batch([{"payload": "x"}] * 50)
    with contextlib.ExitStack() as client.sockets:
        for second in range(0, 120, 15):
            client.now = at(second)
            process = Process(client, f"worker{second}", queue).connect().close()
            client.now = at(second + 15)
            eventually(lambda process=process: process.state()[0] != "processing")
    assert take(endpoint)["summary"].startswith("connection_lost: the worker died")


def test_a_process_that_is_heard_from_keeps_its_leases(client):
    reconnects, requests, in_flight, doubled = (Process(client, name).connect() for name in ("reconnects", "requests", "in_flight", "doubled"))
    first = doubled.socket
    doubled.connect().close(first)
    for process in reconnects, requests, in_flight:
        process.close()
    client.get(in_flight.queue.path, headers=in_flight.headers)  # it may have been sent before the death
    client.now = at(14)
    requests.queue.counts()
    reconnects.connect()
    client.get(requests.queue.path, headers=requests.headers)
    pass_silence(client, 14)
    assert [process.state() for process in (reconnects, requests, doubled, in_flight)] == [RUNNING, RUNNING, RUNNING, LOST]


def test_a_process_that_was_taken_for_dead_can_work_again(client):
    process = Process(client, "revived").connect().close()
    pass_silence(client, 0)
    process.message = process.connect().claim()
    pass_silence(client, 15)
    assert process.state() == RUNNING


def test_a_kill_during_a_shutdown_uses_no_attempt(client):
    process = Process(client, "stopping").connect()
    process.queue.extend(process.message, lease=process.message["lease"], stopping=True)
    process.close()
    pass_silence(client, 0)
    assert process.state() == ("pending", 0, None)


def test_behind_a_proxy_a_death_needs_a_witness(client):
    witness, killed = (Process(client, name).connect("127.0.0.2") for name in ("witness", "killed"))
    alone = Process(client, "alone").connect("127.0.0.3")
    blocked, healthy = (Process(client, name).connect("127.0.0.4") for name in ("blocked", "healthy"))
    for process in killed, alone, blocked, healthy:
        process.close()
    healthy.connect("127.0.0.4")  # that proxy has restarted
    pass_silence(client, 0)
    assert killed.state() == LOST
    assert [process.state() for process in (witness, alone, blocked, healthy)] == [RUNNING] * 4


def test_a_reloaded_proxy_or_another_on_the_same_host_is_no_witness(client):
    Process(client, "neighbor").connect("127.0.0.2", host="localhost:8001")
    blocked = Process(client, "blocked").connect("127.0.0.2", host="localhost:8002")
    Process(client, "after_the_reload").connect("127.0.0.2", host="localhost:8002")
    blocked.close()
    pass_silence(client, 0)
    assert blocked.state() == RUNNING


def test_a_proxy_that_closes_single_connections_has_no_witnesses(client):
    _witness, blocked, healthy = (Process(client, name).connect("127.0.0.2") for name in ("witness", "blocked", "healthy"))
    healthy.close().connect("127.0.0.2")
    blocked.close()
    pass_silence(client, 0)
    assert blocked.state() == RUNNING


def test_a_connection_that_the_server_closes_ends_nothing(new_client):
    client = new_client("--token", SERVER_TOKEN, token=SERVER_TOKEN)
    process = Process(client, "revoked").connect(token=grant(client, "consume", name="worker").token)
    assert client.delete("/tokens/worker").status == 204
    while process.socket.recv(4096):
        pass
    pass_silence(client, 0, token=SERVER_TOKEN)
    assert process.state() == RUNNING


def test_presence_connections_have_their_own_limit(new_client):
    client = new_client("--connections-max", "2", "--inflight-max", "1")
    processes = [Process(client, f"p{number}") for number in range(3)]
    processes[0].connect()
    processes[1].connect()
    processes[2].connect(expect=429)
    assert metric(client, "nixie_http_inflight") == 0
    processes[0].queue.enqueue()
    client.server.stop()


def test_invalid_requests(client):
    headers = {"Nixie-Process": "p"}
    assert client.put("/presence", {}).status == client.delete("/queues/q/polls").status == 422
    for body in [], {"local_port": 65536}, {"local_port": "1"}, {"port": 1}:
        assert client.put("/presence", body, headers=headers).status == 422
    assert client.delete("/queues/missing/polls", headers=headers).status == 204


def test_a_process_ends_only_its_own_polls(client):
    def poll(process):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", client.server.port, timeout=60)) as connection:
            body = json.dumps({"wait_seconds": 20, "worker": process})
            connection.request("POST", "/queues/q/claim", body, {"Content-Type": "application/json", "Nixie-Process": process})
            claimed[process] = json.load(connection.getresponse())["claimed"]

    claimed, threads = {}, [threading.Thread(target=poll, args=(process,)) for process in ("stops", "stays")]
    for thread in threads:
        thread.start()
    eventually(lambda: [worker["state"] for worker in client.get("/workers").json["workers"]] == ["waiting"] * 2)
    client.delete("/queues/q/polls", headers={"Nixie-Process": "stops"})
    client.queue("q").batch([{"payload": "x"}] * 2)
    for thread in threads:
        thread.join()
    assert claimed == {"stops": False, "stays": True}
