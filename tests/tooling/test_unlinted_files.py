"""A file that is older than the linters stays exempt when it moves."""
import subprocess

from lib.server import ROOT

HISTORY = """
commit() { git add .; git -c user.name=test -c user.email=test@example.com commit -qm change; }
git init -q
seq 100 >kept.py; seq 200 300 >a.py; commit; git tag old
seq 400 500 >a.py; seq 600 700 >new.py; commit
git mv a.py b.py; git mv new.py moved_new.py; commit
seq 800 900 >b.py; echo unrelated >a.py; commit
git mv b.py c.py
"""


def test_moves_are_followed_through_rewrites(tmp_path):
    subprocess.run(["sh", "-ec", HISTORY], cwd=tmp_path, check=True)
    files = subprocess.check_output([ROOT / "scripts/unlinted_files", "old", "old"], cwd=tmp_path, text=True)
    assert sorted(files.split()) == ["c.py", "kept.py"]
