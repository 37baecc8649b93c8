"""`nixie init DIR --cluster URL --node NAME`, without Kafka. tests/cluster/test_manual.py runs such nodes."""
import pathlib
import re

import pytest

from lib.certificates import issue
from lib.client import Client
from lib.http_proxy import reserved_port
from lib.recommended import effective_settings, printed_commands, written_settings
from lib.server import BOUND_BY_MODES, Server, has_amqp, run

URL = "kafka://127.0.0.1:9/nixie"
NODE = "--cluster", URL, "--node", "b"


def init(*arguments: object, env: dict[str, str] | None = None) -> str:
    done = run("init", *arguments, env=env)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def contents(folder: pathlib.Path) -> dict[pathlib.Path, bytes | None]:
    return {path: path.read_bytes() if path.is_file() else None for path in folder.rglob("*")}


def refusal(folder: pathlib.Path, *arguments: object) -> str:
    """Runs the command in the folder, which must stay as it is."""
    before = contents(folder)
    done = run("init", *arguments, prefix=["env", "--chdir", folder, *BOUND_BY_MODES])
    assert (done.returncode, done.stdout) == (2, "") and "secret" not in done.stderr
    assert contents(folder) == before
    return done.stderr


def tls_options(folder: pathlib.Path) -> list[object]:
    certificate = issue(folder / "tls", "DNS:a.example.com,DNS:b.example.com")
    return ["--tls-cert", certificate.chain, "--tls-key", certificate.key]


def test_a_node_with_a_certificate_has_only_reachable_and_encrypted_listeners(tmp_path: pathlib.Path) -> None:
    printed = init(tmp_path / "b", *NODE, *tls_options(tmp_path), "--host", "b.example.com")
    expected = {"cluster": URL, "node": "b", "node-host": "b.example.com", "http": "0.0.0.0:8072", "status-http": "0.0.0.0:8073",
                "amqp": "off", **({"amqps": "0.0.0.0:5671"} if has_amqp() else {})}
    assert expected.items() <= effective_settings("--config", tmp_path / "b/nixie.conf").items()
    assert "NIXIE_SERVER=https://b.example.com:8072 " in printed
    assert any(command.endswith("nixie cluster") for command in printed_commands(printed))


def test_a_node_without_a_certificate_stays_on_loopback_and_says_so(tmp_path: pathlib.Path) -> None:
    assert "Nodes on other machines cannot reach this one" in init(tmp_path, *NODE)
    assert not written_settings(tmp_path / "nixie.conf").keys() & {"http", "amqp", "amqps", "status-http", "node-host"}


def test_a_node_accepts_nothing_while_kafka_is_down(tmp_path: pathlib.Path) -> None:
    with reserved_port() as port:
        init(tmp_path, "--cluster", f"kafka://127.0.0.1:{port}/nixie", "--node", "b")
        with Server(tmp_path / "data", "--config", tmp_path / "nixie.conf", test_clock=False) as server:
            client = Client(server, token=(tmp_path / "token").read_text().strip(), timeout=60)
            assert client.post("/queues/orders/messages", {"payload": "x"}).status == 503
    assert not list((tmp_path / "data").glob("segment-*"))


@pytest.mark.parametrize("saved", [b"secret", b"secret\n", b"secret\r\n", b"\xef\xbb\xbfsecret\r\n"])
def test_the_token_is_copied_however_it_was_saved(tmp_path: pathlib.Path, saved: bytes) -> None:
    (tmp_path / "saved").write_bytes(saved)
    for _ in range(2):
        printed = init(tmp_path / "b", *NODE, "--token-file", tmp_path / "saved")
        assert "secret" not in printed and "new token" not in printed and "not applied" not in printed
        assert (tmp_path / "b/token").read_bytes() == b"secret\n" and (tmp_path / "b/token").stat().st_mode & 0o777 == 0o600


def test_without_a_token_file_it_generates_a_token_and_ignores_the_clients(tmp_path: pathlib.Path) -> None:
    (tmp_path / "client.token").write_text("secret")
    printed = init(tmp_path / "b", *NODE, env={"NIXIE_TOKEN_FILE": str(tmp_path / "client.token"), "NIXIE_TOKEN": "secret"})
    token = (tmp_path / "b/token").read_text().strip()
    assert re.fullmatch("[0-9a-f]{48}", token) and token not in printed
    assert "All nodes need the same token" in printed
    assert "All nodes need the same token" not in init(tmp_path / "b", *NODE)


