"""The settings of tests/pytest.ini that decide the files of a step."""
import configparser
import pathlib

from .steps import ROOT


def words_of(setting: str) -> list[str]:
    settings = configparser.ConfigParser()
    settings.read_string((ROOT / "tests/pytest.ini").read_text())
    return settings["pytest"][setting].split()


IMPORT_PATH = [str(pathlib.PurePath("tests", folder)) for folder in words_of("pythonpath")]
SKIPPED_FOLDERS = words_of("norecursedirs")
