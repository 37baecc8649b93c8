"""Tables for people: they fit, names of queues are cut last, times say their zone, and colours are rare."""
import re

import pytest
from deadtools import bury

from lib.server import run
from lib.terminal import shown, width


@pytest.fixture
def letters(cli):
    cli.queue += "/the-name-of-a-queue-that-takes-44-columns"
    bury(cli, 2, payload="日本語 e\u0301 " * 20, text="no answer " * 20, version="1.2.3-with-a-long-name")
    return cli


def test_the_queue_is_cut_last(letters):
    name = letters.queue
    for columns in (80, 100, 200):
        for command in (["dead", f"queue:{name}"], ["jobs"], ["queues"], ["balance", name], ["groups", name], ["audit", "--queue", name]):
            lines = shown(letters, *command, "-q", columns=columns)
            assert max(map(width, lines), default=0) <= columns, lines
            if command[0] not in ("jobs", "audit") and (command[0] != "groups" or columns > 80):  # no line yet; the key is longer
                assert any(name in line for line in lines), lines
    # Where there is no room for the name itself, it is cut, and the line still fits.
    lines = shown(letters, "dead", f"queue:{name}", "-q", columns=50)
    assert max(map(width, lines)) <= 50 and name[:12] in lines[1] and "…" in lines[1]


def test_wide_characters_and_combining_marks(letters):
    for columns in range(60, 90, 7):
        lines = shown(letters, "ls", letters.queue, "-q", columns=columns)
        payload = lines[1][lines[1].index("日本"):]
        assert max(map(width, lines)) <= columns and payload.endswith("…")
        assert payload.count("e") == payload.count("e\u0301")  # no letter loses its accent


def test_columns(letters):
    """As watch(1) sets it for what it runs, whose output it reads."""
    table = [letters.run("dead", f"queue:{letters.queue}", "-o", "table", env={"COLUMNS": c}).stdout.splitlines() for c in ("90", "", "x", "0")]
    assert max(map(width, table[0])) <= 90
    assert table[1] == table[2] == table[3] and max(map(width, table[1])) > 90
    assert max(map(width, shown(letters, "dead", "-q", columns=200, COLUMNS="70"))) <= 70


@pytest.mark.parametrize("zone, clock", [("UTC", "12:00:00Z"), ("Europe/Berlin", "14:00:00+02"), ("Asia/Kolkata", "17:30:00+05:30"),
                                         ("America/St_Johns", "09:30:00-02:30"), (":no/such", "12:00:00Z")])
def test_times_say_their_zone(fake, zone, clock):
    at = "2026-06-01 12:00:00"
    letter = {"id": 1, "queue": "q", "created_at": at, "died_at": at, "headers": {"created_at": at}, "note": at, "retry_after": None}
    f = fake(lambda m, path, b: (200, {"attempts": [{"attempt": 1, "event": "died", "at": at}]} if path.endswith("/attempts") else
                                 {"letters": [letter], "complete": True} if path.startswith("/dead") else letter))
    env = {"TZ": zone}
    assert f"2026-06-01 {clock}" in f.cli.table("dead", env=env)[1]
    page = f.cli.table("show", "q", "1", env=env)
    assert re.search(rf"^died_at +2026-06-01 {re.escape(clock)}$", "\n".join(page), re.M) and f"2026-06-01 {clock}" in page[-1]
    assert re.search(rf"^headers.created_at +{at}$", "\n".join(page), re.M), "what users wrote stays as it is"
    assert f.cli.ok("show", "q", "1", env=env)[0]["message"]["died_at"] == at


def test_every_time_that_is_shown_says_its_zone(fake):
    """Those of comparisons and charts, too; machines get the server's."""
    def reply(method, path, body):
        if path.startswith("/stats"):
            return 200, {"queue": None, "from": "2026-06-01 12:00:00", "to": "2026-06-01 13:00:00", "resolution_seconds": 60}
        at = f"2026-06-01 12:00:0{path[-1]}"
        return 200, {"id": int(path[-1]), "queue": "q", "created_at": at, "headers": {"sent_at": at}}
    cli, env = fake(reply).cli, {"TZ": "Europe/Berlin"}
    page = "\n".join(cli.table("diff", "1", "2", env=env))
    assert re.search(r"^created_at +2026-06-01 14:00:01\+02 +2026-06-01 14:00:02\+02$", page, re.M), page
    assert re.search(r"^headers.sent_at +2026-06-01 12:00:01 +2026-06-01 12:00:02$", page, re.M), "what users wrote stays as it is"
    assert "2026-06-01 12:00:01" in [fact["left"] for fact in cli.ok("diff", "1", "2", env=env)]
    assert "2026-06-01 14:00:00+02 to 2026-06-01 15:00:00+02, " in cli.table("stats", env=env)[0]


def test_a_time_that_was_shown_can_be_searched_for(letters):
    letters.env["TZ"] = "Europe/Berlin"
    [line, _] = letters.table("dead", letters.queue)[1:]
    at = re.search(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\+0\d", line).group()
    for time in (at, at.replace(" ", "T"), at + ":00"):
        assert len(letters.ok("dead", letters.queue, f'died:"{time}"')) >= 1
    assert "a time is expected" in letters.fails(2, "dead", letters.queue, f'died:"{at}:0"')


def test_colours(letters):
    """Dead letters wait for somebody; nothing else is coloured, and nothing where nobody looks."""
    def colours(*args, **env):
        letters.env = {"NIXIE_SERVER": letters.url}
        return re.findall("\x1b\\[[0-9;]*m", "\n".join(shown(letters, *args, **env)))
    assert "\x1b[31m" in colours("queues")
    assert colours("queues", NO_COLOR="1") == colours("queues", TERM="dumb") == colours("queues", "--json") == []
    assert "\x1b[31m" in colours("queues", NO_COLOR="")
    assert colours("ls", letters.queue) == colours("dead") == []
    assert "\x1b" not in letters.run("queues", "-o", "table", env={"TERM": "xterm"}).stdout
    assert "\x1b" not in run("queues", "--nonsense", env={"TERM": "xterm"}).stderr
