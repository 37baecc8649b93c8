"""`nixie init DIR`. tests/docs/test_init_system.py has `--system`."""
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
from collections.abc import Iterator

import pika
import pytest

from lib import runbook
from lib.alert_receiver import Receiver
from lib.certificates import authority, issue
from lib.client import Client
from lib.collector import certificate
from lib.observe import eventually
from lib.recommended import effective_settings, printed_commands, written_settings
from lib.server import BOUND_BY_MODES, NIXIE, Server, environment, has_amqp, refused, run

RECEIVERS = "--pager", "json:http://127.0.0.1:9/pager", "--chat", "slack:http://127.0.0.1:9/chat"


def init(*arguments: object) -> str:
    done = run("init", *arguments)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def snapshot(folder: pathlib.Path) -> dict[pathlib.Path, tuple[int, int]]:
    return {path: (path.stat().st_mode, path.stat().st_mtime_ns if path.is_file() else 0) for path in folder.rglob("*")}


@contextlib.contextmanager
def running(commands: str, env: dict[str, str]) -> Iterator[subprocess.Popen]:
    with subprocess.Popen(["sh", "-ec", commands], env=environment(env), stdout=subprocess.PIPE, start_new_session=True) as shell:
        try:
            yield shell
        finally:
            os.killpg(shell.pid, signal.SIGKILL)


def test_the_file_has_the_recommended_lines_with_comments(tmp_path: pathlib.Path) -> None:
    folder = tmp_path / "new/nixie"
    runbook.run_commands(f"umask 0; nixie init ./new/nixie/ {' '.join(RECEIVERS)}", cwd=tmp_path)
    assert written_settings(folder / "nixie.conf") == {
        "data": f"{folder}/data", "require-data": "true", "token-file": f"{folder}/token",
        "default.protect": "true", "default.max_retries": "8", "pager": RECEIVERS[1], "chat": RECEIVERS[3]}
    text = (folder / "nixie.conf").read_text()
    assert all(paragraph.startswith("# ") for paragraph in text.split("\n\n"))
    assert "runs at least eight times" in text and "\n#backup-interval = 1h\n" in text
    assert [(folder / name).stat().st_mode & 0o777 for name in ("nixie.conf", "token", "data")] == [0o600, 0o600, 0o700]
    assert run("serve", "--check", "--config", folder / "nixie.conf").stderr == ""
    init(tmp_path / "other")
    assert len({(parent / "token").read_text() for parent in (folder, tmp_path / "other")}) == 2


def test_the_heartbeat_is_written_or_recommended(tmp_path: pathlib.Path) -> None:
    url = "http://127.0.0.1:9/ping?a=b"
    assert "Set heartbeat" not in init(tmp_path / "with", *RECEIVERS, "--heartbeat", url)
    assert written_settings(tmp_path / "with/nixie.conf")["heartbeat"] == url
    assert "Set heartbeat" in init(tmp_path / "without", *RECEIVERS)
    assert f"\nheartbeat = {url}\n" in init(tmp_path / "without", "--heartbeat", url)


