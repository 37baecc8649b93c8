"""Users of RabbitMQ come with their passwords: its file of definitions says who may log in, and what they may do."""
import base64
import hashlib
import json

import pika
import pytest

from lib.brokers import NixieBroker


def hashed(password, algorithm):
    salt = b"\x01\x02\x03\x04"
    return base64.b64encode(salt + hashlib.new(algorithm, salt + password.encode()).digest()).decode()


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    def permission(user, vhost, write):
        return {"user": user, "vhost": vhost, "configure": ".*", "write": write, "read": ".*"}

    file = tmp_path_factory.mktemp("users") / "definitions.json"
    file.write_text("\ufeff" + json.dumps({
        "users": [{"name": name, "password_hash": hashed(name + "-pw", algorithm), "tags": []}
                  for name, algorithm in (("app", "sha256"), ("big", "sha512"), ("old", "md5"), ("watcher", "sha256"))]
                 + [{"name": "none", "password_hash": ""}, {"name": "plain", "password": "plain-pw"}],
        "permissions": [permission("app", "/", ".*"), permission("plain", "/", ".*"), permission("big", "/", "^own"), permission("old", "team/a", ".*")],
    }))
    b = NixieBroker(tmp_path_factory.mktemp("broker"), "--amqp-users", file, "--amqp-user", "root:x")
    b.start()
    b.request("PUT", "/vhosts/team%2Fa")
    yield b
    b.stop()


def login(server, user, password, vhost="/"):
    return pika.BlockingConnection(pika.ConnectionParameters(
        "127.0.0.1", server.amqp_port, virtual_host=vhost, credentials=pika.PlainCredentials(user, password), heartbeat=0, socket_timeout=5))


def test_passwords_stay(server):
    for user, vhost in (("app", "/"), ("plain", "/"), ("big", "/"), ("old", "team/a")):
        login(server, user, user + "-pw", vhost).close()
    login(server, "root", "x").close()


@pytest.mark.parametrize("user, password", [("app", "big-pw"), ("app", ""), ("none", ""), ("none", "x"), ("guest", "guest")])
def test_others_do_not_get_in(server, user, password):
    with pytest.raises(pika.exceptions.ProbableAuthenticationError):
        login(server, user, password)


def test_permissions_hold(server):
    channel = login(server, "big", "big-pw").channel()
    channel.queue_declare("own.q")
    with pytest.raises(pika.exceptions.ChannelClosedByBroker) as e:
        channel.basic_publish("amq.fanout", "", b"x")
        channel.queue_declare("own.q", passive=True)
    assert e.value.reply_code == 403
    channel.connection.close()
    for user, vhost in (("old", "/"), ("watcher", "/"), ("watcher", "team/a")):
        with pytest.raises(pika.exceptions.ProbableAccessDeniedError):
            login(server, user, user + "-pw", vhost)


def many(n, vhosts=3):
    """A company's file: each user may do all in a few vhosts."""
    return json.dumps({"users": [{"name": f"u{i}", "password_hash": hashed(f"pw{i}", "sha256")} for i in range(n)],
                       "permissions": [{"user": f"u{i}", "vhost": v, "configure": "", "write": f"^x{i}$", "read": ".*"}
                                       for v in ("/", "a", "b")[:vhosts] for i in range(n)]})


def test_a_company_has_many(tmp_path):
    file = tmp_path / "users.json"
    file.write_text(many(10000))
    with NixieBroker(tmp_path / "broker", "--amqp-users", file) as b:
        for i in (0, 4711, 9999):
            with login(b, f"u{i}", f"pw{i}") as connection, pytest.raises(pika.exceptions.ChannelClosedByBroker) as e:
                connection.channel().queue_declare(f"x{i}")
            assert "configure access" in e.value.reply_text
        with pytest.raises(pika.exceptions.ProbableAuthenticationError):
            login(b, "u4711", "pw4712")
    file.write_text(many(10001, 0))
    b = NixieBroker(tmp_path / "more", "--amqp-users", file)
    with pytest.raises(Exception) as e:
        b.start()
    assert "there are more than 10000" in str(e.value) + b.stderr()


@pytest.mark.parametrize("text, said", [
    ("{", "line 1"), ("{}", "is it a file of definitions?"), ('{"users": [{"name": ""}]}', "the name"),
    ('{"users": [{"name": "a"}], "permissions": [{"user": "a", "vhost": "/", "read": "("}]}', "permissions of user a"), (None, "No such file"), ("{}".encode("utf-16"), "line 1 is not UTF-8; save the file as UTF-8"),
])
def test_a_file_that_is_none(tmp_path, text, said):
    file = tmp_path / "users.json"
    if text is not None:
        file.write_bytes(text if isinstance(text, bytes) else text.encode())
    b = NixieBroker(tmp_path, "--amqp-users", file)
    with pytest.raises(Exception) as e:
        b.start()
    assert said in str(e.value) + b.stderr()
