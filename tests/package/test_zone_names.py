"""Names such as US/Eastern are in tzdata on Debian 12, and in tzdata-legacy on Debian 13."""
import re

import pytest

from lib.machine import output
from lib.server import ROOT

TZDATA = {"12": ["Package: tzdata\nProvides: tzdata-bookworm"],
          "13": ["Package: tzdata\nProvides: tzdata-trixie", "Package: tzdata-legacy"]}


@pytest.mark.parametrize(("release", "expected"), [("12", {"tzdata"}), ("13", {"tzdata", "tzdata-legacy"})])
def test_apt_installs_all_zone_names_with_the_package(release, expected, tmp_path):
    """apt resolves the package's dependencies against a local index that has only that release's zone packages."""
    [depends] = re.findall(r"^Depends: (.*)", (ROOT / "debian/control").read_text(), re.MULTILINE)
    package = "Package: nixie\nDepends: " + ", ".join(name for name in depends.split(", ") if "tzdata" in name)
    (tmp_path / "Packages").write_text("".join(f"{entry}\nVersion: 1\nArchitecture: all\nFilename: absent.deb\nSize: 1\n\n"
                                               for entry in [package, *TZDATA[release]]))
    plan = output("apt-get", "--simulate", "--with-source", tmp_path / "Packages", "-o", f"Dir={tmp_path}",
                  "-o", "Dir::State::status=/dev/null", "install", "--no-install-recommends", "nixie")
    assert set(re.findall(r"^Inst (\S+)", plan, re.MULTILINE)) == {"nixie", *expected}
