"""Writes the table of dist_files.h.

usage: embed.py OUTPUT FILE...
"""
import json
import pathlib
import sys


def entry(path: pathlib.Path) -> str:
    lines = "\n".join(json.dumps(line) for line in path.read_text(encoding="ascii").splitlines(keepends=True))
    return f'{{"{path.name.removeprefix("embedded-")}",\n{lines}}},\n'


output, *paths = map(pathlib.Path, sys.argv[1:])
output.write_text('#include "app/init/dist_files.h"\n\nconst struct dist_file dist_files[] = {\n' + "".join(map(entry, paths)) + "{0}};\n")
