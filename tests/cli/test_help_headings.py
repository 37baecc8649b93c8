"""No command's help has a heading with nothing below it."""
import re

from lib.server import run


def test_no_heading_is_empty():
    commands = re.findall(r"^  ([a-z-]+) +[A-Z]", run("help", "--all").stdout, re.MULTILINE)
    headings = [(command, title, first_line) for command in commands
                for title, first_line in re.findall(r"\n\n([A-Z][\w ]*:)(?=\n(.*))", run("help", command).stdout)]
    assert {command for command, _, _ in headings} >= {"alerts", "group", "serve"}
    assert [(command, title) for command, title, first_line in headings if not first_line] == []
