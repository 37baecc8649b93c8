"""Reads the Python modules of a tests/ folder, and resolves their names through imports, without running them."""
import ast
import configparser
import dataclasses
import functools
import pathlib
import symtable
from collections.abc import Callable, Iterator

UNNAMED = ""  # stands for the top-level statements that may affect anything in their module


def is_docstring(node: ast.stmt) -> bool:
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant) and isinstance(node.value.value, str)


def assigns_literal(node: ast.stmt) -> bool:
    return isinstance(node, ast.Assign) and not any(isinstance(part, ast.Name) for part in ast.walk(node.value))


def bound_name(alias: ast.alias) -> str:
    return alias.asname or alias.name.partition(".")[0]


def bound_names(statement: ast.stmt) -> set[str]:
    if hasattr(statement, "name"):
        return {statement.name}
    nodes = list(ast.walk(statement))
    local = {variable for node in nodes if isinstance(node, ast.comprehension) for variable in ast.walk(node.target)}
    targets = [node for node in nodes if isinstance(getattr(node, "ctx", None), ast.Store | ast.Del) and node not in local]
    names = {node.id for node in targets if isinstance(node, ast.Name)} | {bound_name(node) for node in nodes if type(node) is ast.alias}
    mutates = any(isinstance(node, ast.Attribute | ast.Subscript) for node in targets)
    only_binds = isinstance(statement, ast.Assign | ast.AnnAssign | ast.Import | ast.ImportFrom) and not mutates and "*" not in names
    return names if only_binds else names | {UNNAMED}


@functools.cache
def definitions(source: str) -> dict[str, list[ast.stmt]]:
    """The top-level statements that bind each name, without docstrings."""
    tree = ast.parse(source)
    for node in ast.walk(tree):
        if isinstance(node, ast.ClassDef | ast.FunctionDef):
            node.body = [statement for statement in node.body if not is_docstring(statement)] or [ast.Pass()]
    named = {}
    for node in (node for node in tree.body if not is_docstring(node)):
        for name in bound_names(node):
            named.setdefault(name, []).append(node)
    return named


def global_names(table: symtable.SymbolTable) -> Iterator[str]:
    # A class body reads a global until it has bound that name itself.
    yield from (symbol.get_name() for symbol in table.get_symbols()
                if symbol.is_referenced() and (symbol.is_global() or table.get_type() != "function"))
    for child in table.get_children():
        yield from global_names(child)


@dataclasses.dataclass(frozen=True)
class Code:
    text: str
    globals: set[str]
    attributes: set[str]
    strings: set[str]
    parameters: set[str]  # of the functions that may be tests or fixtures
    may_be_fixture: bool


@functools.cache
def analyze(*statements: ast.stmt) -> Code:
    text = "\n".join(map(ast.unparse, statements))
    nodes = [node for statement in statements for node in ast.walk(statement)]
    injected = [node for node in nodes if isinstance(node, ast.FunctionDef) and (node.decorator_list or node.name.startswith("test"))]
    return Code(text, set(global_names(symtable.symtable(text, "definition", "exec"))),
                {node.attr for node in nodes if isinstance(node, ast.Attribute)},
                {node.value for node in nodes if isinstance(node, ast.Constant) and str(node.value).isidentifier()},
                {argument.arg for node in injected for argument in node.args.args + node.args.kwonlyargs},
                any(getattr(statement, "decorator_list", True) and not assigns_literal(statement) for statement in statements))


@dataclasses.dataclass(eq=False)
class Definition:
    module: "Module"
    code: Code


class Module:
    def __init__(self, tree: "Tree", path: pathlib.Path, source: str) -> None:
        self.tree, self.path, self.source = tree, path, source
        self.resolve = functools.cache(self._resolve)

    @property
    def names(self) -> dict[str, list[ast.stmt]]:
        return definitions(self.source)

    def _resolve(self, name: str) -> "Target":
        if name in ("__file__", "__name__"):
            return str(self.path)
        match self.names.get(name):
            case None:
                return None
            case [ast.Import() | ast.ImportFrom() as statement] if name != UNNAMED:
                return self.imported(statement, next(alias for alias in statement.names if bound_name(alias) == name))
            case statements if all(isinstance(statement, ast.Import) for statement in statements):  # several modules of a package
                return name
            case statements:
                return Definition(self, analyze(*statements))

    def imported(self, statement: ast.Import | ast.ImportFrom, alias: ast.alias) -> "Target":
        if isinstance(statement, ast.Import):
            return self.tree.find(alias.name) or (alias.name if alias.asname else bound_name(alias))
        package = self.path.parts[:-statement.level] if statement.level else ()
        origin = ".".join(filter(None, [*package, statement.module]))
        if module := self.tree.find(origin):
            return module.resolve(alias.name)
        return self.tree.find(f"{origin}.{alias.name}") or f"{origin}.{alias.name}"

    @functools.cached_property
    def scopes(self) -> list["Module"]:
        """The modules in which pytest looks for the fixtures of this module's tests."""
        return [self, *filter(None, (self.tree.module(folder / "conftest.py") for folder in self.path.parents))]

    @functools.cached_property
    def implicit_names(self) -> set[str]:
        """The marks, hooks and fixtures that apply to a test without being named in it."""
        return {name for name in self.names if name.startswith(("pytest_", "pytestmark", "setup_", "teardown_"))
                or isinstance(target := self.resolve(name), Definition) and target.code.may_be_fixture
                and ("autouse" in target.code.text or "fixture(name=" in target.code.text)}


Target = Definition | Module | str | None  # a string names something outside the tree


class Tree:
    """Paths are relative to `folder`. `rewrite` is applied to the source of each test file."""

    def __init__(self, folder: pathlib.Path, rewrite: Callable[[str], str] = str) -> None:
        self.folder, self.rewrite = folder, rewrite
        self.module = functools.cache(self._module)
        settings = configparser.ConfigParser()
        settings.read(folder / "pytest.ini")
        self.search_path = settings["pytest"]["pythonpath"].split()

    def _module(self, path: pathlib.Path) -> Module | None:
        if not (self.folder / path).is_file():
            return None
        source = (self.folder / path).read_text()
        return Module(self, path, self.rewrite(source) if path.match("test_*.py") else source)

    def find(self, name: str) -> Module | None:
        return next(filter(None, (self.module(pathlib.Path(root, name.replace(".", "/") + ".py")) for root in self.search_path)), None)

    @functools.cached_property
    def test_modules(self) -> list[Module]:
        paths = sorted(path.relative_to(self.folder) for path in self.folder.rglob("test_*.py"))
        own = [path for path in paths if not any(part.startswith(("build", "node_modules")) for part in path.parts)]
        return list(filter(None, map(self.module, own)))
