"""OpenSSL has 127 indexes for custom BIO types, and recent versions refuse further ones."""
import subprocess

from lib.server import NIXIE


def test_a_reload_cannot_use_up_bio_indexes():
    """Debian 12's OpenSSL lets the index overflow silently, so repeated reloads would not show the fault."""
    imports = subprocess.check_output(["nm", "--dynamic", "--undefined-only", NIXIE], text=True)
    assert "BIO_meth_new" in imports and "BIO_get_new_index" not in imports
