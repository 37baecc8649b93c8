"""Completion: what the program offers, and that real shells put it on the line."""
import os
import pty
import re
import select
import shutil
import subprocess
import time

import pytest
import requests
from deadtools import bury

from lib.server import NIXIE, environment, run


def offered(cli, *words, env=None):
    done = cli.run("completion", "words", "--", *words, env=env)
    assert done.returncode == 0 and done.stderr == "", done.stderr
    return [line.split("\t")[0] for line in done.stdout.splitlines()]


def with_letters(cli):
    cli.start = f"s{cli.queue[4:]}x"  # of no other queue
    cli.queue = f"{cli.start} and more"
    bury(cli, 2, error="No answer")
    return cli


@pytest.fixture
def letters(cli):
    return with_letters(cli)


@pytest.fixture
def only_letters(own_server):
    """Of a server that has no others."""
    return with_letters(own_server.cli)


def test_everything_in_the_help_is_offered(cli):
    overview = re.findall(r"^  ([a-z-]+) +[A-Z]", run("help", "--all").stdout, re.M)
    assert offered(cli, "") == overview
    for command in overview:
        options = set(re.findall(r"^ +(?:-\w, )?(--[a-z._-]+)", run(command, "--help").stdout, re.M))
        assert set(offered(cli, command, "--")) == options, command


def test_queues(letters):
    name = letters.queue
    for words in (["ls"], ["dead"], ["redrive"], ["dump", "x"], ["audit", "--queue"], ["redrive", "x", "--all", "--to"], ["-q", "work"],
                  ["ls", "--limit", "5"], ["ls", "-an", "5"], ["ls", "--all"], ["ls", "--"]):
        assert name in offered(letters, *words, letters.start), words
    assert offered(letters, "audit", f"--queue={name}") == [f"--queue={name}"]
    assert offered(letters, "claim", name, "") == []
    # Where the server is may be on the line.
    assert name in offered(letters, "ls", "--server", letters.url, letters.start, env={"NIXIE_SERVER": "http://no.server.invalid:1"})


def test_filters(letters):
    name = letters.queue
    assert "error:" in offered(letters, "dead", name, "e") and "payload." in offered(letters, "dead", "p")
    assert offered(letters, "dead", name, "age:>2h err") == ["age:>2h error:"]
    assert 'error:"No answer"' in offered(letters, "dead", name, "error:")
    assert "reason:permanent" in offered(letters, "dead", "reason:")
    assert f'queue:"{name}"' in offered(letters, "dead", "queue:s")
    waiting = offered(letters, "ls", name, "")  # of what has not died
    assert "error:" in waiting and "died:" not in waiting and waiting == offered(letters, "cancel", name, "")
    assert offered(letters, "groups", "state:o") == ["state:open"] and offered(letters, "dead", "state:") == []


def test_parked_keys(cli):
    cli.put("x")
    cli.ok("park", cli.queue, "customer 17")
    assert offered(cli, "unpark", cli.queue, "cust") == ["customer 17"] and offered(cli, "park", cli.queue, "") == []


def test_values_and_files(cli):
    assert offered(cli, "ls", "q", "--status", "d") == ["dead", "discarded"]
    assert offered(cli, "ls", "q", "-o", "") == ["table", "json", "ndjson"]
    assert offered(cli, "discard", "q", "--why", "b") == ["bad data"]
    assert offered(cli, "policy", "") == ["put", "delete"] and offered(cli, "help", "red") == ["redrive"]
    for words in (["import"], ["enqueue", "q", "-f"], ["--token-file"], ["log", "check"]):
        assert cli.run("completion", "words", "--", *words, "").stdout == "\tfiles\n", words
    assert cli.run("completion", "words", "--", "work", "q", "-j", "2", "--", "").stdout == "\tprograms\n"


def test_no_server_is_no_trouble(fake, own_server):
    silent = fake(lambda *_: 30)
    begun = time.monotonic()
    assert offered(silent.cli, "dead", "err") == ["error:"]
    assert time.monotonic() - begun < 20  # not the 30 s that others wait
    own_server.stop()
    done = own_server.cli.run("completion", "words", "--", "ls", "")
    assert (done.returncode, done.stdout) == (0, "")


def test_names_that_could_harm(fake):
    names = ["ok", "\x1b[31m", "two\nlines", "tab\t", "$(touch harm)", "-x"]
    f = fake(lambda *_: (200, {"queues": [{"queue": n} for n in names]}))
    assert offered(f.cli, "ls", "") == ["ok", "$(touch harm)"]


def test_wrong_usage():
    done = run("completion", "tcsh")
    assert done.returncode == 2 and "tcsh: must be bash, zsh or fish" in done.stderr
    assert run("completion", "bash", "x").returncode == 2


