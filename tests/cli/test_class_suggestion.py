"""A filter that names an error class without its package matches nothing, and the command suggests the whole class."""
import pytest
from deadtools import bury


@pytest.mark.parametrize("command, options", [("dead", []), ("groups", []), ("redrive", ["--yes"]), ("try", ["--", "true"])])
def test_the_whole_class_is_suggested(cli, command, options):
    bury(cli, 1, error="java.lang.NullPointerException")

    def stderr(*terms):
        return cli.run(command, cli.queue, *terms, *options).stderr

    assert "did you mean error:java.lang.NullPointerException" in stderr("error:NullPointerException")
    assert "did you mean" not in stderr("error:IOException")
    assert "did you mean" not in stderr("error:java.lang.NullPointerException", "reason:expired")
