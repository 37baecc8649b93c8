"""Runs commands on a terminal, and examines their output."""
import fcntl
import os
import pty
import re
import select
import struct
import subprocess
import termios
import unicodedata

from lib.server import NIXIE, environment

EVIL = "\x1b[31mred\x07\x00\r\n\t\x7f\x9b2J\u202eabc\u2028\U0001f600"


def on_terminal(cli, *args, columns=120, keys=b"", stdin=False):
    """Runs nixie with a terminal as standard output and error (and input); returns (exit code, text)."""
    main, side = pty.openpty()
    fcntl.ioctl(side, termios.TIOCSWINSZ, struct.pack("HHHH", 50, columns, 0, 0))
    p = subprocess.Popen([NIXIE, *map(str, args)], env=environment(cli.env), stdin=side if stdin else subprocess.DEVNULL,
                         stdout=side, stderr=side)
    os.close(side)
    if keys:
        os.write(main, keys)
    text = b""
    while select.select([main], [], [], 20)[0]:
        try:
            chunk = os.read(main, 65536)
        except OSError:
            break
        if not chunk:
            break
        text += chunk
    os.close(main)
    return p.wait(20), text.decode().replace("\r\n", "\n")


def controls(text):
    return re.findall("[\x00-\x09\x0b-\x1f\x7f-\x9f\u200e\u200f\u2028-\u202e\u2066-\u2069]", text)


def width(line):
    """Columns of a terminal."""
    line = re.sub("\x1b\\[[0-9;]*m", "", line)
    return sum(0 if unicodedata.combining(c) else 2 if unicodedata.east_asian_width(c) in "WF" else 1 for c in line)


def shown(cli, *args, columns=80, **env):
    cli.env.update({"TERM": "xterm", **env})
    code, text = on_terminal(cli, *args, columns=columns)
    assert code in (0, 10, 11), text
    return text.splitlines()
