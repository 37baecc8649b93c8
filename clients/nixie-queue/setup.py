"""The link `nixie` puts the code into the source package. Where Git creates no links, as on Windows, it is a plain file."""
import os

from setuptools import setup  # type: ignore[import]

setup(package_dir={"nixie": "nixie" if os.path.isdir("nixie") else "../python/nixie"})
