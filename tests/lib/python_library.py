"""Installs clients/nixie-queue from a wheel, and runs the programs of its guides."""
import shutil
import subprocess
import sys

from lib import guides, sdk
from lib.client import encode
from lib.server import ROOT, environment

# The application that the guides import. It fails for the order "bad".
SHOP = '''
class PaymentTimeout(TimeoutError):
    pass


def charge(order):
    if order == "bad":
        raise PaymentTimeout(f"no answer for order {order}")
'''
SHOP_CAUSE = ("PaymentTimeout", "no answer for order bad", "charge (shop.py)")
AWS = {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_DEFAULT_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true"}


def install(folder, distribution=ROOT / "clients/nixie-queue"):
    """Builds the wheel from a copy, installs it and returns the folder for PYTHONPATH. Nothing is downloaded."""
    source, site = folder / "source", folder / "site-packages"
    shutil.copytree(distribution, source, ignore=shutil.ignore_patterns("build", "*.egg-info", "__pycache__"))

    def pip(*arguments):
        done = subprocess.run([sys.executable, "-m", "pip", *arguments, "--no-index", "--no-cache-dir"], env=environment(),
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=240)
        assert done.returncode == 0, done.stdout + done.stderr

    pip("wheel", "--no-build-isolation", "--wheel-dir", folder, source)
    shutil.rmtree(source)
    pip("install", "--target", site, *folder.glob("nixie*-py3-none-any.whl"))
    return site


def samples(page):
    return guides.samples(page, "python")


def running(source, folder, paths, server, **variables):
    """Runs the source in a new folder beside shop.py, and yields an sdk.Worker. The program and its children end with the block."""
    folder.mkdir(exist_ok=True)
    (folder / "shop.py").write_text(SHOP)
    (folder / "main.py").write_text(source)
    variables = {"PYTHONPATH": ":".join(map(str, paths)), "NIXIE_SERVER": f"http://127.0.0.1:{server.port}", **variables}
    return sdk.running_group([sys.executable, "main.py"], folder, variables)


def causes(queue):
    """The class, message and culprit of each dead letter of a lib.client.Queue."""
    if queue.client.get(queue.path).status == 404:
        return []

    def culprit(letter):
        """A report that arrives after the listing can remove the letter's cause."""
        return queue.client.get("/groups/" + encode(letter["death"]["group"])).json.get("culprit") or ""

    return sorted((letter.get("error_class") or "", letter["last_error"] or "", culprit(letter)) for letter in queue.letters())
