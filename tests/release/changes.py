"""Which tests of a file read otherwise than those of another: themselves, or anything in their file that they use."""
import ast


def definitions(source):
    """Everything that a module's own statements name, each with all statements that do."""
    named = {}
    for node in parse_without_docstrings(source).body:
        names = {node.name} if hasattr(node, "name") else {
            part.asname or part.name.partition(".")[0] if isinstance(part, ast.alias) else part.id for part in ast.walk(node)
            if isinstance(part, ast.alias) or isinstance(part, ast.Name) and not isinstance(part.ctx, ast.Load)}
        for name in names or {""}:  # what names nothing counts for everybody
            named.setdefault(name, []).append(node)
    return named


def is_for_all(nodes):
    """A fixture that nobody asks for by name."""
    return any("autouse" in ast.dump(decorator) for node in nodes for decorator in getattr(node, "decorator_list", []))


def used(name, named):
    """The names of the module that a test uses, directly or not: arguments are fixtures, strings may name some."""
    found, left = set(), [name, "", "pytestmark", *(other for other, nodes in named.items() if is_for_all(nodes))]
    while left:
        name = left.pop()
        if name in found or name not in named:
            continue
        found.add(name)
        for part in (part for node in named[name] for part in ast.walk(node)):
            left += [value for value in (getattr(part, "id", None), getattr(part, "arg", None), getattr(part, "value", None))
                     if isinstance(value, str)]
    return found


def is_docstring(node):
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant) and isinstance(node.value.value, str)


def parse_without_docstrings(source):
    tree = ast.parse(source)
    for node in ast.walk(tree):
        if isinstance(node, ast.Module | ast.ClassDef | ast.FunctionDef):
            node.body = [statement for statement in node.body if not is_docstring(statement)]
    return tree


def changed_tests(old, new):
    """Names of the tests, and classes of them, of `old` that `new` does not have as they were."""
    old, new = definitions(old), definitions(new)

    def text(name, named):
        return [ast.dump(node) for node in named.get(name, [])]

    differ = {name for name in old.keys() | new.keys() if text(name, old) != text(name, new)}
    return [name for name in old if name.lower().startswith("test") and (used(name, old) | used(name, new)) & differ]
