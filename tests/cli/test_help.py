"""Help, usage errors, settings: what needs no server."""
import pathlib
import re
import shutil
import subprocess

import pytest

from lib.server import NIXIE, ROOT, run

COMMANDS = ["queues", "enqueue", "claim", "succeed", "fail", "release", "extend", "replay", "find", "ls", "show", "dead", "groups", "group",
            "regroup", "attempts", "diff", "redrive", "jobs", "discard", "cancel", "hurry", "undiscard", "edit", "purge", "pause", "resume", "seek", "park", "unpark", "export", "import",
            "audit", "stats", "token", "top", "workers", "classify", "doctor", "config", "cluster", "plan", "balance", "apply", "dump", "import-rabbitmq", "import-sqs",
            "import-servicebus", "try", "schedules", "snooze", "dismiss", "alerts", "outcome",
            "publish", "topics", "topic", "subscribe", "unsubscribe", "source", "guard",
            "policies", "policy", "vhosts", "vhost", "work", "push", "backup", "repair", "clock", "bench", "completion", "version", "help"]


def test_overview_lists_every_command():
    done = run("help", "--all")
    assert done.returncode == 0 and done.stderr == ""
    listed = re.findall(r"^  ([a-z-]+) +[A-Z]", done.stdout, re.M)
    assert set(listed) == {*COMMANDS, "init", "serve", "log", "restore"}


@pytest.mark.parametrize("command", COMMANDS)
def test_help_of_a_command(command):
    done = run(command, "--help")
    assert done.returncode == 0 and done.stderr == ""
    assert done.stdout.startswith(f"Usage: nixie {command} ")
    assert f"  nixie {command}" in done.stdout.split("Examples:")[1]
    assert "Exit status: 0 done;" in done.stdout
    assert run("help", command).stdout == done.stdout
    assert run("--help", command).stdout == done.stdout


@pytest.mark.parametrize("command", COMMANDS)
def test_an_option_has_one_meaning(command):
    """Common ones are among them. Only audit has its own --actor: whose entries, not who asks."""
    options = re.findall(r"^  (?:(-\w), |    )(--[a-z-]+)", run(command, "--help").stdout, re.M)
    names = [name for option in options for name in option if name]
    assert "--help" in names
    assert {name for name in names if names.count(name) > 1} == ({"--actor"} if command == "audit" else set())


@pytest.mark.parametrize("command", ["serve", "log"])
def test_help_of_what_main_runs_itself(command):
    done = run("help", command)
    assert done.returncode == 0
    assert f"nixie {command}" in done.stdout


def test_version_option():
    assert re.fullmatch(r"nixie \d+\.\d+\.\d+\n", run("--version").stdout)
    assert run("--version").stdout == run("-V").stdout


def test_version_command_includes_the_commit():
    version = run("--version").stdout.split()[1]
    commit = re.fullmatch(rf"nixie {version} \(commit (\w+)\)\n", run("version").stdout)[1]
    assert re.fullmatch("[0-9a-f]{7,}" if pathlib.Path(ROOT, ".git").exists() else "unknown", commit)
    assert run("version", "-o", "json").stdout == f'{{"version": "{version}", "commit": "{commit}"}}\n'


def test_overview_groups_commands_like_the_manual():
    rows = re.findall(r"^\| ([^|]+) \| (`[^|]+) \|", pathlib.Path(ROOT, "docs/reference/commands.md").read_text(), re.M)
    groups = re.findall(r"^(.+):\n((?:  [a-z].*\n)+)", run("help", "--all").stdout, re.M)
    documented = {task: set(re.findall(r"`([a-z-]+)", commands)) for task, commands in rows}
    assert documented and documented == {task: {line.split()[0] for line in lines.splitlines()} for task, lines in groups}


