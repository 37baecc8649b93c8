"""Runs the shell commands of a section of the manual, so that a documented procedure is a test."""
import pathlib
import re
import subprocess
import tempfile

from .server import NIXIE, ROOT, environment


def blocks(heading, page="docs/runbook.md"):
    """Returns the sh blocks between a heading of any level and the next heading. Blocks in list items may be indented."""
    found, is_inside = [], False
    parts = re.finditer(r"^#+ ([^\n]*)$|^( *)```(\w*)\n(.*?)^\2```$", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)
    for title, indent, language, text in (part.groups() for part in parts):
        if title is not None:
            is_inside = title == heading
        elif is_inside and language == "sh":
            found.append(re.sub(f"^{indent}", "", text, flags=re.MULTILINE))
    assert found, f"{page} has no commands under {heading!r}"
    return found


def run(heading, env=None, cwd=None, block=0, page="docs/runbook.md", replace=None, timeout=120):
    """Runs one block with the program under test as `nixie`, and returns its output. Every command must succeed.

    `replace` maps placeholders and paths of the page, such as QUEUE, to the test's values.
    """
    text = blocks(heading, page)[block]
    for placeholder, value in (replace or {}).items():
        assert placeholder in text, f"{placeholder} is not in:\n{text}"
        text = text.replace(placeholder, str(value))
    return run_commands(text, env, cwd, timeout)


def run_commands(text, env=None, cwd=None, timeout=120):
    """Runs shell commands as `run` does."""
    env = environment({name: str(value) for name, value in (env or {}).items()})
    with tempfile.TemporaryDirectory() as folder:
        (pathlib.Path(folder) / "nixie").symlink_to(pathlib.Path(NIXIE).resolve())
        env["PATH"] = f"{folder}:{env['PATH']}"
        result = subprocess.run(["sh", "-ec", text], cwd=cwd or folder, env=env, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True, timeout=timeout, check=False)
    assert result.returncode == 0, text + result.stdout
    return result.stdout
