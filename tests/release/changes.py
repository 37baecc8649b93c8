"""Finds the released tests that have no equal in a later tree.

Two tests are equal if they have the same code, and each global and fixture that they use leads to equal code in turn. The files that hold
the code do not matter, so a test or a helper can move without a change.
"""
import itertools
import pathlib
import re

from .modules import UNNAMED, Definition, Module, Target, Tree


def fixtures(test_module: Module, name: str) -> list[Definition]:
    """The nearest one comes first. It may request the one that it overrides."""
    targets = dict.fromkeys(scope.resolve(name) for scope in test_module.scopes)
    return [target for target in targets if isinstance(target, Definition) and target.code.may_be_fixture]


def implicit(test_module: Module) -> list[Target]:
    named = [(name, scope) for scope in test_module.scopes for name in scope.implicit_names]
    return [scope.resolve(name) for name, scope in sorted(named, key=lambda pair: pair[0])]


def is_shared(old: Module, new: Module) -> bool:
    """Whether both are the same helper module, such as one of tests/lib."""
    return old.source == new.source and old.path == new.path and not old.path.name.startswith("test_")


def used_globals(old: Definition, new: Definition) -> list[tuple[Target, Target]]:
    code, pairs = old.code, []
    for name in code.globals | {UNNAMED} | (old.module.names.keys() if code.globals & {"globals", "eval"} else set()):
        before, after = old.module.resolve(name), new.module.resolve(name)
        if isinstance(before, Module) and isinstance(after, Module):
            members = before.names.keys() if code.globals & {"getattr", "vars"} else code.attributes & before.names.keys()
            pairs += [(before.resolve(member), after.resolve(member)) for member in members]
        else:
            pairs.append((before, after))
    return pairs


def is_equal(test: str, old_file: Module, new_file: Module) -> bool:
    pending = [*itertools.zip_longest(implicit(old_file), implicit(new_file)), (old_file.resolve(test), new_file.resolve(test))]
    seen = set()
    while pending:
        old, new = pair = pending.pop()
        if pair in seen or old == new or isinstance(old, Module) and isinstance(new, Module) and is_shared(old, new):
            continue
        seen.add(pair)
        if not (isinstance(old, Definition) and isinstance(new, Definition) and old.code.text == new.code.text):
            return False
        requested = old.code.parameters
        shared = is_shared(old.module, new.module)
        if not shared or old.code.attributes & {"usefixtures", "getfixturevalue"}:
            requested = requested | old.code.strings
        if not shared or old.code.may_be_fixture or "Test" in old.code.text:  # an alias or a base class may lead to further fixtures
            pending += used_globals(old, new)
        for name in requested:
            pending += itertools.zip_longest(fixtures(old_file, name), fixtures(new_file, name))
    return True


def pages_of(test: str, file: Module) -> set[str]:
    """The pages of the manual that the test's code, globals and fixtures name."""
    pending, seen, pages = [*implicit(file), file.resolve(test)], set(), set()
    while pending:
        if isinstance(target := pending.pop(), Definition) and target not in seen:
            seen.add(target)
            pages.update(re.findall(r"'([\w/-]+\.md)['#]", target.code.text))
            pending += [used for used, _ in used_globals(target, target)]
            pending += [fixture for name in target.code.parameters | target.code.strings for fixture in fixtures(file, name)]
    return pages


def has_equal(test: str, old_file: Module, today: Tree) -> bool:
    if (same_file := today.module(old_file.path)) and test in same_file.names:
        return is_equal(test, old_file, same_file)
    return any(test in module.source and is_equal(test, old_file, module) for module in today.test_modules)


def names_of_tests(module: Module) -> list[str]:
    return [name for name in module.names if name.startswith(("test", "Test")) and isinstance(module.resolve(name), Definition)]


def changed_tests(path: pathlib.Path, released: Tree, *later: Tree) -> list[str]:
    """The names of a released file's tests, and classes of tests, that have no equal in any of the later trees."""
    module = released.module(path)
    return [test for test in names_of_tests(module) if not any(has_equal(test, module, tree) for tree in later)]
