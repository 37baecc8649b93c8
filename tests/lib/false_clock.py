"""A system clock that a test can shift for one server, through libfaketime."""
import os
import pathlib

import pytest


class FalseClock:
    """Pass `env` to the server. Skips the test if libfaketime is missing."""

    def __init__(self, file):
        libraries = [*pathlib.Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"),
                     *pathlib.Path("/usr/lib").glob("faketime/libfaketimeMT.so.1")]
        if not libraries:
            pytest.skip("faketime is not installed")
        self.file = file
        self.env = {"LD_PRELOAD": str(libraries[0]), "FAKETIME_TIMESTAMP_FILE": str(file), "FAKETIME_NO_CACHE": "1",
                    "FAKETIME_DONT_FAKE_MONOTONIC": "1", "DONT_FAKE_MONOTONIC": "1",
                    "FAKETIME_FORCE_MONOTONIC_FIX": "0",  # it would shift timed waits on the monotonic clock
                    "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
        self.shift("+0")

    def shift(self, offset):
        """Sets the difference from the true time, such as "+400d"."""
        new = self.file.with_suffix(".new")
        new.write_text(offset)
        new.replace(self.file)
