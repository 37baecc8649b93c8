"""The HTTP routes, from the OpenAPI document and from the server's table."""
import re

from lib.server import ROOT

METHODS = ("get", "put", "post", "delete", "patch", "head", "options")


def operations(api):
    for path, item in api["paths"].items():
        for method in METHODS:
            if method in item:
                yield method, path, item[method]


def resolve(api, thing):
    seen = set()
    while "$ref" in thing:
        ref = thing["$ref"]
        assert ref not in seen and ref.startswith("#/"), ref
        seen.add(ref)
        target = api
        for part in ref[2:].split("/"):
            target = target[part.replace("~1", "/").replace("~0", "~")]
        thing = target
    return thing


ROUTES = re.findall(r'\{METHOD_(\w+),\s+"([^"]+)",\s+handle_(\w+)', (ROOT / "src/api/route.c").read_text())
READS = [path for method, path, handler in ROUTES if method == "GET" and handler != "openapi"]
