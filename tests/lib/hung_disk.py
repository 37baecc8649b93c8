"""A disk that stops responding for one server, imitated by a preloaded library."""
import os
import pathlib
import subprocess


class HungDisk:
    def __init__(self, folder, name="disk"):
        library, self.switch = folder / "hung_disk.so", folder / f"{name}.hung"
        if not library.exists():
            subprocess.run(["cc", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_suffix(".c"), "-ldl"], check=True)
        self.env = {"LD_PRELOAD": str(library), "HUNG_DISK": str(self.switch),
                    "ASAN_OPTIONS": ":".join(filter(None, [os.environ.get("ASAN_OPTIONS"), "verify_asan_link_order=0"]))}

    def hang(self, calls="fdatasync"):
        """Blocks the named calls: fdatasync, pwrite64, pread64 or statvfs64."""
        staged = self.switch.with_suffix(".next")
        staged.write_text(calls)
        staged.replace(self.switch)

    def recover(self):
        self.switch.unlink(missing_ok=True)
