"""The choice of a release's tests leaves out none that reads otherwise."""
from .changes import changed_tests

OLD = '''
"""What it is."""
import pytest
LIMIT = 3
def helper(): return LIMIT
@pytest.fixture
def queue(): return helper()
def test_queue(queue): assert queue
def test_alone(): assert 1
@pytest.mark.parametrize("n", [1, 2])
def test_rows(n): assert n
'''


def test_which_tests_changed():
    def after(*edit):
        new = OLD.replace(*edit)
        assert new != OLD
        return changed_tests(OLD, new)

    everything = ["test_queue", "test_alone", "test_rows"]
    assert changed_tests(OLD, OLD) == after("What it is", "What it was") == after("assert 1", "assert  1  # sure") == []
    assert after("def helper(): ", 'def helper(): "Reads a page."; ') == []
    assert after("assert 1", "assert 2") == after("test_alone", "test_by_itself") == ["test_alone"]
    assert after("[1, 2]", "[1]") == ["test_rows"]
    assert after("LIMIT = 3", "LIMIT = 4") == after("def helper(): return LIMIT", "from lib import helper") == ["test_queue"]
    assert after("LIMIT = 3", "LIMIT = 3\npytestmark = pytest.mark.skip") == everything
    assert after("LIMIT = 3", "LIMIT = 3\n@pytest.fixture(autouse=True)\ndef setting(): ...") == everything
    assert changed_tests(OLD, "") == everything
