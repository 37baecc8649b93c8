"""Crashes the programs in this folder, and writes their standard error to errors.jsonl."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).parent
# Source: build command, run command, bugs.
PROGRAMS = {
    "bugs.py": (None, [sys.executable], "no_currency no_amount negative weekday http_404 http_503 unique not_null wrapped_json "
                                        "wrapped_number recursion"),
    "Bugs.java": (["javac", "-g"], ["java", "Bugs"], "null_customer null_address status_402 status_502 date enum index async"),
    "bugs.js": (None, ["node"], "no_address no_customer declined gateway template mailbox url length"),
    "bugs.go": (["go", "build", "-trimpath", "-o", "bugs"], ["./bugs"], "index nil map assertion connect regexp"),
    "bugs.rs": (["rustc", "-g"], ["./bugs"], "digit overflow index config coupon"),
    "bugs.rb": (None, ["ruby"], "no_sku no_price zero json nil"),
    "bugs.php": (None, ["php", "-d", "display_errors=stderr", "-d", "log_errors=0"], "zero type json stock discontinued"),
}


def crashes(name, folder):
    build, run, bugs = PROGRAMS[name]
    source = folder / name
    for release in (0, 1):
        if not (build and release):
            source.write_text((HERE / name).read_text().replace("\n", "\n" * (1 + 7 * release), 1))
        if build and not release:
            subprocess.run([*build, name], cwd=folder, check=True)
        for bug in bugs.split():
            for n in (2 * release, 2 * release + 1):
                done = subprocess.run([*run, *([] if build else [source]), bug, str(n)], cwd=folder, capture_output=True, text=True,
                                      env={**os.environ, "RUST_BACKTRACE": "1"}, check=False)
                output = done.stderr.replace(str(folder), f"/srv/releases/{release}").replace(str(pathlib.Path.home()), "/home/build")
                yield {"bug": f"{name}:{bug}", "status": done.returncode, "output": output}


with (HERE / "errors.jsonl").open("w") as out:
    for program in PROGRAMS:
        with tempfile.TemporaryDirectory() as temporary:
            out.writelines(json.dumps(crash) + "\n" for crash in crashes(program, pathlib.Path(temporary)))
