"""A disk with read errors for one server, imitated by a preloaded library."""
from lib.preload import preload


class BadDisk:
    def __init__(self, folder):
        self.rule = folder / "bad_disk.rule"
        self.env = {**preload("bad_disk"), "BAD_DISK": str(self.rule)}

    def lose(self, text, after=0, times=10**9, zeros=False):
        """After the first `after` reads of that text, the next `times` fail, or return zeros."""
        staged = self.rule.with_suffix(".next")
        staged.write_text(f"{after} {after + times} {int(zeros)} {text}")
        staged.replace(self.rule)
