"""Packs and unpacks the archives in stored/. Each has data that a release wrote, and an answers.json with what a test needs to know."""
import json
import pathlib
import subprocess

STORED = pathlib.Path(__file__).parent / "stored"


def archive(name):
    return STORED / f"{name}.tar.xz"


def pack(name, folder, answers):
    """Stores the answers, and every subfolder of the folder."""
    (folder / "answers.json").write_text(json.dumps(answers, indent=1))
    members = ["answers.json", *sorted(path.name for path in folder.iterdir() if path.is_dir())]
    archive(name).parent.mkdir(exist_ok=True)
    subprocess.run(["tar", "-cJf", archive(name), "--sort=name", "--numeric-owner", *members], cwd=folder, check=True)


def unpack(name, folder, *members):
    """Unpacks the given subfolders, or else all, and returns the answers."""
    assert archive(name).exists(), f"there is no stored data of {name}; see generate_stored_data.py"
    subprocess.run(["tar", "-xf", archive(name), "--no-same-owner", "-C", folder, *(members and ["answers.json", *members])], check=True)
    return json.loads((folder / "answers.json").read_text())
