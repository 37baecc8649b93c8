"""The table in tests/README.md describes every folder of tests/."""
import re

from lib.server import ROOT

TESTS = ROOT / "tests"


def test_the_table_names_each_folder_once():
    first_column = "".join(re.findall(r"^\|([^|]+)\|", (TESTS / "README.md").read_text(), re.MULTILINE))
    folders = [path.name for path in TESTS.iterdir() if path.is_dir() and not path.name.startswith((".", "__"))]
    assert sorted(re.findall(r"`(\w+)/`", first_column)) == sorted(folders)
