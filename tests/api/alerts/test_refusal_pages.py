"""What the server refuses, or is about to lose, is a problem of the server."""
import contextlib
import json
import signal
import socket
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from lib.alerting import Timeline, bodies, server_pager
from lib.client import Client
from lib.false_clock import FalseClock
from lib.observe import eventually, findings
from lib.server import Server
from lib.webhooks import Endpoint, reload

Start = Callable[..., Server]
JSON = {"Content-Type": "application/json"}


@pytest.fixture
def endpoint() -> Iterator[Endpoint]:
    with Endpoint(200) as mock:
        yield mock


def pages(line: Timeline, endpoint: Endpoint) -> list[tuple[str, str | None, str]]:
    line.await_delivery()
    return [(body["problem"], body.get("subject"), body["state"]) for body in bodies(endpoint)]


def check_pages_after_five_minutes(line: Timeline, endpoint: Endpoint, refuse: Callable[[], None], limit: str) -> str:
    for seconds in 0, 75, 75, 75, 74:
        line.wait(seconds)
        refuse()
    line.wait(1)
    assert pages(line, endpoint) == [] and "D183" not in findings(line.client)
    refuse()
    line.wait(0)
    assert pages(line, endpoint) == [("limit", limit, "failing")] and findings(line.client)["D183"] == "critical"
    line.wait(601, 60)
    assert pages(line, endpoint)[1:] == [("limit", limit, "healthy")]
    return str(bodies(endpoint)[0]["summary"])


@pytest.mark.parametrize("greeting", [b"GET /queues HTTP/1.1\r\nHost: localhost\r\n\r\n", b"AMQP\0\0\x09\x01", b"AMQP\3\1\0\0"],
                         ids=["http", "amqp", "servicebus"])
def test_refused_connections_name_the_client_that_holds_most(start: Start, endpoint: Endpoint, greeting: bytes) -> None:
    is_http = greeting.startswith(b"GET")
    line = Timeline(start(*server_pager(endpoint), "--connections-max", "4", amqp="127.0.0.1:0"))
    address = "127.0.0.1", line.server.port if is_http else line.server.amqp_port

    def connect(host: str) -> tuple[socket.socket, bool]:
        connection = socket.create_connection(address, 60, (host, 0))
        with contextlib.suppress(ConnectionError):
            connection.sendall(greeting)
            reply = connection.recv(12)
            return connection, reply != b"" and not reply.endswith(b"503")
        return connection, False

    def refuse() -> None:
        connection, is_accepted = connect("127.0.0.3")
        connection.close()
        assert not is_accepted
    with contextlib.ExitStack() as stack:
        for _ in range(3 if is_http else 4):
            stack.enter_context(connect("127.0.0.2")[0])
        summary = check_pages_after_five_minutes(line, endpoint, refuse, "connections-max")
    assert "has refused 6 connections in 5 min" in summary
    assert f"the largest client is 127.0.0.2, with {3 if is_http else 4} open connections" in summary


@pytest.mark.parametrize("size", [2000, 200000], ids=["payload", "body"])
def test_messages_that_are_too_large(start: Start, endpoint: Endpoint, size: int) -> None:
    line = Timeline(start(*server_pager(endpoint), "--payload-max", "1K", "--body-max", "100K"))

    def refuse() -> None:
        body = json.dumps({"payload": "x" * size}).encode()
        assert Client(line.server).raw("POST", "/queues/orders/messages", body, JSON).status == 413
    assert "127.0.0.1, with 6 refusals" in check_pages_after_five_minutes(line, endpoint, refuse, "payload-max")


def test_a_limit_of_the_engine(start: Start, endpoint: Endpoint) -> None:
    line = Timeline(start(*server_pager(endpoint)))

    def redrive(name: str) -> int:
        for _ in range(2):
            line.client.queue(name).dead()
        return int(line.client.post("/redrives", {"queue": name, "all": True, "sample": 1, "hold": True}).status)
    assert all(redrive(f"queue{n}") < 300 for n in range(100))

    def refuse() -> None:
        assert redrive("orders") == 429
    check_pages_after_five_minutes(line, endpoint, refuse, "jobs")


def test_requests_in_flight(start: Start, endpoint: Endpoint) -> None:
    line = Timeline(start(*server_pager(endpoint), "--inflight-max", "1"))
    line.client.queue("idle").put()
    body = b'{"wait_seconds": 20}'
    request = b"POST /queues/idle/claim HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 20\r\n\r\n" + body

    def is_refused() -> bool:
        """False if the long poll came second, and was refused itself."""
        with socket.create_connection(("127.0.0.1", line.server.port), 60) as poll:
            line.wait(0)
            poll.sendall(request)
            return any(line.client.post("/queues/orders/messages", {"payload": "x"}).status == 503 for _ in range(10))
    check_pages_after_five_minutes(line, endpoint, lambda: eventually(is_refused), "inflight-max")


def send_oversized(line: Timeline, *pauses: int) -> None:
    for seconds in pauses:
        line.wait(seconds)
        assert line.client.post("/queues/orders/messages", {"payload": "x" * 2000}).status == 413
        line.wait(0)


