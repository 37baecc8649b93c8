"""Commands such as `nixie export` need a writable /tmp under `kubectl exec`."""
import pytest

from lib.helm import render

OWN = {"volumes": [{"name": "tmp", "emptyDir": {"medium": "Memory"}}], "volumeMounts": [{"name": "tmp", "mountPath": "/tmp/"}]}


@pytest.mark.parametrize(("values", "options"), [({}, {}), (OWN, {"medium": "Memory"})], ids=["default", "own"])
def test_a_pod_has_one_volume_at_tmp(values, options):
    spec = render(values)["StatefulSet", "nixie"]["spec"]["template"]["spec"]
    [mount] = [m for m in spec["containers"][0]["volumeMounts"] if m["mountPath"].startswith("/tmp")]
    assert [v["emptyDir"] for v in spec["volumes"] if v["name"] == mount["name"]] == [options]
