"""The engine has the layers that ARCHITECTURE.md shows, and the check of their order can fail."""
import fnmatch
import re
import runpy

import pytest
from lib.server import ROOT

ARCHITECTURE = (ROOT / "ARCHITECTURE.md").read_text()
SOURCES = {
    "src/engine/messages.h": "void engine_claim(struct engine *e);\n",
    "src/engine/store/append.h": "void append_state(struct engine *e);\n",
    "src/engine/store/append.c": '#include "engine/messages.h"\nvoid append_state(struct engine *e) {\n}\n',
    "src/engine/delivery/claim.h": "void hand_out(struct engine *e);\n",
    "src/engine/delivery/claim.c": '#include "engine/store/append.h"\nvoid hand_out(struct engine *e) {\n    append_state(e);\n}\n'
                                   "void engine_claim(struct engine *e) {\n}\n",
}


def check_source():
    return runpy.run_path(ROOT / "scripts/check_source.py")["main"].__globals__


def findings(sources):
    script = check_source()
    script["tree"] = lambda pattern: [name for name in sources if fnmatch.fnmatch(name, pattern)]
    script["text_of"] = sources.get
    return [*script["engine_uses_only_lower_layers"](), *script["engine_modules_have_their_own_headers"]()]


def test_the_page_shows_the_layers_in_their_order():
    table = ARCHITECTURE.partition("| Layer |")[2].partition("\n\n")[0]
    assert re.findall(r"^\| `(\w+)/`", table, re.MULTILINE) == check_source()["ENGINE_LAYERS"][::-1]


def test_the_c_files_that_the_page_names_exist():
    paths = re.findall(r"`([\w/]+/\w+\.[ch])`", ARCHITECTURE)
    assert "delivery/failure.c" in paths
    assert [path for path in paths if not any((ROOT / base / path).exists() for base in (".", "src", "src/engine"))] == []


def test_downward_uses_pass():
    assert findings(SOURCES) == []


@pytest.mark.parametrize(("name", "planted", "finding"), [
    ("store/append.c", '#include "engine/delivery/claim.h"', "engine/delivery/claim.h is in a higher layer, delivery/"),
    ("messages.h", '#include "engine/store/append.h"', "engine/store/append.h is in a higher layer, store/"),
    ("store/append.c", "static void f(struct engine *e) {\n    engine_claim(e);\n}", "engine_claim is in a higher layer, delivery/"),
    ("store/append.c", "static const struct hooks hooks = {engine_claim};", "engine_claim is in a higher layer, delivery/"),
    ("delivery/claim.h", "void append_state(struct engine *e);", "append_state belongs in the header of src/engine/store/append.c"),
    ("loose.c", "", "belongs in one of state, store, inspect, delivery, publish, redrive, admin"),
])
def test_a_planted_violation_is_found(name, planted, finding):
    path = f"src/engine/{name}"
    found = findings(SOURCES | {path: SOURCES.get(path, "") + planted + "\n"})
    assert [line.partition(": ")[2] for line in found] == [finding]