@pytest.mark.parametrize("has_tls", [False, True])
def test_the_printed_commands_lead_to_a_page_and_a_worker(tmp_path: pathlib.Path, has_tls: bool) -> None:
    """The environment moves the server to free ports."""
    folder = tmp_path / "Ann's #1 $server"
    cert, key = certificate(tmp_path, "server", "DNS:*.example.com,IP:127.0.0.1")
    with contextlib.closing(Receiver()) as pager, contextlib.closing(Receiver()) as chat:
        tls = ["--tls-cert", cert, "--tls-key", key] if has_tls else []
        start, *rest = printed_commands(init(folder, "--pager", f"json:{pager.url}", "--chat", f"slack:{chat.url}", *tls))
        with running(start, {"NIXIE_HTTP": "127.0.0.1:0", "NIXIE_AMQP": "off", "NIXIE_AMQPS": "off"}) as server:
            address = server.stdout.readline().split()[2].decode()
            with running("\n".join(rest).replace("127.0.0.1:8072", address), {"NIXIE_SERVER": address}) as shell:
                printed = b""
                while not printed.endswith(b"hello"):
                    assert (piece := shell.stdout.read1()), printed
                    printed += piece
            assert len(pager.got) == len(chat.got) == 2
            client = ["--server", f"https://{address}", "--cacert", cert] if has_tls else ["--server", address]
            [token] = map(json.loads, run("token", "list", *client, "--token-file", folder / "token").stdout.splitlines())
            assert (token["roles"], token["queues"]) == (["consume"], ["jobs"])
            assert run("enqueue", "jobs", "x", *client, "--token-file", folder / "worker.token").returncode == 6
    assert (folder / "worker.token").stat().st_mode & 0o777 == 0o600
    assert written_settings(folder / "nixie.conf").get("http") == ("0.0.0.0:8072" if has_tls else None)


def test_local_clients_need_a_credential(tmp_path: pathlib.Path) -> None:
    init(tmp_path)
    with Server(tmp_path / "data", "--config", tmp_path / "nixie.conf", amqp="127.0.0.1:0" if has_amqp() else "off") as server:
        assert Client(server).get("/queues").status == 401
        if has_amqp():
            with pytest.raises(pika.exceptions.ProbableAuthenticationError):
                pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", server.amqp_port))


@pytest.mark.parametrize("is_present", [False, True])
def test_a_second_run_does_not_initialize_a_missing_mount(tmp_path: pathlib.Path, is_present: bool) -> None:
    init(tmp_path)
    (tmp_path / "data").rename(tmp_path / "volume")
    if is_present:
        (tmp_path / "data").mkdir()
    before = snapshot(tmp_path)
    assert "volume may be missing" in init(tmp_path) and snapshot(tmp_path) == before
    assert "require-data is set" in refused(tmp_path / "data", "--config", tmp_path / "nixie.conf")[2]


def test_a_second_run_changes_nothing_and_lists_missing_lines(tmp_path: pathlib.Path) -> None:
    conf = tmp_path / "nixie.conf"
    assert "Nothing will page" not in init(tmp_path, *RECEIVERS)
    assert "No recommended line is missing" in init(tmp_path, *RECEIVERS)
    conf.write_text(conf.read_text().replace("default.protect", "#default.protect").replace("max_retries = 8", "max_retries = 5"))
    before = snapshot(tmp_path)
    printed = init(tmp_path, "--pager", "json:http://127.0.0.1:9/other")
    assert re.findall(r"^\S+ = .*", printed, re.MULTILINE) == ["default.protect = true"]
    assert "--pager was not applied" in printed and snapshot(tmp_path) == before


def test_without_a_pager_it_says_that_nothing_will_page(tmp_path: pathlib.Path) -> None:
    for _ in range(2):
        printed = init(tmp_path, *RECEIVERS[2:])
        assert "Nothing will page" in printed and "No backup is set up" in printed


def test_following_the_list_completes_an_existing_file(tmp_path: pathlib.Path) -> None:
    conf, old = tmp_path / "nixie.conf", ["token = secret", f"data = {tmp_path}/log"]
    conf.write_text("\n".join(old))
    Server(tmp_path / "log", "--config", conf).start().stop()

    printed = init(tmp_path, *RECEIVERS)
    assert not (tmp_path / "token").exists() and not (tmp_path / "data").exists()
    added = re.findall(r"^\S+ = .*", printed, re.MULTILINE)
    assert [line.split()[0] for line in added] == ["require-data", "default.protect", "default.max_retries", "pager", "chat"]
    conf.write_text("\n".join([*old, *added]))
    runbook.run_commands(*printed_commands(printed))
    assert "No recommended line is missing" in init(tmp_path)


