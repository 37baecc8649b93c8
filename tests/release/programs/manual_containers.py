"""Runs the `nixie` containers of Compose files and Kubernetes objects on standard input, as processes of the sandbox.

There is no Kafka, so a server only checks its settings, and `nixie cluster init` does not run.
"""
import base64
import os
import pathlib
import re
import subprocess
import sys

import yaml


def objects(value):
    if isinstance(value, dict):
        yield value
    for member in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from objects(member)


assert pathlib.Path("/run/bin/nixie").exists(), "this is not the sandbox"
found = list(objects(list(yaml.safe_load_all(sys.stdin))))
secrets = {o["metadata"]["name"]: o["data"] for o in found if o.get("kind") == "Secret"}
volumes = {o["name"]: o["secret"]["secretName"] for o in found if "secretName" in o.get("secret", {})}
containers = [o for o in found if o.get("command", [""])[0] == "nixie" and "cluster" not in o["command"] + o.get("args", [])]
assert containers
for container in containers:
    for mount in container.get("volumeMounts", []):
        folder = pathlib.Path(mount["mountPath"])
        folder.mkdir(parents=True, exist_ok=True)
        if secret := volumes.get(mount["name"]):
            existing = {path.name: base64.b64encode(path.read_bytes()) for path in pathlib.Path("secret").iterdir()}
            for name, content in secrets.get(secret, existing).items():
                (folder / name).write_bytes(base64.b64decode(content))
    variables = {variable["name"]: variable.get("value", "localhost") for variable in container.get("env", [])}
    command = [re.sub(r"\$\(\w+\)", "localhost", word) for word in container["command"] + container.get("args", [])]
    options = {"serve": ["--check"], "work": ["--until-empty"]}.get(command[1], [])
    subprocess.run([*command[:2], *options, *command[2:]], env=os.environ | variables, check=True)
