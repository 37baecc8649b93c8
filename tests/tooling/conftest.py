import sys

from lib.server import ROOT

sys.path.append(str(ROOT / "scripts"))
