"""Receivers may be written with a space or quotes, and an error in a setting names its line but no secret."""
import re

import pytest

from lib.alert_receiver import Receiver
from lib.observe import reload
from lib.server import has_amqp, refused, run

SECRET = "s3cr3t"
URL = f"https://hooks.invalid/{SECRET}"
KEY = SECRET.ljust(32, "0")
needs_amqp = pytest.mark.skipif(not has_amqp(), reason="the program was built without AMQP")


@pytest.fixture
def conf(tmp_path):
    (tmp_path / "conf").touch()
    return tmp_path / "conf"


def check(conf, *args, env=None):
    return run("serve", "--check", "--amqp", "off", "--data", conf.parent / "data", "--config", conf, *args, env=env)


def refusal(done):
    assert done.returncode == 2 and SECRET not in done.stdout + done.stderr, done
    return done.stderr


@pytest.mark.parametrize("form", ["{}: {}", '{}:"{}"', "{}: '{}'"])
@pytest.mark.parametrize("name, target", [("slack", URL), ("teams", URL), ("json", URL), ("pagerduty", KEY)])
def test_a_space_or_quotes_after_the_format(conf, tmp_path, form, name, target):
    receiver = form.format(name, target)
    assert check(conf, "--pager", receiver).returncode == check(conf, env={"NIXIE_CHAT": receiver}).returncode == 0
    conf.write_text(f"pager = {receiver}\nchat = {receiver}  # on call\n")
    assert check(conf).returncode == 0
    assert run("init", tmp_path / "new", "--chat", receiver).returncode == 0
    assert check(tmp_path / "new" / "nixie.conf", "--data", tmp_path / "new" / "data").returncode == 0


@pytest.mark.parametrize("arguments", [['json: "{}"'], ["json:", "{}"]])
def test_such_a_receiver_is_called(start, arguments):
    receiver = Receiver()
    try:
        server = start("--chat", *(a.format(receiver.url) for a in arguments), test_clock=False)
        done = run("alerts", "test", "--server", f"{server.host}:{server.port}")
        assert done.returncode == 0, done.stderr
        receiver.wait(2)
    finally:
        receiver.close()


def test_init_joins_a_receiver_that_the_shell_has_split(tmp_path):
    assert run("init", "--chat", "slack:", URL, "--pager", "pagerduty:", KEY, tmp_path / "new").returncode == 0
    lines = (tmp_path / "new" / "nixie.conf").read_text().splitlines()
    assert f"chat = slack:{URL}" in lines and f"pager = pagerduty:{KEY}" in lines


@pytest.mark.parametrize("arguments", [["--pager", "pagerduty", KEY], [f"--pagre=slack:{URL}"], ["--token", "a", SECRET]])
def test_a_misplaced_secret_is_not_printed(conf, arguments):
    refusal(check(conf, *arguments))


@pytest.mark.parametrize("name, value, start_of_example", [
    ("pager", KEY, "pagerduty:"),
    ("pager", f"pagerduty:{SECRET}", "pagerduty:"),
    ("pager", f'{{"format": "pagerduty", "routing_key": {SECRET}}}', "pagerduty:"),
    ("chat", f"https://hooks.slack.com/{SECRET}", "slack:"),
    ("chat", f'slack:"{URL}', "slack:"),
    ("chat", f"Teams:{URL}", "teams:"),
    ("chat", URL, "json:"),
])
def test_a_bad_receiver_has_its_line_and_a_valid_example(conf, name, value, start_of_example):
    conf.write_text(f"# receivers\n{name} = {value}\n")
    error = refusal(check(conf))
    example = re.search(r"such as (\S+)$", error)[1]
    assert error.startswith(f"nixie serve: {conf}:2: {name}: ") and example.startswith(start_of_example)
    conf.write_text(f"{name} = {example}\n")
    assert check(conf).returncode == 0


def test_a_duration_in_a_receiver_gets_a_number(conf):
    text = f'{{"url": "{URL}", "repeat_seconds": "1 hour"}}'
    assert refusal(check(conf, "--pager", text)).endswith("such as 3600\n")
    assert check(conf, "--pager", text.replace('"1 hour"', "3600")).returncode == 0


def test_init_shows_a_valid_receiver(tmp_path):
    example = re.search(r"such as (\S+)$", refusal(run("init", tmp_path / "new", "--chat", f"slack:{SECRET}")))[1]
    assert run("init", tmp_path / "new", "--chat", example).returncode == 0


def test_the_place_at_a_start_and_at_a_reload(start, conf, tmp_path):
    server = start("--config", conf)
    conf.write_text(f"\n\npager = {SECRET}\n")
    for error in reload(server), refused(tmp_path / "other", "--config", conf)[2]:
        assert f"{conf}:3: pager: must be" in error and SECRET not in error


def test_the_place_is_that_of_the_value_in_effect(conf):
    conf.write_text(f"pager = pagerduty:{KEY}\nnode-host = a\n")
    assert refusal(check(conf, "--pager", SECRET)).startswith("nixie serve: --pager: ")
    assert refusal(check(conf, env={"NIXIE_PAGER": SECRET})).endswith("(from NIXIE_PAGER in the environment)\n")
    assert refusal(check(conf, env={"NIXIE_NODE_HOST": "a:1"})).endswith("(from NIXIE_NODE_HOST in the environment)\n")


@pytest.mark.parametrize("lines", [
    "tls-key = key.pem",
    "tls-key = missing.pem\ntls-cert = missing.pem",
    "segment-bytes = 256K",
    "data-max-bytes = 1M",
    "node = a",
    "node-host = a:1",
    "preferred-leader = true",
    "status-http = 127.0.0.1:0",
    "http = 0.0.0.0:0",
    "trust-loopback = off",
    "sso-proxy = 127.0.0.1",
    f"sqs-key = a:{SECRET}\nsqs-key = b:{SECRET}:nobody",
    pytest.param(f"servicebus-key = a:{SECRET}\nservicebus-key = b:{SECRET}:nobody", marks=needs_amqp),
    pytest.param("amqp-permission = guest / .* .* .*\namqp-permission = nobody / .* .* .*", marks=needs_amqp),
    pytest.param("amqps = 127.0.0.1:0", marks=needs_amqp),
])
def test_an_error_that_is_found_after_all_settings_were_read_has_its_line(conf, lines):
    conf.write_text(f"# settings\n{lines}\n")
    assert refusal(check(conf)).startswith(f"nixie serve: {conf}:{1 + len(lines.splitlines())}: ")
