"""Settings: one name in options, the environment and a file; what holds; and reading them again while clients are connected."""
import json
import re
import signal
import ssl
import subprocess
import time

import pytest

from lib.amqp_raw import AmqpRaw, Closed
from lib.client import Client, tls_context
from lib.server import Server, has_amqp, run

CLEAN = b"# ours\nhttp-names = a.example,b.example\nidle-timeout = 20\ninsecure = true\n"


def held(*args, env=None):
    """What --check says holds: name -> (value, place); what nobody said is not there."""
    done = run("serve", "--check", *args, env=env)
    assert done.returncode == 0 and done.stderr == "", done
    lines = [line.rpartition("  # ") for line in done.stdout.splitlines() if not line.startswith("#")]
    return {line.partition(" = ")[0]: (line.partition(" = ")[2], place) for line, _, place in lines}


def wait_until(what):
    deadline = time.monotonic() + 10
    while not what():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def refusal(*args, env=None):
    done = run("serve", "--check", *args, env=env)
    assert done.returncode == 2 and done.stdout == "", done
    return done.stderr


@pytest.fixture
def conf(tmp_path):
    path = tmp_path / "nixie.conf"

    def write(text):
        path.write_bytes(text if isinstance(text, bytes) else text.encode())
        return path

    write.path = path
    return write


# -- the file -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("text", [
    CLEAN,
    b"\xef\xbb\xbf" + CLEAN,
    CLEAN.replace(b"\n", b"\r\n"),
    CLEAN.replace(b"\n", b" \t \n"),
    CLEAN[:-1],
    b"# ours\nNIXIE_HTTP_NAMES=a.example,b.example\n--idle-timeout=20 # seconds\ninsecure",
], ids=["clean", "mark", "windows", "blanks", "no last newline", "other spellings"])
def test_files_as_people_save_them(conf, text):
    path = conf(text)
    assert held("--config", path) == {"config": (str(path), "--config"), "http-names": ("a.example,b.example", f"{path}:2"),
                                      "idle-timeout": ("20", f"{path}:3"), "insecure": ("true", f"{path}:4")}


@pytest.mark.parametrize("text, said", [
    ("\nhtpp = 127.0.0.1:1", ":2: htpp is not a setting; see nixie serve --help (did you mean http?)"),
    ("http = nonsense", ":1: http nonsense: must be ADDR:PORT"),
    ("http", ":1: http has no value: write http = ADDR:PORT"),
    ("http 127.0.0.1:1", ":1: the line must be: name = value"),
    ("data =", ":1: data '': must be a directory"),
    ("log-level = info\n\nlog-level = debug", ":3: log-level is already set on line 1"),
    ("[server]\nhttp = 127.0.0.1:1", ":2: [server]: a server's file has no sections"),
    ("help", ":1: help cannot be set in a file"),
    ("config = other", ":1: config cannot be set in a file"),
    ("token = two words", ":1: token: the token contains a space"),
    ("idle-timeout = 30 minutes", ":1: idle-timeout 30 minutes: must be from 1 to 86400 seconds, such as 30m"),
])
def test_what_is_wrong_is_told_with_its_place(conf, text, said):
    path = conf(text)
    assert refusal("--config", path) == f"nixie serve: {path}{said}\n"


def test_files_that_are_none(conf, tmp_path):
    assert refusal("--config", tmp_path / "missing") == f"nixie serve: {tmp_path}/missing: No such file or directory\n"
    assert refusal("--config", tmp_path) == f"nixie serve: {tmp_path}: Is a directory\n"
    assert ":1: the line is not UTF-8; save the file as UTF-8" in refusal("--config", conf("data = x\n".encode("utf-16")))
    assert ":2: the line is not UTF-8; save the file as UTF-8" in refusal("--config", conf("data = x\n# Größe\n".encode("cp1252")))
    assert "it is larger than" in refusal("--config", conf("#" * (2 << 20)))


# -- who goes first -------------------------------------------------------------------------------------------------------


def test_options_go_before_the_environment_and_that_before_the_file(conf):
    path = conf("data = /file\nhttp-names = file\nlog-level = warn\n")
    assert held(env={"NIXIE_CONFIG": str(path), "NIXIE_HTTP_NAMES": "environment", "NIXIE_DATA": "/environment"}, *["--data", "/option"]) == {
        "config": (str(path), "NIXIE_CONFIG"), "data": ("/option", "--data"), "http-names": ("environment", "NIXIE_HTTP_NAMES"),
        "log-level": ("warn", f"{path}:3")}


