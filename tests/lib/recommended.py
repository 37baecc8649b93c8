"""The configuration that `nixie init` writes, for comparisons with the Helm chart and the Compose file."""
import pathlib
import re

from .server import run


def printed_commands(printed: str) -> list[str]:
    return re.findall(r"^    (\S.*)", printed, re.MULTILINE)


def written_settings(conf: pathlib.Path) -> dict[str, str]:
    return dict(re.findall(r"^([a-z]\S*) = (.*)", conf.read_text(), re.MULTILINE))


def effective_settings(*options: object) -> dict[str, str]:
    """The settings that a server with these options is given."""
    done = run("serve", "--check", *options)
    assert done.returncode == 0, done.stderr
    return dict(re.findall(r"^([a-z]\S*) = (.*)  # ", done.stdout, re.MULTILINE))


def portable(settings: dict[str, str]) -> dict[str, str]:
    """Without the paths, the addresses and the token, which depend on the installation."""
    return {name: value for name, value in settings.items() if name not in {"data", "config", "token", "token-file", "http", "amqp"}}


def recommended_settings(folder: pathlib.Path, *options: str) -> dict[str, str]:
    run("init", folder, *options).check_returncode()
    return portable(effective_settings("--config", folder / "nixie.conf"))
