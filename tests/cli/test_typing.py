"""What people in a hurry type: slips of the finger, words of other programs, values that are nearly JSON."""
import json
import socket

import pytest
from deadtools import bury

from lib.server import run


@pytest.mark.parametrize("typed, meant", [
    ("quues", "queues"), ("redirve", "redrive"), ("serv", "serve"), ("Dead", "dead"), ("policie", "policies"), ("exprot", "export"),
    ("send", "enqueue"), ("consume", "claim"), ("ack", "succeed"), ("retry", "redrive"), ("delete", "discard"), ("list", "queues"),
])
def test_the_command_that_was_meant(typed, meant):
    for args in ([typed], ["help", typed], [typed, "--help"]):
        done = run(*args)
        assert done.returncode == 2 and f"nixie: {args[0]}: " not in done.stdout
        assert f"{typed}: no such command; did you mean {meant}?" in done.stderr, done.stderr


def test_no_guess_where_nothing_is_near():
    for typed in ("x", "frobnicate", "", "q" * 5000, "a b", "\x1b[1m"):
        done = run(typed)
        assert done.returncode == 2 and "did you mean" not in done.stderr and "\x1b" not in done.stderr


@pytest.mark.parametrize("args, said", [
    (["ls", "q", "--stauts", "dead"], "--stauts: no such option; did you mean --status?"),
    (["ls", "q", "--stauts=dead"], "--stauts: no such option; did you mean --status?"),
    (["--sever", "x", "ls", "q"], "--sever: no such option; did you mean --server?"),
    (["ls", "q", "--s", "dead"], "--s: no such option"),
    (["ls", "q", "--stat", "dead"], "--stat: no such option; did you mean --status?"),
    (["ls", "q", "--stat=dead"], "--stat: no such option; did you mean --status?"),
    (["ls", "q", "--stat"], "--stat: no such option; did you mean --status?"),
    (["ls", "-qn1", "q", "-", "--al"], "--al: no such option; did you mean --all?"),
    (["ls", "--hel"], "--hel: no such option; did you mean --help?"),
    (["--vers"], "--vers: no such option; did you mean --version?"),
    (["ls", "q", "--all=1"], "--all=1: takes no value"),
    (["ls", "q", "--json=1"], "--json=1: takes no value"),
])
def test_the_option_that_was_meant(args, said):
    done = run(*args, env={"NIXIE_SERVER": "no URL"})
    assert done.returncode == 2 and said in done.stderr, done.stderr


@pytest.mark.parametrize("args, said", [
    (["ls"], "too few arguments: QUEUE is missing"),
    (["succeed", "7"], "too few arguments: QUEUE is missing"),
    (["edit", "q"], "too few arguments: ID is missing"),
    (["group"], "too few arguments: KEY is missing"),
    (["work", "q"], "too few arguments: COMMAND is missing"),
    (["import"], "too few arguments: FILE is missing"),
    (["replay", "q", "error:x"], "error:x: not an id (a whole number, 1 or more); nixie redrive takes filters"),
    (["apply", "a", "-f", "b"], "a: one argument too many"),
])
def test_the_argument_that_is_missing_or_too_many(args, said):
    done = run(*args, env={"NIXIE_SERVER": "http://no.server.invalid:1"})
    assert done.returncode == 2 and said in done.stderr, done.stderr


def test_apply_takes_its_file_like_import(cli, tmp_path):
    (tmp_path / "queues.yaml").write_text(f"queues:\n  {cli.queue}:\n    max_retries: 7\n")
    assert cli.run("apply", tmp_path / "queues.yaml", "--yes").returncode == 0
    assert cli.api("GET").json()["policy"]["max_retries"] == 7


def test_one_grammar(cli):
    """QUEUE FILTER means the same letters to all that take letters."""
    [id] = bury(cli, 1)
    for args in (["dead"], ["redrive", "--dry-run"], ["discard", "--why", "test", "--dry-run"], ["export"]):
        done = cli.run(args[0], cli.queue, f"id:{id}", *args[1:])
        assert done.returncode == 0 and str(id) in done.stdout, (args, done.stderr)
    assert cli.run("discard", cli.queue, f"id:{id}", "--why", "test", "--yes", "-q").returncode == 0
    assert cli.status(id) == "discarded"


def test_the_queue_that_was_meant(cli):
    cli.queue = "thumbnails of typing"
    bury(cli, 1)
    wrong = "thumbnials of typing"
    for args in (["ls", wrong], ["dead", wrong], ["queues", wrong], ["redrive", wrong, "--all", "--yes"], ["pause", wrong],
                 ["discard", wrong, "--all", "--why", "test", "--yes"], ["redrive", cli.queue, "--all", "--yes", "--to", wrong]):
        said = cli.fails(4, *args)
        assert said.endswith(f"{wrong}: no such queue (404); did you mean {cli.queue}?\n"), said
    assert "nixie queues lists the existing queues" in cli.fails(4, "ls", "something else")


def test_a_server_without_its_scheme(live):
    address = f"{live.host}:{live.port}"
    for server in (address, f" {address}/ "):
        assert run("queues", "--server", server).returncode == 0
        assert run("queues", env={"NIXIE_SERVER": server}).returncode == 0