def test_two_ways_to_say_the_token(conf, tmp_path):
    (tmp_path / "token").write_text("abc\n")
    path = conf("token = secret\n")
    assert held("--config", path, "--token-file", tmp_path / "token")["token-file"] == (str(tmp_path / "token"), "--token-file")
    assert "token" not in held("--config", path, "--token-file", tmp_path / "token")


@pytest.mark.skipif(not has_amqp(), reason="the program was built without AMQP")
def test_users_of_one_source_hold_together(conf):
    path = conf("amqp-user = ann:one\namqp-user = bob:two\n")
    done = run("serve", "--check", "--config", path)
    assert f"amqp-user = ann:(hidden)  # {path}:1\namqp-user = bob:(hidden)  # {path}:2\n" in done.stdout
    assert held("--config", path, "--amqp-user", "eve:three")["amqp-user"] == ("eve:(hidden)", "--amqp-user")


def test_secrets_are_not_shown(conf):
    path = conf("token = s3cret\n" + ("amqp-user = ann:s3cret\n" if has_amqp() else ""))
    done = run("serve", "--check", "--config", path)
    assert done.returncode == 0 and "s3cret" not in done.stdout and f"token = (hidden)  # {path}:1" in done.stdout
    assert "s3cret" not in refusal("--config", conf("token = s3cret s3cret\n"))


def test_what_a_server_runs_with(serve, conf):
    server = serve("token = t\nidle-timeout = 20\ndurability = sync\n", "--log-level", "warn")
    ask = {"NIXIE_SERVER": f"http://{server.host}:{server.port}", "NIXIE_TOKEN": "t"}

    def told():
        done = run("config", env=ask)
        assert done.returncode == 0, done
        return {s["name"]: s for s in map(json.loads, done.stdout.splitlines())}, done.stderr

    settings, notes = told()
    assert notes == "" and "help" not in settings and "check" not in settings
    assert settings["token"]["value"] == "(hidden)" and settings["token"]["from"] == f"{conf.path}:1"
    assert settings["log-level"]["value"] == "warn" and settings["log-level"]["from"] == "--log-level"
    assert settings["segment-bytes"]["from"] == "NIXIE_SEGMENT_BYTES"
    assert settings["connections-max"] == {"name": "connections-max", "value": None, "default": "4096", "from": None,
                                           "changes_on_reload": True, "awaits_restart": False}
    conf("token = t\nidle-timeout = 30\ndurability = none\n")
    assert f"{conf.path} was changed after the server read it" in told()[1]
    server.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "require a restart" in server.stderr())
    settings, notes = told()
    assert settings["idle-timeout"]["value"] == "30"
    assert settings["durability"]["value"] == "sync" and settings["durability"]["awaits_restart"]
    assert notes.count("\n") == 1 and "durability was changed and takes effect after a restart" in notes
    assert re.search(r"^idle-timeout +30 +/.*:2$", run("config", "-o", "table", env=ask).stdout, re.M)


# -- reading them again ---------------------------------------------------------------------------------------------------


@pytest.fixture
def serve(conf, tmp_path):
    started = []

    def factory(text, *flags, **options):
        conf(text)
        started.append(Server(tmp_path / "data", "--config", conf.path, *flags, **{"test_clock": False, **options}).start())
        return started[-1]

    yield factory
    for s in started:
        s.stop()


def reload(server, words="reloaded settings, tokens, users and certificates"):
    """SIGHUP; returns what the log says since."""
    before = len(server.stderr())
    server.process.send_signal(signal.SIGHUP)
    wait_until(lambda: words in server.stderr()[before:])
    return server.stderr()[before:]


def test_a_new_token(serve, conf):
    server = serve("token = old\n")
    client = Client(server, token="old")
    assert client.get("/queues").status == 200
    port = client.connection.sock.getsockname()[1]
    conf("token = new\n")
    reload(server)
    assert client.get("/queues").status == 401
    assert client.get("/queues", headers={"Authorization": "Bearer new"}).status == 200
    assert client.connection.sock.getsockname()[1] == port, "it is still the same connection"
    client.close()


