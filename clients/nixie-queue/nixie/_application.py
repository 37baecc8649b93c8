"""Declares the package of a handler that is installed, whose frames the server would otherwise take for a library's.

The functions that find a package return its folder with a final separator, or the file of a lone module. They return None if the package
is not installed or not known for certain, and never raise.
"""
import contextlib
import functools
import inspect
import os
import re
import sys
from collections.abc import Iterator
from types import FunctionType, MethodType, ModuleType
from typing import Any

INSTALLED = re.compile(r"-packages[/\\]|/lib(64)?/python|\\Lib\\")  # as in src/model/stacktrace/origin.c
FRAMEWORKS = "nixie", "celery"  # their own handlers and tasks only lead to the application's


def declare(package: str | None, detail: str) -> str:
    return f"nixie-application {package}\n{detail}" if package and package in detail else detail


def package_of_module(name: str) -> str | None:
    with contextlib.suppress(Exception):
        if (path := _locate(name)) and INSTALLED.search(path):
            return path
    return None


def package_of_handler(handler: object) -> str | None:
    """A handler that holds a function of another package may be a library's wrapper or the application's, so it has no certain package."""
    with contextlib.suppress(Exception):
        parts = list(_parts(handler, set()))
        for part in parts:  # a decorator without functools.wraps takes over the name of its function
            if type(part) is FunctionType and part.__globals__.get(part.__name__) is handler:
                return package_of_module(part.__module__)
        modules = {path: part.__module__ for part in parts if (path := _locate(part.__module__))}
        if len(modules) == 1:
            return package_of_module(*modules.values())
    return None


def _parts(handler: Any, seen: set[int]) -> Iterator[Any]:
    """Yields the handler's function or object, and the functions that it holds."""
    if id(handler) in seen:
        return
    seen.add(id(handler))
    handler = inspect.unwrap(handler, stop=inspect.ismethod)
    if isinstance(handler, functools.partial):
        yield from _parts(handler.func, seen)
        held = [*handler.args, *handler.keywords.values()]
    elif isinstance(handler, FunctionType):
        yield handler
        held = []
        for cell in handler.__closure__ or ():
            with contextlib.suppress(ValueError):  # the variable has no value yet
                held.append(cell.cell_contents)
    else:
        owner = handler.__self__ if isinstance(handler, MethodType) else handler  # a library's base class may define the method
        yield owner
        held = list(getattr(owner, "__dict__", {}).values())
    for value in held:
        if type(value) in (FunctionType, MethodType, functools.partial):  # isinstance would evaluate a lazy object
            yield from _parts(value, seen)


def _locate(name: str) -> str | None:
    """Returns the outermost package around a module that is not a shared namespace, or else the module's file."""
    module = sys.modules[name]
    names = (module.__spec__.name if module.__spec__ else name).split(".")  # under `python -m`, only the spec has the real name
    if names[0] in FRAMEWORKS or names[0] in sys.stdlib_module_names:
        return None
    for count in range(1, len(names) + 1):
        package = sys.modules.get(".".join(names[:count]))
        if package is not None and hasattr(package, "__path__") and (folder := _own_folder(package)):
            return folder
    return getattr(module, "__file__", None) or name


@functools.cache
def _own_folder(package: ModuleType) -> str | None:
    """A namespace has no __init__.py, or one that calls pkgutil or pkg_resources."""
    if not (file := getattr(package, "__file__", None)):
        return None
    loader: Any = package.__loader__
    code = loader.get_code(package.__name__) if hasattr(loader, "get_code") else None
    is_namespace = code is not None and not {"extend_path", "declare_namespace"}.isdisjoint(code.co_names)
    return None if is_namespace else os.path.dirname(file) + os.sep
