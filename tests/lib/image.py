"""Runs the chart's containers in the root file system of the image, as the kubelet and a container runtime would. Needs root."""
import os
import shlex
import subprocess

from .helm import Pod


class ImagePod(Pod):
    """Has the pod's user, mounts and file modes. It shares the host's network, so its ports are still free ones on loopback."""

    def __init__(self, root, objects, workload, folder, **options):
        super().__init__(objects, workload, folder, **options)
        spec = objects[workload]["spec"]["template"]["spec"]
        self.root = root
        self.security = {**spec["securityContext"], **self.container.get("securityContext", {})}
        self.mounts = {}  # the host's folder and the mount option, by path in the container
        modes = {v["name"]: v["secret"]["defaultMode"] for v in spec["volumes"] if "secret" in v}
        for mount in self.container["volumeMounts"]:
            path = self.local.pop(mount["mountPath"])
            self.mounts[mount["mountPath"]] = path, "ro" if mount.get("readOnly") else "rw"
            self.assign(path, 0o2775)
            if mount["name"] in modes:
                for file in path.iterdir():
                    self.assign(file, modes[mount["name"]])

    def assign(self, path, mode):
        os.chown(path, 0, self.security["fsGroup"])
        path.chmod(mode)

    def inside(self, *command):
        root, security = self.root, self.security
        steps = [["mkdir", "-p", *(root + target for target in self.mounts)],
                 ["mount", "--bind", "-o", "ro" if security.get("readOnlyRootFilesystem") else "rw", root, root],
                 ["mount", "-t", "proc", "proc", root + "/proc"], ["mount", "--rbind", "/dev", root + "/dev"],
                 *(["mount", "--bind", "-o", option, str(path), root + target] for target, (path, option) in self.mounts.items()),
                 ["exec", "chroot", root, "setpriv", f"--reuid={security['runAsUser']}", f"--regid={security['runAsGroup']}",
                  f"--groups={security['fsGroup']}", "--no-new-privs", "--bounding-set=-all",
                  "env", "-i", "PATH=/usr/bin", "HOME=/", *(f"{name}={value}" for name, value in self.env.items()), *command]]
        return ["unshare", "--mount", "sh", "-ec", "\n".join(map(shlex.join, steps))]

    def command(self):
        return self.inside("nixie", *super().command()[1:])

    def run(self, *command):
        """Like kubectl exec. Without a command, it runs the container of a job."""
        return subprocess.run(self.inside(*command) if command else self.command(), stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, timeout=120, check=False)
