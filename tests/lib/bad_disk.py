"""A disk with read errors for one server, imitated by a preloaded library."""
import os
import pathlib
import subprocess


class BadDisk:
    def __init__(self, folder):
        library, self.rule = folder / "bad_disk.so", folder / "bad_disk.rule"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_suffix(".c"), "-ldl"], check=True)
        self.env = {"LD_PRELOAD": str(library), "BAD_DISK": str(self.rule),
                    "ASAN_OPTIONS": ":".join(filter(None, [os.environ.get("ASAN_OPTIONS"), "verify_asan_link_order=0"]))}

    def lose(self, text, after=0, times=10**9, zeros=False):
        """After the first `after` reads of that text, the next `times` fail, or return zeros."""
        staged = self.rule.with_suffix(".next")
        staged.write_text(f"{after} {after + times} {int(zeros)} {text}")
        staged.replace(self.rule)