def test_another_token_is_never_replaced(tmp_path: pathlib.Path) -> None:
    (tmp_path / "saved").write_text("secret")
    (tmp_path / "b").mkdir()
    (tmp_path / "b/token").write_text("other-secret")
    arguments = "b", *NODE, "--token-file", "saved"
    assert "token exists, and differs from saved" in refusal(tmp_path, *arguments)
    init(tmp_path / "b", *NODE)
    assert "token exists, and differs from saved" in refusal(tmp_path, *arguments)
    (tmp_path / "b/nixie.conf").write_text(f"cluster = {URL}\nnode = b\ntoken = other-secret\n")
    assert "--token-file was not applied" in init(tmp_path / "b", *NODE, "--token-file", tmp_path / "saved")


def test_an_unreadable_token_file_is_refused(tmp_path: pathlib.Path) -> None:
    (tmp_path / "saved").touch(mode=0)
    done = run("init", tmp_path / "b", *NODE, "--token-file", tmp_path / "saved", prefix=BOUND_BY_MODES)
    assert done.returncode == 2 and "saved: Permission denied" in done.stderr and not (tmp_path / "b").exists()


def test_the_kafka_properties_are_named_by_their_absolute_path(tmp_path: pathlib.Path) -> None:
    (tmp_path / "kafka.properties").write_text("client.id=b\n")
    run("init", "b", *NODE, "--kafka-properties", "kafka.properties", prefix=["env", "--chdir", tmp_path]).check_returncode()
    assert effective_settings("--config", tmp_path / "b/nixie.conf")["kafka-properties"] == f"{tmp_path}/kafka.properties"


@pytest.mark.parametrize("arguments, error", [
    (NODE[:2], "--cluster and --node must be set together"),
    (NODE[2:], "--cluster and --node must be set together"),
    (["--cluster", "b1:9092", "--node", "b"], "--cluster: must be kafka://"),
    (["--cluster", "kafka://b1\n/nixie", "--node", "b"], "cannot be written in nixie.conf"),
    (["--cluster", URL, "--node", "b c"], "--node: must be 1 to"),
    ([*NODE, "--node", "c"], "--node is given twice"),
    (["--token-file", "two-lines"], "--token-file needs --cluster"),
    (["--kafka-properties", "blank"], "--kafka-properties needs --cluster"),
    ([*NODE, "--token-file", "missing"], "missing: No such file"),
    ([*NODE, "--token-file", "tls"], "tls: is not a file"),
    ([*NODE, "--token-file", "blank"], "blank: the token is empty"),
    ([*NODE, "--token-file", "two-lines"], "two-lines: the token contains more than one line"),
    ([*NODE, "--kafka-properties", "missing"], "--kafka-properties: No such file"),
    ([*NODE, "--kafka-properties", "unknown"], "--kafka-properties: is not a valid librdkafka configuration"),
    ([*NODE, "--tls-cert", "tls/fullchain.pem", "--tls-key", "tls/privkey.pem"], "give this node's own name with --host"),
])
def test_invalid_input_writes_nothing(tmp_path: pathlib.Path, arguments: list[str], error: str) -> None:
    tls_options(tmp_path)
    for name, text in {"blank": "\r\n", "two-lines": "secret\nsecret\n", "unknown": "no.such.property=secret\n"}.items():
        (tmp_path / name).write_text(text)
    assert error in refusal(tmp_path, "b", *arguments)


@pytest.mark.parametrize("has_config", [False, True])
def test_the_log_of_a_single_server_is_refused_and_kept(tmp_path: pathlib.Path, has_config: bool) -> None:
    (tmp_path / "b").mkdir()
    if has_config:
        init(tmp_path / "b")
    with Server(tmp_path / "b/data", "--segment-bytes", "4M") as server:
        Client(server).queue("q").enqueue("kept")
    assert "holds the log of a single server" in refusal(tmp_path, "b", *NODE)


def test_the_settings_of_a_single_server_are_refused(tmp_path: pathlib.Path) -> None:
    init(tmp_path / "b")
    assert "would start a single server" in refusal(tmp_path, "b", *NODE)


def test_a_second_run_changes_nothing(tmp_path: pathlib.Path) -> None:
    options = [*tls_options(tmp_path), "--host", "b.example.com"]
    init(tmp_path / "b", *NODE, *options)
    before = contents(tmp_path)
    for arguments in [*NODE, *options], NODE, []:
        printed = init(tmp_path / "b", *arguments)
        assert "No recommended line is missing" in printed and "not applied" not in printed
    printed = init(tmp_path / "b", "--cluster", URL + "2", "--node", "a", *options[:-1], "a.example.com")
    assert re.findall(r"(\S+) was not applied", printed) == ["--cluster", "--node", "--host"]
    assert contents(tmp_path) == before
