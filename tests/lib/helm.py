"""Renders the Helm chart, and runs its containers as local processes."""
import base64
import json
import os
import re
import ssl
import subprocess
import urllib.request

import pytest
import yaml

from .kafka import free_ports
from .rabbitmq import CACHE
from .server import NIXIE, ROOT, Server

CHART = ROOT / "dist/helm/nixie"
HELM = CACHE / "nixie/kubernetes-helm-3.19/bin/helm"
TOKEN = "the-server-token"
REQUIRED = {"image": {"repository": "registry.example.com/nixie"}, "secrets": {"token": {"files": {"token": TOKEN}}}}


def helm(*args, values=(), cwd=ROOT):
    """Each of `values` is like a values file."""
    if not HELM.exists():
        pytest.skip("Helm is missing: scripts/setup conformance installs it with micromamba")
    merged = {}
    for part in values:
        merge(merged, part)
    return subprocess.run([HELM, *args, *(["--values", "-"] if values else [])], input=json.dumps(merged), cwd=cwd, text=True,
                          env={**os.environ, "KUBECONFIG": os.devnull}, capture_output=True, timeout=120, check=False)


def merge(into, part):
    for name, value in part.items():
        into[name] = merge(into.get(name) or {}, value) if isinstance(value, dict) else value
    return into


def objects_of(done):
    assert done.returncode == 0, done.stderr
    return {(o["kind"], o["metadata"]["name"]): o for o in yaml.safe_load_all(done.stdout) if o}


def render(*values, flags=(), required=REQUIRED):
    """Returns the objects of a release named nixie, by kind and name."""
    return objects_of(helm("template", "nixie", CHART, "--namespace", "shop", *flags, values=[required, *values]))


def guide_values(heading):
    """The YAML sample of a section of the guide."""
    section = (ROOT / "docs/operations/kubernetes.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return yaml.safe_load(re.search(r"```yaml\n(.*?)```", section, re.DOTALL)[1])


class Pod(Server):
    """The container of a workload. Its mounts are folders, and its ports are free ones on loopback.

    `existing` has the files of the Secrets that the chart does not create.
    """

    def __init__(self, objects, workload, folder, name="nixie-0", existing=None):
        folder = folder / name
        folder.mkdir(exist_ok=True)
        spec = objects[workload]["spec"]["template"]["spec"]
        [self.container] = spec["containers"]
        declared = self.container.get("ports", [])
        ports = free_ports(len(declared)) if declared else []
        self.ports = {p["name"]: port for p, port in zip(declared, ports, strict=True)}
        self.local = {f"0.0.0.0:{p['containerPort']}": f"127.0.0.1:{self.ports[p['name']]}" for p in declared}
        secrets = {v["name"]: v["secret"]["secretName"] for v in spec["volumes"] if "secret" in v}
        for mount in self.container["volumeMounts"]:
            path = self.local[mount["mountPath"]] = folder / mount["name"]
            path.mkdir(exist_ok=True)
            if secret := secrets.get(mount["name"]):
                files = (existing or {}).get(secret) or {
                    file: base64.b64decode(content).decode() for file, content in objects["Secret", secret]["data"].items()}
                for file, content in files.items():
                    (path / file).write_text(content)
        fields = {"metadata.name": name, "status.podIP": "127.0.0.1"}
        env = {e["name"]: e["value"] if "value" in e else fields[e["valueFrom"]["fieldRef"]["fieldPath"]]
               for e in self.container.get("env", [])}
        super().__init__(folder / "data", amqp=None)
        self.env = {"NIXIE_HTTP": "0.0.0.0:8072", **env}  # the image sets it

    def command(self):
        def localize(argument):
            argument = re.sub(r"\$\$|\$\((\w+)\)", lambda m: self.env.get(m[1], m[0]) if m[1] else "$", argument)
            for inside, outside in self.local.items():
                if inside != "/tmp":  # the folders of the other mounts may be there
                    argument = argument.replace(inside, str(outside))
            assert "0.0.0.0:" not in argument, f"{argument} is not a port of the container"
            return argument

        program, *arguments = self.container["command"] + self.container["args"]
        assert program == "nixie"
        return [NIXIE, *map(localize, arguments)]

    def passes(self, kind):
        """Runs a probe once. Like the kubelet, it does not verify the certificate. It waits only briefly, so callers repeat it."""
        request = self.container[f"{kind}Probe"]["httpGet"]
        headers = {"Host": "10.0.0.7", **{h["name"]: h["value"] for h in request.get("httpHeaders", [])}}  # the pod's address
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
        try:
            url = f"{request['scheme'].lower()}://127.0.0.1:{self.ports[request['port']]}{request['path']}"
            with opener.open(urllib.request.Request(url, headers=headers), timeout=1):
                return True
        except OSError:
            return False

    def passes_all(self):
        return all(map(self.passes, ("startup", "liveness", "readiness")))