# -- real shells ----------------------------------------------------------------------------------------------------------

class Shell:
    """An interactive shell in which nixie's script is loaded."""

    START = {
        "bash": (["--norc", "-i"], "PS1='>'; bind 'set enable-bracketed-paste off'; source <(nixie completion bash)"),
        "zsh": (["-f", "-i"], "PS1='>'; unset zle_bracketed_paste; autoload -U compinit; compinit -u -D; source <(nixie completion zsh)"),
    }

    def __init__(self, name, cli, tmp_path):
        options, start = self.START[name]
        env = environment({**cli.env, "TERM": "dumb", "HOME": str(tmp_path), "HISTFILE": "/dev/null", "LC_ALL": "C.UTF-8",
                           "PATH": f"{os.path.dirname(NIXIE)}:{os.environ['PATH']}"})
        self.url = cli.url
        self.main, side = pty.openpty()
        self.process = subprocess.Popen([name, *options], env=env, cwd=tmp_path, stdin=side, stdout=side, stderr=side, start_new_session=True)
        os.close(side)
        self.type(start + "; echo rea''dy\n")
        self.until("ready")

    def type(self, keys):
        os.write(self.main, keys.encode())

    def until(self, text, seconds=20):
        seen = ""
        while text not in seen:
            assert select.select([self.main], [], [], seconds)[0], f"{text!r} is not in {seen!r}"
            seen += os.read(self.main, 65536).decode(errors="replace")
        return seen

    def line(self, keys, said):
        """Types it until its output has that. What a server knows is offered only when it answers within 2 seconds, and a read waits
        for what was written before it: so it is asked first, with more patience, and each try begins on an empty line."""
        seen = []
        for _ in range(3):
            assert requests.get(f"{self.url}/groups", timeout=60).status_code == 200
            self.type(keys + "\n")
            try:
                return self.until(said, 10)
            except AssertionError as e:
                seen.append(str(e))
            self.type("\x03")
            time.sleep(1)  # the shell forgets what is typed before it has seen the interrupt
            self.type("echo emp''ty\n")
            self.until("empty")
        raise AssertionError("\n".join(seen))

    def end(self):
        self.process.kill()
        self.process.wait()
        os.close(self.main)


@pytest.fixture(params=["bash", "zsh"])
def shell(request, only_letters, tmp_path):
    if shutil.which(request.param) is None:
        pytest.skip(f"no {request.param}")
    (tmp_path / "letters.ndjson").touch()
    s = Shell(request.param, only_letters, tmp_path)
    yield s
    s.end()


def test_on_the_line(shell, only_letters):
    """A command with one possible end is completed and run: its output tells what the shell made of it."""
    start = only_letters.start
    for typed, said in (
        ("nixie vers\t", "nixie 0."),
        ("nixie help compl\t", "Usage: nixie completion "),
        ("nixie ls --status disc\t --json nowhe''re\t", "nowhere: no such queue"),
        (f"nixie ls '{start}\t", "No answer"),
        (f"nixie ls {start}\t", "No answer"),
        ("nixie dead reas\tpermanent -q", "No answer"),
        ("nixie dead error:No\t", "No answer"),
        ("nixie import lett\t --dry-run", "letters.ndjson: empty"),
        (f"nixie --outp\t tab\t queues {start}\t", "policy.max_retries"),
    ):
        shell.line(typed, said)


def test_in_fish(letters, tmp_path):
    if shutil.which("fish") is None:
        pytest.skip("no fish")
    env = environment({**letters.env, "HOME": str(tmp_path), "PATH": f"{os.path.dirname(NIXIE)}:{os.environ['PATH']}"})

    def completed(typed):
        done = subprocess.run(["fish", "-c", f"source (nixie completion fish | psub); complete -C {typed!r}"], env=env, cwd=tmp_path,
                              capture_output=True, text=True, timeout=60)
        assert done.stderr == "", done.stderr
        return [line.split("\t")[0] for line in done.stdout.splitlines()]

    (tmp_path / "letters.ndjson").touch()
    assert completed("nixie redr") == ["redrive"]
    assert completed("nixie ls --stat") == ["--status"]
    assert completed(f"nixie ls {letters.start}") == [letters.queue]
    assert completed("nixie dead err") == ["error:"]
    assert completed("nixie import lett") == ["letters.ndjson"]


def test_set_offers_the_names_of_settings(cli):
    assert offered(cli, "queues", "q", "--set", "prot") == ["protect="]
    assert offered(cli, "queues", "q", "--set=backoff.k") == ["--set=backoff.kind="]
