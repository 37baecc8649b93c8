"""Downloads ElasticMQ."""
import pathlib
import re
import subprocess
import tempfile

from lib.rabbitmq import CACHE
from lib.server import ROOT


def elasticmq_jars():
    pom = ROOT / "bench/elasticmq.xml"
    jars = CACHE / ("nixie/elasticmq-" + re.search(r"elasticmq-server.*?<version>(.*?)<", pom.read_text(), re.S)[1])
    if not jars.exists():
        jars.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=jars.parent) as part:
            subprocess.run(["mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies", f"-DoutputDirectory={part}/jars"], check=True)
            pathlib.Path(part, "jars").rename(jars)
    return jars
