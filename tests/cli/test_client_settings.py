"""The client's settings file: named servers, and what every command is told."""
import json

import pytest

from clitools import Fake


@pytest.fixture
def person(cli, tmp_path):
    """Commands of somebody with a settings file, and no variables: person(text) -> a function as cli.run."""
    folder = tmp_path / "config" / "nixie"
    folder.mkdir(parents=True)

    def write(text, **env):
        (folder / "client.conf").write_text(text.replace("URL", cli.url))
        env = {"XDG_CONFIG_HOME": str(folder.parent), "NIXIE_SERVER": "", **env}
        return lambda *args: cli.run(*args, env=env)

    write.folder = folder
    return write


def test_a_server_by_its_name(person, cli):
    run = person("[prod] # ours\r\nserver = URL\r\n")
    assert run("--server", "prod", "enqueue", cli.queue, "x").returncode == 0
    assert run("enqueue", cli.queue, "x", "--server=prod").returncode == 0
    done = run("queues", "--server", "test")
    assert done.returncode == 2 and "server test: must be a URL" in done.stderr and "[section]" in done.stderr


def test_the_usual_server_and_output(person, cli):
    cli.put("x")
    run = person("server = prod\noutput = table\n[prod]\nserver = URL\n")
    assert run("queues").stdout.startswith("NAME") or "READY" in run("queues").stdout
    assert json.loads(run("queues", "-o", "json").stdout)


@pytest.mark.parametrize("value, code", [("json", 0), ("table", 0), ("xml", 2)])
def test_the_output_of_the_environment(cli, value, code):
    cli.put("x")
    done = cli.run("queues", env={"NIXIE_OUTPUT": value})
    assert done.returncode == code
    assert done.stdout.startswith("[") == (value == "json")
    assert value != "xml" or "output xml: must be table, json or ndjson" in done.stderr
    assert cli.run("queues", "-o", "ndjson", env={"NIXIE_OUTPUT": value}).stdout.startswith("{")


def test_a_token_goes_to_its_server_only(person):
    one, two = Fake(lambda *_: (200, {"queues": []})), Fake(lambda *_: (200, {"queues": []}))

    def tokens(run, *args):
        one.requests.clear(), two.requests.clear()
        run("queues", *args)
        return {headers["Authorization"] for *_, headers in one.requests + two.requests}

    (person.folder / "one.token").write_text("first\n")
    text = f"[one]\nserver = {one.url}\ntoken-file = one.token\n[two]\nserver = {two.url}\ntoken = second\n"
    run = person(text, NIXIE_TOKEN="variable")
    assert tokens(run, "--server", "one") == {"Bearer first"}
    assert tokens(run, "--server", "two") == {"Bearer second"}
    assert tokens(run, "--server", one.url) == {"Bearer variable"}
    assert tokens(person(text, NIXIE_SERVER="two")) == {"Bearer second"}
    assert tokens(person(text, NIXIE_TOKEN="variable", NIXIE_SERVER="two")) == {"Bearer variable"}, "a variable goes before the file"
    one.stop()
    two.stop()


@pytest.mark.parametrize("text, said", [
    ("output = table\nsevrer = x\n", ":2: sevrer is not a client setting"),
    ("token = x\n", ":1: token belongs in the [section] of a server"),
    ("[a]\nserver =\n", ":2: server has no value"),
    ("server = a\nserver = b\n", ":2: server is set twice"),
    ("[a\n", ":1: the line is a section without a ] at its end"),
])
def test_what_is_wrong_is_told_with_its_place(person, text, said):
    done = person(text)("queues")
    assert done.returncode == 2 and f"{person.folder}/client.conf{said}" in done.stderr