@pytest.mark.parametrize("pauses", [(0, 1, 400, 601, 601, 601), (0, 240, 240, 240), (0, 15, 30, 60, 120, 240)],
                         ids=["peaks", "occasional", "backoff"])
def test_separate_oversized_messages_do_not_page(start: Start, endpoint: Endpoint, pauses: tuple[int, ...]) -> None:
    line = Timeline(start(*server_pager(endpoint), "--payload-max", "1K"))
    send_oversized(line, *pauses)
    line.wait(0, 300)
    assert pages(line, endpoint) == []


@pytest.mark.parametrize("continues", [False, True])
def test_a_restart_is_no_recovery_from_refusals(start: Start, endpoint: Endpoint, continues: bool) -> None:
    line = Timeline(start(*server_pager(endpoint), "--payload-max", "1K"))
    send_oversized(line, *[60] * 6)
    assert pages(line, endpoint) == [("limit", "payload-max", "failing")]
    line.restart()
    for minutes in 14, 3:
        assert len(pages(line, endpoint)) == 1
        send_oversized(line, *[60] * minutes) if continues else line.wait(0, *[60] * minutes)
    assert [state for _, _, state in pages(line, endpoint)] == ["failing"] + ["healthy"] * (not continues)


@pytest.mark.parametrize("is_reloaded", [False, True])
def test_a_refused_reload_is_a_problem_until_the_file_is_valid(start: Start, endpoint: Endpoint, tmp_path: Path, is_reloaded: bool) -> None:
    config = tmp_path / "conf"
    config.touch()
    line = Timeline(start(*server_pager(endpoint), "--config", config))
    config.write_text("\nhunter2\n")
    line.server.process.send_signal(signal.SIGHUP)
    eventually(lambda: findings(line.client).get("D184") == "warn")
    line.wait(0, 299)
    assert pages(line, endpoint) == []
    line.wait(1, 3600)
    eventually(lambda: endpoint.received)
    assert bodies(endpoint)[0]["summary"].endswith(f"{config}:2") and b"hunter2" not in endpoint.received[0].body
    reload(line.server, config, "inflight-max = 7\n") if is_reloaded else config.write_text("inflight-max = 7\n")
    eventually(lambda: "D184" not in findings(line.client))
    line.wait(0, 60)
    assert pages(line, endpoint) == [("reload", None, "failing"), ("reload", None, "healthy")]
    assert ("SIGHUP: reloaded" in line.server.stderr()) == is_reloaded


# -- the clock ------------------------------------------------------------------------------------------------------------------


def store_harmless_data(client: Client) -> None:
    queue = client.queue("lasting")
    queue.put(retention={"dead_seconds": 30 * 86400})
    queue.dead()
    queue.enqueue(ttl_seconds=60)
    queue.succeed(queue.claim())
    queue.enqueue()
    queue.enqueue(ttl_seconds=30 * 86400)


@pytest.mark.parametrize("is_downtime", [False, True])
@pytest.mark.parametrize("expiring", ["message", "letter"])
def test_a_jump_that_expires_data_pages_within_a_short_grace_period(start: Start, endpoint: Endpoint, tmp_path: Path, expiring: str,
                                                                    is_downtime: bool) -> None:
    clock = FalseClock(tmp_path / "clock")
    server = start(*server_pager(endpoint), "--clock-grace", "240", test_clock=False, env=clock.env)
    queue = Client(server).queue("orders")
    queue.put(retention={"dead_seconds": 3600})
    queue.dead() if expiring == "letter" else queue.enqueue(ttl_seconds=3600)
    if is_downtime:
        server.stop()
    clock.shift("+2h")
    if is_downtime:
        server.start()
    page = json.loads(endpoint.take().body)
    assert (page["problem"], page["code"]) == ("retention", "D110") and "some of the stored messages expire then" in page["summary"]
    assert Client(server).queue("orders").counts()["dead" if expiring == "letter" else "pending"] == 1


@pytest.mark.parametrize("direction, code", [("+", "D110"), ("-", "D18")])
def test_a_jump_that_expires_nothing_does_not_page(start: Start, endpoint: Endpoint, tmp_path: Path, direction: str, code: str) -> None:
    """A refused reload pages after the same five minutes, and so shows that they have passed."""
    clock, config = FalseClock(tmp_path / "clock"), tmp_path / "conf"
    config.touch()
    clock.shift("+1d" if direction == "-" else "-1d")
    server = start(*server_pager(endpoint), "--config", config, "--disk-timeout", "86400", test_clock=False, env=clock.env)
    store_harmless_data(Client(server))
    server.stop()
    clock.shift("+0 x100")
    server.start(env={"FAKETIME_DONT_FAKE_MONOTONIC": "0", "DONT_FAKE_MONOTONIC": "0"})
    eventually(lambda: code in findings(Client(server)))
    config.write_text("nonsense\n")
    server.process.send_signal(signal.SIGHUP)
    eventually(lambda: endpoint.received)
    assert [body["problem"] for body in bodies(endpoint)] == ["reload"]
