"""An exemption changes one place in a released test, or fails."""
import pytest

from .conftest import VERSIONS
from .exemptions import parse
from .released_tests import PATCHES

SOURCE = '''\
@cases(1, 2)
def test_status():
    assert status() == 10
    assert output() == ""

def test_other():
    assert status() == 10
'''
HEADER = "changed: a reason\n@ tests/test_a.py::test_status 0.1 0.2\n"


@pytest.mark.parametrize(("lines", "old", "new"), [
    ("- == 10\n+ == 0", "== 10", "== 0"),
    ("- , 2", ", 2", ""),
    ("- 10\n-     assert output\n+ 0\n+     assert errors", "10\n    assert output", "0\n    assert errors"),
])
def test_a_patch_changes_nothing_else(lines, old, new):
    patch, = parse(HEADER + lines)
    assert patch.apply(SOURCE) == SOURCE.replace(old, new, 1)


@pytest.mark.parametrize(("text", "error"), [
    (HEADER + "- == 11", "0 occurrences"),
    (HEADER + "- assert", "2 occurrences"),
    (HEADER.replace("test_status", "test_gone") + "- == 10", "does not exist"),
])
def test_a_patch_that_does_not_apply_fails(text, error):
    patch, = parse(text)
    with pytest.raises(AssertionError, match=error):
        patch.apply(SOURCE)


@pytest.mark.parametrize(("old", "new"), [("changed", "skipped"), ("a reason", ""), (" 0.1 0.2", ""), ("- a\n", ""), ("+ b", "b")])
def test_a_malformed_exemption_fails(old, new):
    with pytest.raises(AssertionError, match="malformed"):
        parse((HEADER + "- a\n+ b").replace(old, new))


def test_patches_share_the_program_of_their_exemption():
    patches = parse(f"# comment\n\n{HEADER}- a\n\nadded (client): a long\n  reason\n@ b.py::B 0.3\n- b\n@ c.py::C 0.4\n- c\n")
    assert [(patch.program, patch.file, patch.releases) for patch in patches] == [
        ("server", "tests/test_a.py", ["0.1", "0.2"]), ("client", "b.py", ["0.3"]), ("client", "c.py", ["0.4"])]


def test_the_exemptions_name_known_releases():
    assert {version for patch in PATCHES for version in patch.releases} <= set(VERSIONS.values())