@pytest.mark.parametrize("server", ["example.org", "ftp://example.org", ":8072", "example.org:", "example.org:x", "example.org:99999",
                                    "a@example.org:1", "::1:8072", ""])
def test_what_is_no_server(server):
    done = run("queues", "--server", server)
    assert done.returncode == 2 and "must be a URL such as" in done.stderr, done.stderr


def test_a_server_that_is_away_is_told_once():
    with socket.socket() as s:  # ours, and nobody listens
        s.bind(("127.0.0.1", 0))
        server = "127.0.0.1:%d" % s.getsockname()[1]
        done = run("queues", "--server", server)
    assert done.returncode == 7
    assert done.stderr == (f"nixie: queues: cannot reach http://{server}: connection refused "
                           "(is it running? --server or NIXIE_SERVER sets the address)\n")


def test_json(cli):
    cli.put("x")
    assert cli.run("ls", cli.queue, "--json").stdout == cli.run("ls", cli.queue, "-o", "json").stdout
    assert len(json.loads(cli.run("--json", "ls", cli.queue).stdout)) == 1
    assert cli.run("ls", cli.queue, "--json", "-o", "ndjson").stdout == cli.run("ls", cli.queue, "-o", "ndjson").stdout


def test_a_value_or_an_argument_may_look_like_an_abbreviation(cli):
    [message] = cli.ok("enqueue", cli.queue, "--key", "--prio", "--", "--del")
    assert [cli.message(message["id"])[name] for name in ("key", "payload")] == ["--prio", "--del"]


@pytest.mark.parametrize("args, said", [
    ("serve --check --he", "--he: unknown option"),
    ("serve --check --durab none", "did you mean --durability?"),
    ("serve --check --token-f=secret", "--token-f: unknown option"),
    ("init DIR --he", "--he: unknown option"),
    ("init DIR --c json:http://127.0.0.1:9/", "--c: unknown option"),
    ("init DIR --page=secret", "--page: unknown option"),
    ("restore DIR DIR --repl", "--repl"),
    ("cluster leave DIR --dry", "--dry"),
])
def test_the_server_and_its_offline_commands_refuse_abbreviations(tmp_path, args, said):
    done = run(*(tmp_path / "site" if arg == "DIR" else arg for arg in args.split()))
    assert done.returncode == 2 and said in done.stderr and "secret" not in done.stderr, done.stderr
    assert not (tmp_path / "site").exists()


# -- values ---------------------------------------------------------------------------------------------------------------

PAYLOAD = '{"image": "p552.png"}'


def edited(cli, value, *args):
    [id] = bury(cli, 1, payload=PAYLOAD)
    [copy] = cli.ok("edit", cli.queue, id, "--set", f"payload.image={value}", "--yes", *args)
    return cli.message(copy["id"])["payload"]


@pytest.mark.parametrize("value, stored", [
    ("p553.png", '"p553.png"'), ("two words", '"two words"'), ("01234", '"01234"'), ("1.2.3", '"1.2.3"'), ("it's", '"it\'s"'),
    ("5", "5"), ("true", "true"), ("null", "null"), ('"5"', '"5"'), ('{"a": [1]}', '{"a":[1]}'), ("-", '"-"'), ('a"b\\', '"a\\"b\\\\"'),
    ("123456789012345678901234", "123456789012345678901234"), ("-9223372036854775809", "-9223372036854775809"),
])
def test_a_value_is_json_or_else_a_text(cli, value, stored):
    assert edited(cli, value) == f'{{"image": {stored}}}'


@pytest.mark.parametrize("value, said", [
    ('{"a": 1', '{"a": 1 is not JSON: the text ends where'), ("[urgent] x", "[urgent] x is not JSON"), ('"half', "is not JSON"),
    ("", "is not JSON"), ('{"a": 1, "a": 2}', "two members named 'a' in the object that ends here"), ("1e999", "a number that is too large"),
])
def test_half_json_is_no_text(cli, value, said):
    error = cli.fails(2, "edit", cli.queue, "1", "--set", f"payload.image={value}", "--yes")
    assert said in error
    assert "malformed" not in error and (said.startswith("two") or said.startswith("a number")) != ("is not JSON" in error)


def test_words_of_other_languages_are_told(cli):
    [id] = bury(cli, 1, payload=PAYLOAD)
    done = cli.run("edit", cli.queue, id, "--set", "payload.image=None", "--yes")
    assert done.returncode == 0 and 'payload.image is set to the string "None"; the JSON literal is null' in done.stderr


def test_what_a_file_says_twice_is_not_called_malformed(cli):
    said = cli.fails(1, "queues", cli.queue, "--put", "-", stdin=b'{"max_retries": 1, "max_retries": 2}')
    assert "unsupported JSON (400): line 1, column 37: two members named 'max_retries'" in said
    said = cli.fails(2, "policy", "put", "x", "^q", '{"expires": 1, "expires": 2}')
    assert "not valid JSON" not in said and "two members named 'expires'" in said


def test_what_to_do_is_told_in_options(cli):
    cli.put("x")
    assert "; --discard discards them" in cli.fails(5, "queues", cli.queue, "--delete")
