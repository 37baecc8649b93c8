"""The stored data of an aborted move."""
from lib.server import ROOT

ARCHIVE = ROOT / "tests/release/stored/aborted-move-task.tar.xz"
PAYLOADS = [f"order {n}" for n in range(5)]
