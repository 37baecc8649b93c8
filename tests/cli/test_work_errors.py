"""`nixie work` finds the exception in a command's output."""
import pytest

FRAMEWORK = "\tat org.springframework.Container.invoke(Container.java:100)\n" * 400


@pytest.mark.parametrize("output,error", [
    ("/app/job.js:2\n  throw e;\n  ^\n\nRangeError: too low\n    at charge (/app/job.js:2:9)\n\nNode.js v20.20.2\n", "RangeError: too low"),
    ("job.rb:4:in `/': divided by 0 (ZeroDivisionError)\n\tfrom job.rb:4:in `share'\n", "ZeroDivisionError: divided by 0"),
    ('Traceback (most recent call last):\n  File "job.py", line 1, in run\nKeyError: 7\nshutting down\n', "KeyError: 7"),
    (f'starting\nException in thread "main" a.JobException: failed\n{FRAMEWORK}Caused by: java.io.IOException: disk full\n{FRAMEWORK}',
     "a.JobException: failed; caused by java.io.IOException: disk full"),
], ids=["node", "ruby", "python", "java"])
def test_the_error_is_the_exception(cli, tmp_path, output, error):
    (tmp_path / "output").write_text(output)
    [id] = cli.put("x")
    cli.work_all("--", "sh", "-c", 'cat "$0" >&2; exit 65', str(tmp_path / "output"))
    m = cli.message(id)
    assert (m["error_class"], m["last_error"]) == ("exit 65", error)
    assert error.rpartition(": ")[2] in m["detail"] and len(m["detail"]) <= 8192
