"""The Containerfile builds the package and a working image on Debian 13. The base image comes from debootstrap, not a registry."""
import json
import os
import sys

from lib.machine import output
from lib.server import ROOT


def test_image_serves_as_its_own_user(buildah):
    config = json.loads(buildah("inspect", "--type", "image", "nixie"))["Docker"]["config"]
    script = f"""
        id -un
        mkfifo /tmp/ready
        {" ".join(config["Cmd"])} --http 127.0.0.1:0 --amqp off >/tmp/ready &
        trap "kill $!; wait" EXIT
        exec 3</tmp/ready
        read -r _ _ NIXIE_SERVER <&3
        export NIXIE_SERVER
        {config["Healthcheck"]["Test"][1]}
        nixie enqueue emails hello
        nixie claim emails
    """
    printed = buildah("run", "--env", "NIXIE_TOKEN=secret", "server", "sh", "-euc", script)
    assert "nixie" in printed.splitlines() and "hello" in printed


def test_image_has_a_librdkafka_with_working_scram(buildah):
    version = buildah("run", "server", "dpkg-query", "--show", "librdkafka1").split()[-1]
    output("dpkg", "--compare-versions", version, "ge", "2.6.1")


def test_protocols_work_with_the_libraries_of_debian_13(buildah, tmp_path):
    """llhttp, OpenSSL and librabbitmq differ most from Debian 12."""
    root = buildah("mount", "server").split()[-1]
    libraries = f"{root}/usr/lib/{output('gcc', '-print-multiarch').strip()}"
    program = tmp_path / "nixie"
    program.write_text(f'#!/bin/sh\nexec {libraries}/ld-linux*.so.? --library-path {libraries} {root}/usr/bin/nixie "$@"\n')
    program.chmod(0o755)
    files = ["api/test_raw.py", "api/app/test_tls.py", "amqp/test_both_ways.py", "sqs/test_boto3.py"]
    output(sys.executable, "-m", "pytest", "-q", *files, cwd=ROOT / "tests", env={**os.environ, "NIXIE": str(program)})
