"""The examples of the previous release's manual work with today's program, and with that release's command line and today's server.

The previous release is the control. Each example must succeed with it, and the JSON that it prints there sets the members and types.
"""
import concurrent.futures
import contextlib
import json
import os
import re
import subprocess
import sys

import pytest

from lib.helm import HELM
from lib.walkthrough import TERMINAL, normalize

from .breaks import listed_breaks
from .manual import EXAMPLES, TABLE, TREE
from .manual_sandbox import CURRENT, RELEASED, sandbox

PAIRS = {"the previous release": (RELEASED, RELEASED), "today's program": (CURRENT, CURRENT),
         "the previous command line with today's server": (RELEASED, CURRENT)}
PARSED = [example for example in EXAMPLES if example.values("only_parse") and not example.values("ignore")]
RUN = [example for example in EXAMPLES if not example.values("only_parse") and not example.values("ignore")]
# Many examples print the same objects. So that a removed member need not skip them all, its line for test_http_api excuses it here too.
REMOVED_MEMBERS = set(re.findall(r"::test_http_api\[schemas\.\w+\.(\w+)\]", " ".join(listed_breaks())))
MARK_LINES = """trap 'echo "@$LINENO"' DEBUG\n"""
# Other programs do nothing and no server runs, so an accepted command fails with 1 or 7. One that would wait only prints its help.
ONLY_PARSE = """set +e; PATH=/missing
command_not_found_handle() { :; }
sudo() { [ "$1" != -u ] || shift 2; "$@"; }
nixie() {
    case "$1 $2" in
    serve*|init*|top*|work*|backup*|'cluster remove') set -- "${@/%--/--help}" --help ;;
    'cluster init') set -- "$@" --data /missing ;;
    esac
    PATH=/run/bin:/usr/bin "$CLIENT" "$@" >/dev/null
    echo "status $?" >&2
}
"""


def each(examples):
    return pytest.mark.parametrize("example", examples, ids=lambda example: example.id)


@pytest.fixture(scope="module")
def scene(previous):
    with sandbox(RELEASED, RELEASED) as box:
        box.check('"$HERE/manual_scene.sh"')
        return (box.root / "run/scene.tar").read_bytes()


@contextlib.contextmanager
def staged(example, scene, pair):
    with sandbox(*pair) as box:
        (box.root / "run/scene.tar").write_bytes(scene)
        (box.root / "run/example").write_text(example.filled())
        box.variables |= {"NIXIE_TOKEN_FILE": "/etc/nixie/token", "HELM": HELM, "PYTHON": sys.executable}
        names = box.check("tar -xf /run/scene.tar -C /; cat names")
        box.variables |= dict(line.split("=") for line in names.splitlines())
        for variables in example.values("variables"):
            box.variables |= variables
        yield box


def run(example, scene, pair, preamble=MARK_LINES):
    with staged(example, scene, pair) as box, contextlib.ExitStack() as stack:
        box.check("\n".join([*example.values("before"), "[ ! -e /etc/nixie/nixie.conf ] || systemctl start nixie",
                             *example.values("prepare")]))
        stdin = subprocess.DEVNULL
        for keys in example.values("keys")[:1]:
            keyboard, stdin = os.openpty()
            stack.callback(os.close, keyboard)
            stack.callback(os.close, stdin)
            os.write(keyboard, keys.encode())
        return box.run(preamble + (example.values("script") or [example.filled()])[0], stdin=stdin)


def members(value, path):
    """Yields the path and the type of a JSON value and of all that it contains."""
    yield path, "number" if type(value) in (int, float) else type(value).__name__
    for name, member in value.items() if isinstance(value, dict) else (("[]", item) for item in value) if isinstance(value, list) else ():
        yield from members(member, (*path, name))


def printed_members(output):
    """A path begins with the line of the example that has printed the object."""
    found, line = {}, None
    for match in re.finditer(r"@(\d+)$|^[{[]", output, re.MULTILINE):
        line = match[1] or line
        with contextlib.suppress(ValueError):
            for path, kind in members(json.JSONDecoder().raw_decode(output, match.start())[0], (f"line {int(line) - 1}",)):
                found.setdefault(path, set()).add(kind)
    return found


def lost_members(control, output):
    """Whether a member is null, or an array is empty, can depend on timing. So neither counts as a difference."""
    expected, found = printed_members(control), printed_members(output)

    def is_lost(path):
        if path not in found:
            return len(path) == 1 or path[-1] != "[]" and "dict" in found.get(path[:-1], ())
        return "NoneType" not in expected[path] | found[path] and not expected[path] & found[path]

    return [".".join(path) for path in expected if is_lost(path) and REMOVED_MEMBERS.isdisjoint(path)]


def compare(example, scene):
    """Checks the exit statuses, and returns the members that are missing or have another type."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        results = dict(zip(PAIRS, pool.map(lambda pair: run(example, scene, pair), PAIRS.values()), strict=True))
    for name, done in results.items():
        report = f"with {name}:\n{example.filled()}\n{done.stdout[-1500:]}\n{done.stderr[-1500:]}"
        assert done.returncode == (example.values("status") or [0])[0], report
    control = results["the previous release"].stdout
    return {f"{member}, with {name}" for name, done in results.items() for member in lost_members(control, done.stdout)}


@each(RUN)
def test_example(example, scene):
    if lost := compare(example, scene):  # some members appear only after a while, so a loss must repeat
        assert not lost & compare(example, scene), example.filled()


@each([example for example in RUN if example.outputs])
def test_walkthrough_output(example, scene):
    """Today's command line may reword its tables, so the previous one prints them."""
    terminal = "".join(f"export {name}={value}\n" for name, value in TERMINAL.items()) + "exec 2>&1\n"
    output = run(example, scene, (RELEASED, CURRENT), terminal).stdout
    for expected in example.outputs:
        assert normalize(expected) in normalize(output.replace("HOLDS", "BALANCED"))


@each(PARSED)
def test_command_lines_are_accepted(example, scene):
    with staged(example, scene, (CURRENT, CURRENT)) as box:
        log = box.run(ONLY_PARSE + example.filled()).stderr
    statuses = re.findall(r"^status (\d+)$", log, re.MULTILINE)
    assert statuses and set(statuses) <= {"0", "1", "7"}, log


def test_every_rule_is_needed():
    assert [rule["match"] for rule in TABLE["rule"] if not any(rule in example.rules for example in EXAMPLES)] == []
    assert [text for text in TABLE["placeholders"] if not any(re.search(text, e.text, re.MULTILINE) for e in EXAMPLES)] == []


def test_ignored_examples_have_no_command_line():
    assert [e.id for e in EXAMPLES if e.values("ignore") and re.search(r"(^|[|&;] |sudo )nixie [a-z]", e.text, re.MULTILINE)] == []


def test_http_contract(start):
    server = start()
    done = subprocess.run([sys.executable, TREE / "tests/contract/http_api.py", f"http://{server.host}:{server.port}"],
                          capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stdout + done.stderr
