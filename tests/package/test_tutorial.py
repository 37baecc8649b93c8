"""Follows the tutorial from its first step as an ordinary user, once with the Debian package and once in a clone."""
import re

import pytest

from lib.machine import output
from lib.server import ROOT
from lib.walkthrough import TERMINAL, follow

PAGE = "docs/guides/tutorial.md"
# The first step's commands, which are indented instead of fenced.
BUILD, SET_PATH, INIT, SERVE, SET_TOKEN, _ = re.findall(r"^    (.*)", (ROOT / PAGE).read_text().partition("\n## 2.")[0], re.MULTILINE)


@pytest.fixture
def reader(booted):
    booted("useradd --create-home reader")
    return lambda script, **options: booted(script, "reader", timeout=1200, **options)


def serve(reader, command):
    """Runs the command in the background until it prints the line that the tutorial waits for."""
    reader(f"""{command} >~/server.log 2>&1 &
        until grep -qs 'listening http 127.0.0.1:8072' ~/server.log; do
            kill -0 $! || {{ cat ~/server.log; exit 1; }}
            sleep 0.2
        done""")


def follow_tutorial(reader, setup=""):
    terminal = " ".join(f"{name}={value}" for name, value in TERMINAL.items())
    follow(PAGE, lambda commands: reader(f"{setup}\n{SET_TOKEN}; export {terminal}; mkdir -p ~/scratch; cd ~/scratch\n{commands}"))


def test_with_the_package(package, booted, reader):
    with open(package, "rb") as content:
        booted("cat >/nixie.deb; apt-get install --yes --no-install-recommends /nixie.deb; systemctl stop nixie", stdin=content)

    serve(reader, f"{INIT}; {SERVE}")
    follow_tutorial(reader)


def test_in_a_clone(booted, reader, tmp_path):
    output("git", "clone", "--quiet", "--depth", "1", ROOT.as_uri(), tmp_path / "nixie")
    output("tar", "--create", "--file", tmp_path / "clone.tar", "--directory", tmp_path, "nixie")
    with open(tmp_path / "clone.tar", "rb") as content:
        reader("tar --extract", stdin=content)

    # An optimized build would take three times as long. The other layers test one.
    serve(reader, f"cd nixie; CFLAGS='-O0 -w' {BUILD}; {SET_PATH}; {INIT}; {SERVE}")
    follow_tutorial(reader, f"cd nixie; {SET_PATH}")