def test_existing_data_and_an_existing_token_are_kept(tmp_path: pathlib.Path) -> None:
    with Server(tmp_path / "data") as server:
        Client(server).queue("q").enqueue("kept")
    (tmp_path / "token").write_text("mine\n")
    assert "is a data directory" in run("init", tmp_path / "data").stderr
    init(tmp_path)
    with Server(tmp_path / "data", "--config", tmp_path / "nixie.conf") as server:
        assert Client(server, token="mine").queue("q").claim()["payload"] == "kept"


@pytest.mark.parametrize("name", ["a b", "a #b", "a ;b", 'a" #b', "a' #b", "trailing ", "a'\"b", "é%s\\n"])
def test_odd_characters_survive(tmp_path: pathlib.Path, name: str) -> None:
    receiver = json.dumps({"url": "http://127.0.0.1:9/?a=b;c", "secret": "a long secret #1 ; with signs"})
    init(tmp_path / name, "--pager", receiver)
    assert effective_settings("--config", tmp_path / name / "nixie.conf")["data"] == f"{tmp_path}/{name}/data"
    assert "not applied" not in init(tmp_path / name, "--pager", receiver)


@pytest.mark.parametrize("arguments, error", [
    ([], "give one directory"),
    (["new", "other"], "give one directory"),
    (["new", "--pagr=secret"], "--pagr: unknown option"),
    (["new", "--pager"], "missing value"),
    (["new", "--pager", ""], "--pager is empty"),
    (["new", *RECEIVERS, "--chat", "json:http://127.0.0.1:9/"], "--chat is given twice"),
    (["new", "--pager", "secret"], "--pager: "),
    (["new", "--chat", "slack:secret"], "--chat: "),
    (["new", "--heartbeat", "secret"], "--heartbeat: must be a URL"),
    (["new\nline"], "cannot be written in nixie.conf"),
    (["a'\" #b"], "cannot be written in nixie.conf"),
    (["new", "--tls-cert", "a.crt"], "must be given together"),
    (["new", "--tls-cert", "a.crt", "--tls-key", "b.key"], "TLS: "),
    (["new", "--tls-cert", "missing", "--tls-key", "a.key"], "TLS: "),
    (["new", "--tls-cert", "a.crt", "--tls-key", "a.key"], "give the server's name with --host"),
    (["new", "--tls-cert", "a.crt", "--tls-key", "a.key", "--host", "example.org"], "that the certificate covers"),
    (["new", "--host", "a.example.com"], "--host needs --tls-cert"),
])
def test_invalid_input_writes_nothing(tmp_path: pathlib.Path, arguments: list[str], error: str) -> None:
    for name in "ab":
        certificate(tmp_path, name, "DNS:*.example.com")
    before = snapshot(tmp_path)
    done = run("init", *arguments, prefix=["env", "--chdir", tmp_path])
    assert (done.returncode, done.stdout) == (2, "") and error in done.stderr and "secret" not in done.stderr
    assert snapshot(tmp_path) == before


def test_a_renewed_certificate_is_reached_through_its_link(tmp_path: pathlib.Path) -> None:
    cert, key = certificate(tmp_path, "first", "DNS:*.example.com")
    (tmp_path / "live.crt").symlink_to(cert)
    runbook.run_commands(f"nixie init . --tls-cert live.crt --tls-key {key} --host a.example.com", cwd=tmp_path)
    settings = written_settings(tmp_path / "nixie.conf")
    assert (settings["tls-cert"], settings["desk-url"]) == (f"{tmp_path}/live.crt", "https://a.example.com:8072")
    assert effective_settings("--config", tmp_path / "nixie.conf")


