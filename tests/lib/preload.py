"""Libraries that inject disk faults into a server. `make` builds them, so that no compiler runs beside a test."""
import os

from lib.server import ROOT


def preload(name):
    """Returns the environment variables that load the library, also into a sanitizer build."""
    library = ROOT / f"build/{name}.so"
    assert library.exists(), f"{library} is missing: run make"
    return {"LD_PRELOAD": str(library),
            "ASAN_OPTIONS": ":".join(filter(None, [os.environ.get("ASAN_OPTIONS"), "verify_asan_link_order=0"]))}
