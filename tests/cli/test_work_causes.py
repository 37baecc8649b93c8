"""nixie work blames a message only for its own failure, and names the right reason."""
import os
import signal
import subprocess
import sys

import pytest

LOGGED = 'Traceback (most recent call last):\n  File "w.py", line 2, in load\n    cache["vat"]\nKeyError: \'vat\'\nloading\n'


def cause(cli, *args):
    cli.policy(max_retries=1)
    [id] = cli.put("a")
    assert cli.work_all(*args).code == 0
    [group] = cli.ok("groups", cli.queue)
    return id, group


@pytest.mark.parametrize("end, title", [("kill -9 $$", "SIGKILL: killed by SIGKILL"),
                                        ("exit 137", "exit 137: ended with exit status 137")])
def test_a_logged_exception_is_not_the_cause_of_a_kill(cli, end, title):
    id, group = cause(cli, "--", "sh", "-c", f'printf %s "$0" >&2; {end}', LOGGED)
    assert (group["title"], group.get("culprit")) == (title, None)
    assert "KeyError" in str(cli.story(id))


def test_a_logged_exception_is_not_the_cause_of_a_timeout(cli):
    _, group = cause(cli, "--kill-after", "1", "--", "sh", "-c", 'printf %s "$0" >&2; sleep 300', LOGGED)
    assert group["title"] == "timeout: ended because it ran longer than 1 s"


@pytest.mark.parametrize("setup", [
    "import atexit; atexit.register(late)",
    "class Socket:\n    def __del__(self): late()\nsocket = Socket()",
    "import threading; threading.Thread(target=lambda: (threading.main_thread().join(), late())).start()",
], ids=["atexit", "finalizer", "thread"])
def test_a_later_exception_does_not_replace_the_fatal_one(cli, setup):
    late = "def late():\n    try: [][0]\n    except IndexError as e: raise OSError('closed') from e\n"
    _, group = cause(cli, "--", sys.executable, "-c", f"{late}{setup}\n1 / 0")
    assert group["title"] == "ZeroDivisionError: division by zero"


@pytest.mark.parametrize("output, ending", [
    ("w.rb:3:in `save': validation failed: (Invalid)\nname is blank\n\tfrom w.rb:9:in `<main>'\n", "name is blank"),
    ("panic: validation failed:\n\tname is blank\n\ngoroutine 1 [running]:\nmain.f()\n\t/a/m.go:3 +0x1\n", "name is blank"),
    (("PHP Fatal error:  Uncaught TypeError: f(): Argument #1 ($x) must be of type int, string given, called in /a/w.php on line 5 "
      "and defined in /a/w.php:2\nStack trace:\n#0 /a/w.php(5): f()\n#1 {main}\n"), "string given"),
], ids=["ruby", "go", "php"])
def test_a_title_has_the_whole_message(cli, output, ending):
    _, group = cause(cli, "--", "sh", "-c", 'printf %s "$0" >&2; exit 1', output)
    assert group["title"].endswith(ending)


def test_values_in_text_without_spaces(cli):
    cli.put("注文17が見つかりません", "注文18が見つかりません", "注文19は支払い済みです", "宛先ann@example.orgは無効です")
    cli.work_all("--", "sh", "-c", "cat >&2; exit 65")
    assert {g["title"]: g["count"] for g in cli.ok("groups", cli.queue)} == {
        "exit 65: 注文<n>が見つかりません": 2, "exit 65: 注文19は支払い済みです": 1, "exit 65: 宛先<email>は無効です": 1}
    assert len(cli.ok("dead", cli.queue, "died:2020-01-01+02..2999-01-01-03:30")) == 4


def test_closed_standard_output_is_not_the_fault_of_a_message(cli):
    ids = cli.put("a", "b")
    read, write = os.pipe()
    os.close(read)
    worker = cli.work("--", "cat", stdout=write)
    os.close(write)
    assert worker.process.wait(60) == 1
    assert "standard output is closed" in worker.stderr()
    assert [(m["status"], m["retry_count"]) for m in map(cli.message, ids)] == [("pending", 0)] * 2


def test_commands_end_with_a_killed_worker(cli):
    cli.put("a")
    worker = cli.work("--", "sh", "-c", "cat >/dev/null; sleep 300 & echo started; wait", stdout=subprocess.PIPE)
    assert worker.process.stdout.readline() == b"started\n"
    worker.process.send_signal(signal.SIGKILL)
    worker.process.communicate(timeout=60)  # the command and its child hold the pipe open


def test_a_prefixed_trace_has_its_culprit_and_line(cli):
    _, group = cause(cli, "--", "sh", "-c", 'printf %s "$0" | sed "s/^/web-1 | /" >&2; exit 1', LOGGED)
    assert group["title"].startswith("KeyError: 'vat'")
    assert any(line.endswith("load (w.py), line 2") for line in cli.table("group", group["key"]))