@pytest.mark.parametrize("roots", ["own", "other", "intermediate", "missing"])
def test_clients_get_the_systems_roots_only_if_those_verify_the_chain(tmp_path: pathlib.Path, roots: str) -> None:
    intermediate = authority(tmp_path / "intermediate", authority(tmp_path / "own"))
    served = issue(tmp_path / "served", issuer=intermediate)
    authority(tmp_path / "other")
    bundle = tmp_path / roots / "fullchain.pem"
    done = run("init", tmp_path / "site", "--tls-cert", served.chain, "--tls-key", served.key, env={"SSL_CERT_FILE": str(bundle)})
    assert f" NIXIE_CACERT={bundle if roots == 'own' else served.chain}\n" in done.stdout


def test_a_failed_write_leaves_nothing(tmp_path: pathlib.Path) -> None:
    (tmp_path / "data").mkdir(mode=0o500)
    done = run("init", tmp_path, prefix=BOUND_BY_MODES)
    assert done.returncode == 1 and "Permission denied" in done.stderr
    full = subprocess.run(["sh", "-c", 'trap "" XFSZ; ulimit -f 1; exec "$@"', "sh", NIXIE, "init", tmp_path / "a/b"], capture_output=True,
                          text=True, check=False)
    assert full.returncode == 1 and "nixie.conf: File too large" in full.stderr
    assert list(tmp_path.rglob("*")) == [tmp_path / "data"]


@pytest.mark.parametrize("flags, is_named", [
    ([], True), (["--default.protect=true"], False), (RECEIVERS[:2], False), (RECEIVERS[2:], False),
])
def test_a_server_with_neither_protection_nor_a_receiver_names_init(tmp_path: pathlib.Path, flags: list[str], is_named: bool) -> None:
    with Server(tmp_path / "data", *flags) as server:
        eventually(lambda: Client(server).get("/healthz").status == 200)
        assert server.stderr().count("`nixie init") == is_named


def test_saving_a_token_overwrites_nothing_and_leaves_no_empty_file(start, tmp_path: pathlib.Path) -> None:
    server = start("--token", "secret")

    def create(name: str, file: str) -> subprocess.CompletedProcess:
        return run("token", "create", name, "--role", "read", "--save", tmp_path / file, "--server", f"127.0.0.1:{server.port}",
                   env={"NIXIE_TOKEN": "secret"})

    assert create("a", "a.token").stdout == ""
    saved = (tmp_path / "a.token").read_text()
    assert create("b", "a.token").returncode == 1 and (tmp_path / "a.token").read_text() == saved
    assert create("a", "again.token").returncode == 5 and not (tmp_path / "again.token").exists()
    assert [token["name"] for token in Client(server, token="secret").get("/tokens").json["tokens"]] == ["a"]


def test_the_server_says_when_a_clients_variable_replaces_its_token(tmp_path: pathlib.Path) -> None:
    for name in "own", "other":
        run("init", tmp_path / name).check_returncode()
    for name, warns in ("own", False), ("other", True):
        done = run("serve", "--check", "--config", tmp_path / "own/nixie.conf", env={"NIXIE_TOKEN_FILE": str(tmp_path / name / "token")})
        assert ("token comes from NIXIE_TOKEN_FILE" in done.stderr) == warns


@pytest.mark.parametrize("variable", ["NIXIE_TOKEN", "NIXIE_TOKEN_FILE"])
def test_an_applications_token_does_not_become_the_administrators(tmp_path: pathlib.Path, variable: str) -> None:
    own, shop = "administrator-token-0123456789", tmp_path / "shop.token"
    config = tmp_path / "nixie.conf"
    config.write_text(f"token = {own}\n")
    with Server(tmp_path / "data", "--config", config) as server:
        run("token", "create", "shop", "--role", "produce", "--save", shop, "--token", own,
            "--server", f"127.0.0.1:{server.port}").check_returncode()
    token = shop.read_text().strip()
    with Server(tmp_path / "data", "--config", config, env={variable: token if variable == "NIXIE_TOKEN" else str(shop)}) as server:
        statuses = [run("token", "list", "--token", each, "--server", f"127.0.0.1:{server.port}").returncode for each in (own, token)]
        assert statuses == [0, 6] and "token comes from" not in server.stderr()