@pytest.mark.parametrize("args, said", [
    ([], "which command?"),
    (["nonsense"], "nonsense: no such command"),
    (["help", "nonsense"], "nonsense: no such command"),
    (["--nonsense"], "--nonsense: no such option"),
    (["ls"], "too few arguments"),
    (["ls", "q", "extra"], "extra: one argument too many"),
    (["ls", ""], "the queue's name is empty"),
    (["ls", "q" * 256], "longer than 255 bytes"),
    (["ls", b"\xff"], "not UTF-8"),
    (["ls", "q", "--limit"], "--limit: needs a value"),
    (["ls", "q", "--limit", "0"], "--limit 0: must be a whole number from 1 to"),
    (["ls", "q", "--limit", "1x"], "--limit 1x: must be"),
    (["ls", "q", "--limit", "99999999999999999999"], "must be a whole number"),
    (["ls", "q", "-x"], "-x: no such option"),
    (["ls", "q", "-o", "xml"], "-o xml: must be table, json or ndjson"),
    (["ls", "q", "--status", "gone"], "--status gone: must be pending"),
    (["ls", "q", "--server", "example.org"], "must be a URL"),
    (["ls", "q", "--token", "a\nb"], "the token contains"),
    (["ls", "q", "--token", "a b"], "--token: the token contains a space"),
    (["ls", "q", "--token", ""], "--token: the token is empty"),
    (["enqueue", "q", "x", "--delay", "1h30"], "--delay 1h30: must be a whole number of seconds"),
    (["enqueue", "q", "x", "--delay", "1.5s"], "such as 2s"),
    (["show", "q", "-1"], "-1: no such option"),
    (["show", "q", "x1"], "x1: not an id"),
    (["show", "q", "9007199254740992"], "not an id"),
    (["succeed", "q", "1", "x"], "x: not an id"),
    (["succeed", "q"], "too few arguments"),
    (["claim", "q", "--wait", "21"], "--wait 21: must be a whole number of seconds from 0 to 20"),
    (["claim", "q", "--count", "1001"], "--count 1001: must be"),
    (["claim", "q", "--lease", "13h"], "--lease 13h: must be"),
    (["enqueue", "q", "x", "--priority", "10"], "--priority 10: must be"),
    (["enqueue", "q", "x", "--header", "novalue"], "--header novalue: must be NAME=VALUE"),
    (["enqueue", "q", "x", "--lines"], "only one of them"),
    (["enqueue", "q", "--lines", "--idempotency-key", "k"], "cannot be combined with --lines"),
    (["queues", "--put", "f"], "which queue?"),
    (["queues", "q", "--discard"], "--discard requires --delete"),
    (["queues", "q", "--put", "f", "--delete"], "not both"),
    (["queues", "q", "--delete", "--discard"], "needs --yes"),
    (["policy", "make", "x"], "make: must be put or delete"),
    (["policy", "put", "x", "^q"], "put needs NAME PATTERN DEFINITION"),
    (["policy", "put", "x", "^q", "{"], "the definition is not valid JSON"),
    (["policy", "put", "x", "^q", "[]"], "the definition must be an object"),
    (["policy", "delete", "x", "--priority", "1"], "require put"),
    (["dump", "q", "--rabbitmq"], "--rabbitmq writes all queues"),
    (["dump", "--vhost", "v"], "--vhost requires --rabbitmq"),
    (["work", "q"], "too few arguments"),
    (["work", "q", "--", "no-such-program-here"], "no such program"),
    (["work", "q", "--", "/etc/passwd"], "may not be executed"),
    (["work", "q", "cat", "-u"], "put -- before the COMMAND"),
    (["work", "q", "-j", "0", "--", "cat"], "must be a whole number from 1 to"),
])
def test_wrong_usage(args, said):
    args = [a if isinstance(a, str) else a.decode("utf-8", "surrogateescape") for a in args]
    done = run(*args, env={"NIXIE_SERVER": "http://127.0.0.1:1"})
    assert done.returncode == 2, (done.returncode, done.stderr)
    assert done.stderr.startswith("nixie: ") and said in done.stderr, done.stderr
    assert "More: nixie " in done.stderr
    assert done.stdout == ""


def test_options_before_the_command_and_after_arguments(fake):
    f = fake(lambda *_: (200, {"messages": [], "count": 0}))
    for args in (["--server", f.url, "-q", "ls", "a b"], ["ls", "a b", "-q", f"--server={f.url}/"],
                 ["-q", "ls", "--server", f.url, "--", "a b"]):
        done = run(*args)
        assert done.returncode == 0 and done.stderr == "", done.stderr
    assert {r[1] for r in f.requests} == {"/queues/a%20b/messages?limit=100"}


