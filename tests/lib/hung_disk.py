"""A disk that stops responding for one server, imitated by a preloaded library."""
from lib.preload import preload


class HungDisk:
    def __init__(self, folder, name="disk"):
        self.switch = folder / f"{name}.hung"
        self.env = {**preload("hung_disk"), "HUNG_DISK": str(self.switch)}

    def hang(self, calls="fdatasync"):
        """Blocks the named calls: fdatasync, pwrite64, pread64 or statvfs64."""
        staged = self.switch.with_suffix(".next")
        staged.write_text(calls)
        staged.replace(self.switch)

    def recover(self):
        self.switch.unlink(missing_ok=True)
