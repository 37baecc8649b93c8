#!/usr/bin/python3
"""Bundles the web console with esbuild and writes its files as C arrays, plain and compressed (see files.h).

usage: pack.py ESBUILD ENTRY OUTPUT.c DEPFILE
       pack.py --missing     prints the packages that are missing or too old

React comes from Debian's packages, or from NODE_PATH. The URLs below desk/ contain a hash of all files, so browsers can cache them forever.
"""
import gzip
import hashlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile

TYPES = {".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".css": "text/css; charset=utf-8",
         ".svg": "image/svg+xml", ".txt": "text/plain; charset=utf-8"}
PAGE = "index.html"
# To keep the page small, React's license notices are a separate file, and its code for DevTools and Windows Store apps is omitted.
# The most frequent private fields of React's fibers get short names. Only react-dom uses them, and never as strings.
OPTIONS = ["--bundle", "--minify", "--target=es2022", "--external:*.svg", "--log-level=warning", "--charset=utf8",
           "--legal-comments=external", "--banner:js=/*! Licenses: main.js.LEGAL.txt */",
           "--define:__REACT_DEVTOOLS_GLOBAL_HOOK__=undefined", "--define:MSApp=undefined",
           "--mangle-props=^(memoizedState|memoizedProps|stateNode|updateQueue)$",
           "--jsx-factory=createElement", "--jsx-fragment=Fragment", '--define:process.env.NODE_ENV="production"']
SEARCH_PATH = [*filter(None, ["/usr/share/nodejs", *os.environ.get("NODE_PATH", "").split(os.pathsep)])]
REACT_VERSION_MIN = 18


def print_missing() -> None:
    for name in "react", "react-dom":
        manifests = (pathlib.Path(folder, name, "package.json") for folder in SEARCH_PATH)
        version = next((json.loads(path.read_bytes())["version"] for path in manifests if path.exists()), None)
        if version is None:
            print(f"{name} {REACT_VERSION_MIN} or newer, in NODE_PATH")
        elif int(version.partition(".")[0]) < REACT_VERSION_MIN:
            print(f"{name} {REACT_VERSION_MIN} or newer (found {version})")


def bundle(esbuild: str, entry: pathlib.Path) -> tuple[dict[str, bytes], list[str]]:
    """Returns the files to serve, and the paths of their sources."""
    static = [entry.with_name(PAGE), entry.with_name("icon.svg")]
    with tempfile.TemporaryDirectory() as folder:
        out, meta = pathlib.Path(folder, "out"), pathlib.Path(folder, "meta.json")
        subprocess.run([esbuild, entry, *OPTIONS, f"--inject:{entry.with_name('jsx.ts')}", f"--outdir={out}", f"--metafile={meta}"],
                       check=True, env={**os.environ, "NODE_PATH": os.pathsep.join(SEARCH_PATH)})
        files = {path.name: path.read_bytes() for path in [*static, *sorted(out.iterdir())] if path.stat().st_size > 0}
        return files, [*map(str, static), *json.loads(meta.read_bytes())["inputs"]]


def array(name: str, data: bytes) -> str:
    """Bytes as C has them."""
    rows = (",".join(map(str, data[at:at + 40])) for at in range(0, len(data), 40))
    return f"static const uint8_t {name}[] = {{\n" + ",\n".join(rows) + "};\n"


def main() -> None:
    """Reads, compresses, writes."""
    esbuild, entry, output, depfile = sys.argv[1:]
    files, sources = bundle(esbuild, pathlib.Path(entry))
    pathlib.Path(depfile).write_text(f"{output}: " + " ".join(source.replace(" ", "\\ ") for source in sources) + "\n", encoding="utf-8")
    digest = hashlib.sha256()
    for name, data in files.items():
        digest.update(f"{name} {len(data)}\n".encode() + data)
    hashed = digest.hexdigest()[:16]
    files[PAGE] = files[PAGE].replace(b'"desk/', f'"desk/{hashed}/'.encode())

    parts, rows = ['#include "desk/files.h"\n'], []
    for i, (name, data) in enumerate(files.items()):
        zipped = gzip.compress(data, 9, mtime=0)
        parts += [array(f"plain_{i}", data), array(f"zipped_{i}", zipped)]
        path = "" if name == PAGE else name
        rows.append(f'    {{"{path}", "{TYPES[pathlib.Path(name).suffix]}", {{plain_{i}, {len(data)}}}, {{zipped_{i}, {len(zipped)}}}}},\n')
    parts += ["const struct desk_file desk_files[] = {\n", *rows, "    {0},\n};\n", f'const char desk_hash[] = "{hashed}";\n']
    pathlib.Path(output).write_text("".join(parts), encoding="ascii")


if __name__ == "__main__":
    if sys.argv[1:] == ["--missing"]:
        print_missing()
    else:
        main()