def test_the_server_as_a_file_gives_it(fake):
    f = fake(lambda *_: (200, {"messages": [], "count": 0}))
    assert run("ls", "q", env={"NIXIE_SERVER": f" {f.url}/ \r"}).returncode == 0


def test_names_are_encoded(fake):
    f = fake(lambda *_: (200, {"messages": [], "count": 0}))
    for name in ("a/b", "..", ".", "ä", "a?b#c%", "-"):
        assert run("ls", name, env={"NIXIE_SERVER": f.url}).returncode == 0
    assert [r[1].split("/")[2] for r in f.requests] == ["a%2Fb", "%2E.", "%2E", "%C3%A4", "a%3Fb%23c%25", "-"]


def test_token_sources(fake, tmp_path):
    f = fake(lambda *_: (200, {"messages": [], "count": 0}))
    file = tmp_path / "token"
    file.write_text("from-file\n")
    env = {"NIXIE_SERVER": f.url}
    run("ls", "q", env=env)
    run("ls", "q", "--token", "given", env={**env, "NIXIE_TOKEN": "from-env"})
    run("ls", "q", "--token-file", file, env={**env, "NIXIE_TOKEN": "from-env"})
    run("ls", "q", env={**env, "NIXIE_TOKEN": "from-env"})
    run("ls", "q", env={**env, "NIXIE_TOKEN_FILE": str(file)})
    assert [r[3].get("Authorization") for r in f.requests] == [
        None, "Bearer given", "Bearer from-file", "Bearer from-env", "Bearer from-file"]
    done = run("ls", "q", "--token-file", tmp_path / "none", env=env)
    assert done.returncode == 2 and "No such file" in done.stderr


@pytest.mark.skipif(shutil.which("mandoc") is None, reason="no mandoc")
@pytest.mark.parametrize("page", sorted(pathlib.Path(ROOT, "man").glob("*.1")), ids=lambda p: p.name)
def test_man_pages_are_well_formed(page):
    done = subprocess.run(["mandoc", "-T", "lint", "-W", "warning", page], capture_output=True, text=True)
    assert done.returncode == 0 and done.stdout == "", done.stdout


@pytest.mark.skipif(shutil.which("mandoc") is None, reason="no mandoc")
def test_each_command_has_a_man_page(tmp_path):
    """Those of man/, and those that the build makes of the help."""
    by_hand = {p.stem for p in pathlib.Path(ROOT, "man").glob("nixie-*.1")}
    listed = re.search(r"^commands = \[(.*?)\]", pathlib.Path(ROOT, "man/meson.build").read_text(), re.M | re.S).group(1)
    made = re.findall(r"'([a-z-]+)'", listed)
    assert sorted([f"nixie-{c}" for c in made] + sorted(by_hand)) == sorted(f"nixie-{c}" for c in [*COMMANDS, "init", "serve", "log", "restore"])
    subprocess.run([pathlib.Path(ROOT, "scripts/man_pages"), NIXIE, tmp_path, *made], check=True)
    pages = list(tmp_path.iterdir())
    assert sorted(p.stem for p in pages) == sorted(f"nixie-{c}" for c in made)
    done = subprocess.run(["mandoc", "-T", "lint", "-W", "warning", *pages], capture_output=True, text=True)
    assert done.returncode == 0 and done.stdout == "", done.stdout
    text = subprocess.run(["mandoc", "-T", "ascii", tmp_path / "nixie-claim.1"], capture_output=True, text=True).stdout
    text = re.sub(".\b", "", text)
    assert "nixie claim queue [option ...]" in text and "-n, --count n" in text and "nixie claim emails --count 100" in text


def test_man_page_has_the_options_of_the_help():
    done = subprocess.run([pathlib.Path(ROOT, "scripts/man"), "--check", NIXIE], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


def test_man_page_tells_of_every_option():
    page = "".join(p.read_text() for p in pathlib.Path(ROOT, "man").glob("*.1")).replace("\\-", "-")
    for command in COMMANDS:
        for option in re.findall(r"--([a-z][a-z-]+)", run(command, "--help").stdout.split("\nOptions:")[-1].split("Examples:")[0]):
            assert re.search(rf"Fl (\w , )?(Fl )?-{option}\b", page), f"{command} --{option}"