def test_a_broken_file_changes_nothing(serve, conf):
    server = serve("token = old\nlog-level = info\n")
    client = Client(server, token="old")
    conf("token = new\nlog-level = loud\n")
    said = reload(server, "keeping the previous settings")
    assert f"{conf.path}:2: log-level loud: must be error, warn, info or debug" in said
    assert client.get("/queues").status == 200
    conf.path.unlink()
    assert "No such file" in reload(server, "keeping the previous settings")
    assert client.get("/queues").status == 200
    client.close()


def test_what_cannot_change_is_named_once(serve, conf):
    server = serve("durability = sync\n")
    conf("durability = none\nsegment-bytes = 64M\npayload-max = 2M\nidle-timeout = 3\n")
    said = reload(server, "require a restart")
    assert said.count("WARN") == 1 and "changed settings that require a restart: durability, payload-max\n" in said
    conf("durability = sync\n")
    assert "WARN" not in reload(server)


def test_a_full_log_gets_more_room(serve, conf):
    small = "payload-max = 200K\ndata-max-bytes = "
    server = serve(small + "12M\n", env={"NIXIE_SEGMENT_BYTES": "1M"})
    client = Client(server)
    path, letter = "/queues/q/messages", {"payload": "x" * 190_000}
    assert client.post(path, letter).status == 201
    wait_until(lambda: client.post(path, letter).status == 507)
    conf(small + "40M\n")
    assert "require a restart" not in reload(server)
    wait_until(lambda: client.post(path, letter).status == 201)
    conf(small + "12M\n")
    reload(server)
    wait_until(lambda: client.post(path, letter).status == 507)
    client.close()


def test_alerts_may_go_home(serve, conf):
    server = serve("alerts-private = false\n")
    client = Client(server)
    policy = {"alerts": [{"kind": "dead_letter", "url": "http://127.0.0.1:1/"}]}
    assert client.put("/queues/q", policy).status == 422
    conf("alerts-private = true\n")
    reload(server)
    assert client.put("/queues/q", policy).status in (200, 201)
    client.close()


def test_what_would_not_start_is_refused(serve, conf):
    """The new address is good for the next start only with a token; a server that cannot start again would be found at night."""
    server = serve("token = t\n", http="127.0.0.1:0")
    conf("token = t\ndata = ''\n")
    assert "must be a directory" in reload(server, "keeping the previous settings")


@pytest.mark.skipif(not has_amqp(), reason="the program was built without AMQP")
def test_users_come_and_go(serve, conf):
    server = serve("amqp-user = ann:one\namqp-user = bob:two\n", amqp="127.0.0.1:0")

    def login(user):
        return AmqpRaw(server).login(response=f"\0{user}".replace(":", "\0").encode())

    ann, bob = login("ann:one"), login("bob:two")
    conf("amqp-user = ann:changed\namqp-user = eve:three\n")
    reload(server)
    ann.is_alive()
    bob.closed_with(320, text="user 'bob' is deleted")
    login("eve:three").is_alive().s.close()
    login("ann:changed").is_alive().s.close()
    with pytest.raises(Closed):
        login("bob:two")
    ann.s.close()


def certificate(folder, name):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2",
                    "-subj", f"/CN={name}", "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1", "-keyout", str(folder / "key.pem"),
                    "-out", str(folder / "cert.pem")], check=True, capture_output=True)


def test_a_renewed_certificate(serve, conf, tmp_path):
    certificate(tmp_path, "one")
    server = serve(f"tls-cert = {tmp_path}/cert.pem\ntls-key = {tmp_path}/key.pem\n")
    first = ssl.get_server_certificate(("127.0.0.1", server.port))
    client = Client(server, tls=tls_context(tmp_path / "cert.pem"))
    assert client.get("/healthz").status == 200
    port = client.connection.sock.getsockname()[1]
    certificate(tmp_path, "two")
    reload(server)
    assert ssl.get_server_certificate(("127.0.0.1", server.port)) == (tmp_path / "cert.pem").read_text() != first
    assert client.get("/healthz").status == 200 and client.connection.sock.getsockname()[1] == port
    (tmp_path / "key.pem").write_text("rubbish")
    assert "cannot use key" in reload(server, "keeping the previous settings")
    assert ssl.get_server_certificate(("127.0.0.1", server.port)) == (tmp_path / "cert.pem").read_text()
    client.close()
